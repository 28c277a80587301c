#ifndef PENSTOCK_WORKER_STEPS_MAP_H_
#define PENSTOCK_WORKER_STEPS_MAP_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "client/task.h"
#include "worker/steps/codec.h"

namespace penstock {

namespace steps {
class Journal;

// Calls a visitor that returns absl::Status or void.
template <class Visit, class Result>
absl::Status VisitResult(Visit& visit, Result result) {
  if constexpr (std::is_void_v<std::invoke_result_t<Visit&, Result>>) {
    visit(std::move(result));
    return absl::OkStatus();
  } else {
    return visit(std::move(result));
  }
}
}  // namespace steps

// Returns the next child of a fan-out, or std::nullopt after the last.
using TaskSource = std::function<absl::StatusOr<std::optional<NewTask>>()>;

struct MapOptions {
  uint32_t max_failures = 0;  // how many children may fail without failing the step
};

// The results of TaskContext::Map. Valid until the handler returns.
class MapResults {
 public:
  uint32_t size() const { return size_; }
  uint32_t failed() const { return failed_; }

  // Reads the results page by page, and calls `visit(absl::StatusOr<T>)` with each, in input order. A
  // tolerated failure arrives as a status; see ChildFailureOf. Stops at the first error that `visit` returns, if any.
  template <class T = std::string, class Visit>
  absl::Status ForEach(Visit visit) const {
    return ForEachValue([&](absl::StatusOr<StepValue> value) -> absl::Status {
      const bool completed = value.ok();
      absl::StatusOr<T> result = steps::Decode<T>(std::move(value), on_decode_error_);
      if (completed && !result.ok()) return result.status();
      return steps::VisitResult(visit, std::move(result));
    });
  }

 private:
  friend class TaskContext;
  template <class Response>
  friend class TypedMapResults;
  MapResults(steps::Journal& journal, std::string step, uint32_t children, uint32_t failures,
             steps::DecodeErrorHandler on_decode_error)
      : journal_(&journal),
        step_(std::move(step)),
        size_(children),
        failed_(failures),
        on_decode_error_(std::move(on_decode_error)) {}

  absl::Status ForEachValue(const std::function<absl::Status(absl::StatusOr<StepValue>)>& visit) const;

  steps::Journal* journal_;
  std::string step_;
  uint32_t size_;
  uint32_t failed_;
  steps::DecodeErrorHandler on_decode_error_;
  std::vector<absl::StatusOr<StepValue>> values_;  // all results of a small fan-out, or none
};

// The results of TaskContext::Map with a TaskDefinition. Valid until the handler returns.
template <class Response>
class TypedMapResults {
 public:
  explicit TypedMapResults(MapResults results) : results_(std::move(results)) {}

  uint32_t size() const { return results_.size(); }
  uint32_t failed() const { return results_.failed(); }

  // Like MapResults::ForEach. `visit` takes absl::StatusOr<Response>, or absl::Status if Response is void.
  template <class Visit>
  absl::Status ForEach(Visit visit) const {
    return results_.ForEachValue([&](const absl::StatusOr<StepValue>& value) -> absl::Status {
      auto result = steps::DecodeResponse<Response>(value, results_.on_decode_error_);
      if constexpr (!std::is_void_v<Response>) {
        if (value.ok() && !result.ok()) return result.status();
      }
      return steps::VisitResult(visit, std::move(result));
    });
  }

 private:
  MapResults results_;
};

}  // namespace penstock

#endif  // PENSTOCK_WORKER_STEPS_MAP_H_
