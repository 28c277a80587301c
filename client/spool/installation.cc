#include "client/spool/installation.h"

#include "absl/strings/ascii.h"
#include "common/input.h"
#include "common/status.h"
#include "common/utf8.h"
#include "common/warnings/log.h"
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

absl::Status RecordInstallation(const Path& root, const std::string& id) {
  ASSIGN_OR_RETURN(const std::string previous, ReadInstallation(root));
  if (previous == id) return absl::OkStatus();
  if (!previous.empty()) {
    LogWarning("spool", "changed-installation", root.string(),
               fmt::format("spool {} now delivers to another installation than before; give each installation its own "
                           "spool directory",
                           root.string()));
  }
  return WriteAndSync(root / kInstallationFile, id);
}

}  // namespace penstock::spool
