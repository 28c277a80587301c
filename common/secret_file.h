#ifndef PENSTOCK_COMMON_SECRET_FILE_H_
#define PENSTOCK_COMMON_SECRET_FILE_H_

#include <string>
#include <string_view>

#include "absl/status/statusor.h"

namespace penstock {

// Returns a password or key of up to 64 KiB, without trailing line breaks. INVALID_ARGUMENT: the file is unreadable or
// empty. Errors call the file `name` if that is set, because a path could be a secret that was pasted by mistake.
absl::StatusOr<std::string> ReadSecretFile(const std::string& path, std::string_view name = "");

}  // namespace penstock

#endif  // PENSTOCK_COMMON_SECRET_FILE_H_
