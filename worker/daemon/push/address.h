#ifndef PENSTOCK_WORKER_DAEMON_PUSH_ADDRESS_H_
#define PENSTOCK_WORKER_DAEMON_PUSH_ADDRESS_H_

#include <span>

#include "common/peer.h"
#include "common/subnet.h"

namespace penstock::push {

// Whether a URL from a task may lead to this address: it is public, or in one of the `allowed` networks.
bool MayDial(const HostBytes& host, std::span<const Subnet> allowed);

}  // namespace penstock::push

#endif  // PENSTOCK_WORKER_DAEMON_PUSH_ADDRESS_H_
