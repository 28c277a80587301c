#ifndef PENSTOCK_CLIENT_OUTPUT_EVENTS_H_
#define PENSTOCK_CLIENT_OUTPUT_EVENTS_H_

// The types of Client::Stream; see docs/guides/output-streams.md.

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <stop_token>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "client/task.h"
#include "client/typed/codec.h"

namespace penstock {

struct TaskStreamEvent {
  enum class Kind {
    kItem,     // a value that the handler emitted
    kRestart,  // the handler or one of its steps runs again; see Discards
    kEnd,      // the task is completed, dead or cancelled
  };

  Kind kind = Kind::kItem;
  uint64_t position = 0;  // for kEnd, that of the last entry

  // For kItem.
  std::string json = {};
  std::string step = {};  // whose body emitted the item, if any

  // For kRestart.
  int attempt = 0;
  uint64_t keep_through = 0;
  std::vector<std::string> steps = {};

  // For kEnd.
  std::shared_ptr<const TaskInfo> task = {};

  // Decodes an item. InvalidArgument: it is not a T.
  template <class T = std::string>
  absl::StatusOr<T> value() const {
    return DecodeValue<T>(json, internal::kJsonContentType);
  }

  // Whether this is a restart that makes an earlier item obsolete.
  bool Discards(const TaskStreamEvent& item) const {
    if (kind != Kind::kRestart || item.kind != Kind::kItem || item.position > position) return false;
    if (item.step.empty()) return item.position > keep_through;
    return std::find(steps.begin(), steps.end(), item.step) != steps.end();
  }
};

using TaskStreamCallback = std::function<absl::Status(const TaskStreamEvent&)>;

struct TaskStreamOptions {
  uint64_t after = 0;                                 // skips the entries up to this position
  absl::Duration timeout = absl::InfiniteDuration();  // of the whole call
  std::stop_token stop = {};
  bool stored_only = false;  // returns after the stored entries, without kEnd if the task is unfinished
};

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_OUTPUT_EVENTS_H_
