#ifndef PENSTOCK_CLIENT_TASK_REF_H_
#define PENSTOCK_CLIENT_TASK_REF_H_

#include <string>
#include <utility>

#include "client/task.h"
#include "common/task_id.h"

namespace penstock {

// Names a task by its ID, or by the uid that outbox::EnqueueIn has returned.
class TaskRef {
 public:
  // NOLINTBEGIN(google-explicit-constructor)
  TaskRef(TaskId id) : text_(id.ToString()) {}
  TaskRef(const EnqueueResult& enqueued) : TaskRef(enqueued.id) {}
  TaskRef(std::string uid) : text_(std::move(uid)) {}
  TaskRef(const char* uid) : text_(uid) {}
  // NOLINTEND(google-explicit-constructor)

  const std::string& ToString() const { return text_; }
  bool operator==(const TaskRef& other) const { return text_ == other.text_; }

 private:
  std::string text_;
};

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_TASK_REF_H_
