#ifndef PENSTOCK_WORKER_EXCEPTION_TYPES_H_
#define PENSTOCK_WORKER_EXCEPTION_TYPES_H_

#include <exception>
#include <string>
#include <typeinfo>
#include <vector>

#include "absl/status/status.h"

namespace penstock::internal {

std::string ReadableTypeName(const std::type_info& type);

// The class of an exception, its base classes, and those of its nested causes. For TaskError.base_types.
std::vector<std::string> ExceptionTypes(std::exception_ptr thrown);

// The error of a thrown absl::Status, or of the absl::StatusOr whose value() threw. OK for anything else.
absl::Status ThrownStatus(const std::exception_ptr& thrown);

// The nested exception, or null.
std::exception_ptr CauseOf(const std::exception_ptr& thrown);

}  // namespace penstock::internal

#endif  // PENSTOCK_WORKER_EXCEPTION_TYPES_H_
