#ifndef PENSTOCK_CLIENT_SPOOL_FILES_H_
#define PENSTOCK_CLIENT_SPOOL_FILES_H_

// The file operations of a spool. Errors name the path. ResourceExhausted: the disk is full. FailedPrecondition: any
// other failure.

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <optional>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "client/spool/format.h"
#include "client/spool/status.h"

namespace penstock::spool {

using Path = std::filesystem::path;

inline constexpr char kTemporaryDirectory[] = "tmp";
inline constexpr char kFailedDirectory[] = "failed";

absl::Status FileError(int error, std::string_view action, const Path& path);

// Creates the directory and its parents durably. REQUIRES: the path is absolute.
absl::Status CreateDirectories(const Path& path);
absl::Status SyncDirectory(const Path& path);
// Up to `limit` spool files in a directory, unsorted. A missing directory has none.
absl::StatusOr<std::vector<FileName>> ListFiles(const Path& directory, size_t limit = SIZE_MAX);
absl::StatusOr<SpoolStatus> ReadStatus(const Path& root);

absl::Status WriteAndSync(const Path& path, std::string_view data);
// A missing file is not an error.
absl::Status RemoveFile(const Path& path);
// The time since the last modification, or nullopt if the file is missing.
absl::StatusOr<std::optional<absl::Duration>> FileAge(const Path& path);

}  // namespace penstock::spool

#endif  // PENSTOCK_CLIENT_SPOOL_FILES_H_
