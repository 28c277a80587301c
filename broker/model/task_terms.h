#ifndef PENSTOCK_BROKER_MODEL_TASK_TERMS_H_
#define PENSTOCK_BROKER_MODEL_TASK_TERMS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "broker/model/retry_policy.h"
#include "broker/model/types.h"
#include "broker/model/workflow.h"

namespace penstock::broker {

// What a task asks of the broker beside its place (queue, type, priority, key, group, labels), its start and its
// unique key: the options that the core decides by. The plain task has TaskTerms(). A new task, a schedule's task, a
// block's slot and a changed task all have these, and store them with EncodeTerms.
//
// A new option is a field here and a line in VisitTerms, with a number that was never used.
struct TaskTerms {
  Time expire_time = kNever;             // dead then, unless a worker has begun it
  Span run_timeout = 0;                  // of an attempt; 0: the queue's
  Span life_timeout = 0;                 // from when it is first due; 0: none
  RetryPolicyChange retry;               // on the queue's policy; of an enqueued task nothing or all of it
  Span unique_window = 0;                // 0: its unique key is taken until it is finished
  bool unique_waiting = false;           // or until it is handed out
  std::optional<Span> result_retention;  // absent: the queue's
  uint16_t cost = 1;                     // what it counts for in throttles
  std::optional<bool> keep_input;        // once it is completed or cancelled; absent: as the queue says
  uint8_t depth = 0;                     // the number of its ancestors
  bool follows_retention = false;        // life_timeout is the queue's message_retention, and changes with it
  bool cached = false;                   // its spec has a cache policy with an effective key
  bool has_files = false;                // its spec names files (files::HasFiles)
  flows::ParentLink parent = {};

  // Of what has them, among others: x.terms() = y copies these alone.
  TaskTerms& terms() { return *this; }

  friend bool operator==(const TaskTerms&, const TaskTerms&) = default;
};

// Calls `visit` with each number and the fields that the terms have there.
template <class Visit, class... Terms>
void VisitTerms(Visit visit, Terms&... terms) {
  visit(1, terms.expire_time...);
  visit(2, terms.run_timeout...);
  visit(3, terms.life_timeout...);
  visit(4, terms.retry.max_attempts...);
  visit(5, terms.retry.initial_backoff...);
  visit(6, terms.retry.multiplier...);
  visit(7, terms.retry.max_backoff...);
  visit(8, terms.retry.jitter...);
  visit(9, terms.retry.backoff...);
  visit(10, terms.unique_window...);
  visit(11, terms.unique_waiting...);
  visit(12, terms.result_retention...);
  visit(13, terms.cost...);
  visit(14, terms.keep_input...);
  visit(15, terms.depth...);
  visit(16, terms.parent.task...);
  visit(17, terms.parent.step...);
  visit(18, terms.parent.index...);
  visit(19, terms.follows_retention...);
  visit(20, terms.cached...);
  visit(21, terms.has_files...);
}
// A field that was added to either does not fit here any more: it needs a line above.
inline void CountFields(const TaskTerms& terms) {
  [[maybe_unused]] const auto& [a, b, c, d, e, f, g, h, i, depth, follows_retention, cached, has_files, parent] = terms;
  [[maybe_unused]] const auto& [j, k, l, m, n, o] = terms.retry;
}

// What is stored of them:
//
//   terms = { varint(number) varint(value) }*   in the order of their numbers, without those of a plain task
//
// Numbers that are not known are passed over.
void EncodeTerms(const TaskTerms& terms, std::string* out);
// False: they are broken.
bool DecodeTerms(std::string_view stored, TaskTerms* terms);

// What becomes of a new task whose unique key is taken; the numbers equal penstock.v1.UniqueConflict.
enum class UniqueConflict : uint8_t { kKeep = 1, kReplace = 2, kDebounce = 3 };

// A task to be enqueued. Everything that the core decides by stands beside `spec`; the rest it does not read.
struct NewTask : TaskTerms {
  std::string_view queue;
  std::string_view type;
  uint8_t priority = 5;
  std::string_view key;         // FIFO key; empty: none
  std::string_view group;       // empty: none
  std::string_view labels;      // what its worker must have: see LabelText; empty: nothing
  Time run_time = 0;            // 0 or past: now. Wall time up to the core's door. Edges leave a delay in `delay`.
  Span delay = 0;               // counted from the moment the core takes the command
  Span start_within = 0;        // as expire_time, from when it is first due; 0: expire_time says
  std::string_view unique_key;  // empty: none
  UniqueConflict unique_conflict = UniqueConflict::kKeep;
  bool check_headers = false;  // a caller may have put kReservedHeaders into `spec`, so the enqueue removes them
  std::string_view spec;       // serialized penstock.v1.TaskSpec, kept and delivered as it is

  // Like most tasks it has nothing of what its block would keep beside its lane and its spec (SlotExtras).
  bool is_plain() const {
    return run_time == 0 && delay == 0 && start_within == 0 && unique_key.empty() &&
           static_cast<const TaskTerms&>(*this) == TaskTerms();
  }
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_MODEL_TASK_TERMS_H_
