#ifndef PENSTOCK_WORKER_STEPS_ERROR_CODEC_H_
#define PENSTOCK_WORKER_STEPS_ERROR_CODEC_H_

// The stored form of statuses and exceptions.

#include <exception>
#include <string>
#include <string_view>

#include "absl/status/status.h"

namespace penstock::steps {

std::string EncodeStatus(const absl::Status& status);
absl::Status DecodeStatus(std::string_view bytes);

// Both include nested causes. A class that is not registered is replaced by a base class, and named in `lost`.
std::string EncodeException(const std::exception_ptr& thrown, std::string* lost);
std::exception_ptr DecodeException(std::string_view bytes, std::string* lost);

}  // namespace penstock::steps

#endif  // PENSTOCK_WORKER_STEPS_ERROR_CODEC_H_
