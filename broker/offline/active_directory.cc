#include "broker/offline/active_directory.h"

#include <filesystem>

#include "absl/strings/ascii.h"
#include "broker/storage/disk/storage_files.h"
#include "common/status.h"
#include "fmt/format.h"
#include "rocksdb/env.h"

namespace penstock::broker {
namespace {

constexpr char kActiveMarker[] = "PENSTOCK_ACTIVE";
constexpr char kRestoringMarker[] = "PENSTOCK_RESTORING";

struct DirectoryEntry {
  std::string parent;
  std::string name;
};

DirectoryEntry EntryOf(const std::string& data_dir) {
  const std::filesystem::path path = (std::filesystem::path(data_dir) / "").lexically_normal().parent_path();
  return {path.has_parent_path() ? path.parent_path().string() : ".", path.filename().string()};
}

absl::Status WriteMarker(const DirectoryEntry& entry, const char* marker) {
  return ReplaceFile(rocksdb::Env::Default(), entry.parent, marker, entry.name + "\n");
}

absl::StatusOr<std::string> ReadMarker(const DirectoryEntry& entry, const char* marker) {
  const std::string path = entry.parent + "/" + marker;
  // Opening the data directory reports an inaccessible parent.
  if (!FileExists(path).value_or(false)) return "";
  ASSIGN_OR_RETURN(const std::string text, ReadWholeFile(path));
  return std::string(absl::StripAsciiWhitespace(text));
}

}  // namespace

absl::Status MarkRestoring(const std::string& data_dir) {
  ASSIGN_OR_RETURN(const bool has_data, FileExists(data_dir + "/FORMAT"));
  return has_data ? absl::OkStatus() : WriteMarker(EntryOf(data_dir), kRestoringMarker);
}

absl::Status MarkActive(const std::string& data_dir) { return WriteMarker(EntryOf(data_dir), kActiveMarker); }

absl::Status CheckActive(const std::string& data_dir) {
  const DirectoryEntry entry = EntryOf(data_dir);
  ASSIGN_OR_RETURN(const std::string active, ReadMarker(entry, kActiveMarker));
  ASSIGN_OR_RETURN(const std::string restoring, ReadMarker(entry, kRestoringMarker));
  if (active == entry.name) return absl::OkStatus();
  if (!active.empty()) {
    return absl::FailedPreconditionError(fmt::format(
        "since a restore, the current data is in {0}/{1}, not in {2}; set data_dir (Helm: persistence.directory) to "
        "it. To switch to {2} on purpose, run --verify --activate (Helm: restore.existing)",
        entry.parent, active, data_dir));
  }
  if (restoring != entry.name) return absl::OkStatus();
  return absl::FailedPreconditionError(fmt::format(
      "the restore into {} has not finished with --verify --activate; finish it, or return to the previous directory",
      data_dir));
}

}  // namespace penstock::broker
