#include "client/spool/installation.h"

#include "absl/strings/ascii.h"
#include "common/input.h"
#include "common/status.h"
#include "common/utf8.h"
#include "fmt/format.h"

namespace penstock::spool {
namespace {

constexpr char kInstallationFile[] = "installation";

}  // namespace

absl::StatusOr<std::string> ReadInstallation(const Path& root) {
  const std::string path = (root / kInstallationFile).string();
  absl::StatusOr<std::string> id = ReadFile(path, kBlockBytes);
  if (absl::IsNotFound(id.status())) return "";
  if (!id.ok()) {
    return absl::FailedPreconditionError(fmt::format("cannot read {}: {}", path, ToStd(id.status().message())));
  }
  absl::StripAsciiWhitespace(&*id);
  CleanUtf8(&*id);
  return id;
}

absl::StatusOr<bool> RecordInstallation(const Path& root, const std::string& id) {
  ASSIGN_OR_RETURN(const std::string previous, ReadInstallation(root));
  if (previous == id) return true;
  if (!previous.empty()) {
    ASSIGN_OR_RETURN(const std::vector<FileName> pending, ListFiles(root, 1));
    if (!pending.empty()) return false;
  }
  RETURN_IF_ERROR(WriteAndSync(root / kInstallationFile, id));
  return true;
}

}  // namespace penstock::spool
