#ifndef PENSTOCK_CLIENT_CLI_BATCH_SENDER_H_
#define PENSTOCK_CLIENT_CLI_BATCH_SENDER_H_

#include <cstddef>
#include <deque>
#include <memory>
#include <optional>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "client/cli/context.h"
#include "client/cli/payload_reader.h"
#include "client/grpc_calls.h"

namespace penstock::cli {

// Stores the lines of an import in order. Only one atomic batch is in flight, so the stored lines are always a prefix
// of the input. Batches grow while the broker accepts them, and shrink to what its limits allow.
class BatchSender {
 public:
  // Large enough to spread the cost of a commit, and within the broker's default limits.
  static constexpr size_t kMaxTasks = 4'000;
  static constexpr size_t kMaxBytes = 2 << 20;

  // Called during a wait, with its reason. An error ends the wait.
  using OnWait = absl::FunctionRef<absl::Status(const absl::Status&)>;

  // Each task is `model` with a line as its payload.
  BatchSender(const CommandContext& context, std::shared_ptr<Route> route, v1::TaskSpec model);

  // Stores one or more of the first lines, and returns a result for each. REQUIRES: `lines` is not empty.
  absl::StatusOr<v1::EnqueueManyResponse> StoreFirst(const std::deque<PayloadLine>& lines, OnWait on_wait);
  // After an error: how many of the first lines may be stored, because the broker did not respond.
  size_t unconfirmed() const { return unconfirmed_; }
  // Whether more lines would not make the next batch larger.
  bool HasFullBatch(const std::deque<PayloadLine>& lines) const;

 private:
  size_t CountFitting(const std::deque<PayloadLine>& lines) const;
  // One attempt. It updates `unconfirmed_`.
  absl::StatusOr<v1::EnqueueManyResponse> Send(const std::deque<PayloadLine>& lines, size_t count);
  bool ShouldSplit(const absl::Status& failure) const;
  // The pause before the same batch is sent again, or nullopt to give up. `stalled` is the time without progress.
  std::optional<absl::Duration> PauseAfter(const absl::Status& failure, int retries, absl::Duration stalled) const;

  const std::optional<absl::Duration> timeout_;  // --timeout
  const v1::TaskSpec model_;
  const size_t task_overhead_;
  GrpcCalls calls_;
  v1::EnqueueManyRequest request_;
  size_t batch_size_;
  size_t unconfirmed_ = 0;
  size_t last_unanswered_ = 0;  // the size of the last attempt under this request ID that got no response
};

}  // namespace penstock::cli

#endif  // PENSTOCK_CLIENT_CLI_BATCH_SENDER_H_
