#ifndef PENSTOCK_BROKER_API_BINDINGS_BINDING_CALLS_H_
#define PENSTOCK_BROKER_API_BINDINGS_BINDING_CALLS_H_

#include <vector>

#include "broker/api/methods.h"

namespace penstock::broker::bindings {

// The rows of BroadcastService that store and list bindings.
std::vector<Method> BindingMethods();

}  // namespace penstock::broker::bindings

#endif  // PENSTOCK_BROKER_API_BINDINGS_BINDING_CALLS_H_
