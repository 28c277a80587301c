#ifndef PENSTOCK_BROKER_CORE_FILES_REFERENCES_H_
#define PENSTOCK_BROKER_CORE_FILES_REFERENCES_H_

#include <cstddef>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "broker/core/files/catalog.h"

namespace penstock::broker::files {

// Writes the references from tasks to files, and keeps the catalog's counts equal to them.
class References {
 public:
  References(CoreContext& context, Catalog& catalog) : context_(context), catalog_(catalog) {}

  absl::Status Restore();

  // Those whose suffix starts with `prefix`, in the order of their suffixes. Unreadable ones are reported and omitted.
  std::vector<StoredReference> List(TaskId task, char kind, std::string_view prefix = "", size_t limit = SIZE_MAX);
  // Replaces an earlier reference with the same suffix.
  void Put(TaskId task, char kind, std::string_view suffix, const Reference& reference);
  void Drop(const StoredReference& reference);
  // For good: the task must get no more references of these kinds. Tick continues if there are many.
  void DropAll(TaskId task, std::string_view kinds);

  void Tick();
  bool idle() const { return garbage_.empty(); }

 private:
  std::vector<StoredReference> Scan(const std::string& prefix, size_t limit, const std::string& from = "");

  CoreContext& context_;
  Catalog& catalog_;
  std::map<std::pair<TaskId, char>, std::string> garbage_;  // the key at which each continues
};

}  // namespace penstock::broker::files

#endif  // PENSTOCK_BROKER_CORE_FILES_REFERENCES_H_
