#ifndef PENSTOCK_WORKER_RELAY_OUTBOX_ROW_H_
#define PENSTOCK_WORKER_RELAY_OUTBOX_ROW_H_

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "client/task.h"

namespace penstock::relay::outbox {

// An id alone is ambiguous, because ids restart when a table is truncated or restored.
struct RowKey {
  int64_t id = 0;
  std::string uid = {};

  friend bool operator==(const RowKey&, const RowKey&) = default;
};

struct RowError {
  RowKey key;
  std::string message;
  std::string queue = {};  // of a rejected row
};

struct Row {
  RowKey key;
  std::string tag;  // the uid, converted from the database's encoding
  std::string queue;
  std::string type;
  std::string payload;
  std::string options;
  bool too_large = false;  // payload and options were not read
  absl::Duration age;      // by the database's clock
};

// For a row whose options may be unread or invalid.
inline bool MayHaveFifoKey(const Row& row) { return row.too_large || row.options.find("\"key\"") != std::string::npos; }

// Also finds the key in options that are otherwise invalid. Empty: there is none, or they are not a JSON object.
std::string FifoKeyOf(std::string_view options);

// Parses options only once for consecutive rows with equal options.
class RowConverter {
 public:
  // The task's last tag is the uid. The client and the broker validate the task further.
  absl::StatusOr<NewTask> ToTask(const Row& row);

 private:
  std::string options_;
  absl::StatusOr<NewTask> parsed_ = NewTask();  // from options_
};

}  // namespace penstock::relay::outbox

#endif  // PENSTOCK_WORKER_RELAY_OUTBOX_ROW_H_
