#ifndef PENSTOCK_COMMON_TASK_UUID_H_
#define PENSTOCK_COMMON_TASK_UUID_H_

#include <cstdint>
#include <string>

#include "common/task_id.h"

namespace penstock {

inline constexpr int kUuidSaltBits = 40;

// Like TaskId::ToUuid, which uses the salt 0, but different for each salt. TaskId::Parse accepts every salt.
std::string SaltedUuid(TaskId task, uint64_t salt);

}  // namespace penstock

#endif  // PENSTOCK_COMMON_TASK_UUID_H_
