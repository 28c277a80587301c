#ifndef PENSTOCK_TESTS_LANGUAGES_DRIVER_FILES_H_
#define PENSTOCK_TESTS_LANGUAGES_DRIVER_FILES_H_

// The requests of README.md that concern files.

#include <map>
#include <string>

#include "tests/languages/driver_json.h"
#include "worker/outcome.h"

namespace penstock::languages {

// Whether a task of an enqueue has files.
bool HasFiles(const Json& request);
absl::StatusOr<Json> DownloadFile(Client& client, const Json& request);
absl::StatusOr<Json> CreateFileLink(Client& client, const Json& request);

// The files of one run.
class RunFiles {
 public:
  // `read_file` or `attach`.
  absl::StatusOr<Json> Obey(const Json& order, TaskContext& context);
  // Completes the task with an attached file as its result.
  Outcome Return(const std::string& name) const;

 private:
  std::map<std::string, File> attached_;
};

}  // namespace penstock::languages

#endif  // PENSTOCK_TESTS_LANGUAGES_DRIVER_FILES_H_
