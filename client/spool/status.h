#ifndef PENSTOCK_CLIENT_SPOOL_STATUS_H_
#define PENSTOCK_CLIENT_SPOOL_STATUS_H_

#include <cstdint>

namespace penstock {

// The files in a producer spool, from all processes that share it. Each file holds one request.
struct SpoolStatus {
  uint64_t pending = 0;
  uint64_t pending_bytes = 0;  // as counted against ClientOptions::spool_max_bytes
  uint64_t failed = 0;         // corrupt or rejected
};

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_SPOOL_STATUS_H_
