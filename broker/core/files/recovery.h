#ifndef PENSTOCK_BROKER_CORE_FILES_RECOVERY_H_
#define PENSTOCK_BROKER_CORE_FILES_RECOVERY_H_

// Files in --verify and --repair.

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "broker/core/files/records.h"
#include "broker/core/recovery/audit_reader.h"
#include "broker/core/recovery/record_copier.h"
#include "broker/core/usage/recount.h"

namespace penstock::broker::files {

struct Census {
  const std::map<TaskId, records::TaskRecord>& records;
  // The TaskSpec of each task that must have inputs.
  std::map<TaskId, std::string_view> specs = {};
};

// Checks references against tasks, counts against references, and chunks against files.
void AuditFiles(AuditReader& reader, const Census& census, usage::Recount* stored_bytes);

// Copies the files of the saved tasks, and complete uploads. A file whose content is corrupt stays as lost.
class FileRepair {
 public:
  explicit FileRepair(RecordCopier& copier) : copier_(copier), new_(copier.rebuilt()) {}

  // For each saved task that has or keeps inputs.
  void NoteInputs(TaskId task, std::string_view spec);
  // REQUIRES: all tasks have been saved.
  absl::Status Finish();

 private:
  void AddReference(const std::string& key, const Reference& reference);
  absl::Status CopyReferences();
  absl::Status CopyFile(const std::string& id, FileRecord file);

  RecordCopier& copier_;
  CoreContext& new_;
  std::map<std::string, FileRecord> referenced_;  // by ID, as their references describe them
};

}  // namespace penstock::broker::files

#endif  // PENSTOCK_BROKER_CORE_FILES_RECOVERY_H_
