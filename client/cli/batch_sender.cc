#include "client/cli/batch_sender.h"

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>

#include "absl/time/clock.h"
#include "client/call_status.h"
#include "client/cli/connection.h"
#include "common/clock.h"
#include "common/random.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock::cli {
namespace {

// A small first batch leaves little debt under a low rate quota.
constexpr size_t kFirstBatchTasks = 100;
// The tags and lengths of a task and its payload.
constexpr size_t kTaskFramingBytes = 10;
constexpr absl::Duration kMaxBatchPause = absl::Seconds(1);
constexpr absl::Duration kWaitStep = absl::Milliseconds(100);
// Only the broker can tell whether an unconfirmed batch is stored, so it gets the time for a restart.
constexpr absl::Duration kUnconfirmedTimeout = absl::Minutes(1);
// The broker remembers a request ID for 10 minutes.
constexpr absl::Duration kResendWindow = absl::Minutes(9);

ClientOptions SingleAttemptOptions(const CommandContext& context) {
  ClientOptions options = context.MakeClientOptions();
  options.when_unavailable = WhenUnavailable::kFailFast;
  return options;
}

bool IsOutage(const absl::Status& status) { return absl::IsUnavailable(status) || absl::IsDeadlineExceeded(status); }
bool IsOverRate(const absl::Status& status) { return LimitOf(status) == "quota.enqueue_rate"; }
bool IsOverload(const absl::Status& status) { return LimitOf(status).starts_with("limits.mailbox"); }

bool MayHaveBeenApplied(const absl::Status& status) {
  return IsOutage(status) || absl::IsUnknown(status) || absl::IsInternal(status) || absl::IsAborted(status) ||
         absl::IsDataLoss(status);
}

// Whether a rejection also shows that no earlier attempt is stored: the tasks are invalid, or the broker has looked up
// the request ID before it checked the limit.
bool RulesOutEarlierAttempts(const absl::Status& status) {
  const std::string limit = LimitOf(status);
  return FieldOf(status).starts_with("tasks[") || limit.starts_with("max_") || limit.starts_with("quota.");
}

// Rewrites the error of a batch with one task for that task.
absl::Status OfSingleLine(const absl::Status& status) {
  if (const std::optional<size_t> max = MessageMaxIn(status)) {
    return absl::InvalidArgumentError(
        fmt::format("the task exceeds the broker's maximum message size of {} (limits.message)", FormatSize(*max)));
  }
  constexpr std::string_view kPrefix = "tasks[0].";
  const std::string field = FieldOf(status);
  const std::string_view message = ToStd(status.message());
  if (!field.starts_with(kPrefix) || !message.starts_with(field + ": ")) return status;
  return InvalidField(field.substr(kPrefix.size()), message.substr(field.size() + 2));
}

absl::Status WaitInSteps(absl::Duration pause, const absl::Status& reason, BatchSender::OnWait on_wait) {
  const absl::Duration end = ElapsedNow() + pause;
  do {
    absl::SleepFor(std::min(kWaitStep, end - ElapsedNow()));
    RETURN_IF_ERROR(on_wait(reason));
  } while (ElapsedNow() < end);
  return absl::OkStatus();
}

}  // namespace

BatchSender::BatchSender(const CommandContext& context, std::shared_ptr<Route> route, v1::TaskSpec model)
    : timeout_(context.globals.timeout),
      model_(std::move(model)),
      task_overhead_(model_.ByteSizeLong() + kTaskFramingBytes),
      calls_(SingleAttemptOptions(context), std::move(route)),
      batch_size_(kFirstBatchTasks) {}

size_t BatchSender::CountFitting(const std::deque<PayloadLine>& lines) const {
  size_t count = 0;
  size_t bytes = 0;
  for (const PayloadLine& line : lines) {
    bytes += task_overhead_ + line.payload.size();
    if (count == batch_size_ || (count > 0 && bytes > kMaxBytes)) break;
    ++count;
  }
  return count;
}

bool BatchSender::HasFullBatch(const std::deque<PayloadLine>& lines) const {
  return lines.size() >= batch_size_ || CountFitting(lines) < lines.size();
}

absl::StatusOr<v1::EnqueueManyResponse> BatchSender::StoreFirst(const std::deque<PayloadLine>& lines, OnWait on_wait) {
  // Batches of any size that start at this line share the ID, so the broker stores at most one of them.
  request_.set_request_id(RandomHexId());
  last_unanswered_ = 0;
  absl::Duration began = ElapsedNow();
  absl::Duration confirmed = began;  // when the broker was last known to have none of the lines
  size_t count = CountFitting(lines);
  for (int attempts = 0, retries = 0;; ++attempts) {
    if (unconfirmed_ == 0) confirmed = ElapsedNow();
    absl::StatusOr<v1::EnqueueManyResponse> response = Send(lines, count);
    if (response.ok()) {
      if (attempts == 0 && count == batch_size_) batch_size_ = std::min(2 * batch_size_, kMaxTasks);
      return response;
    }
    const absl::Status& failure = response.status();
    std::optional<absl::Duration> pause;
    if (unconfirmed_ != 0 && unconfirmed_ != count) {
      count = unconfirmed_;
      pause = absl::ZeroDuration();
    } else if (count > 1 && ShouldSplit(failure)) {
      batch_size_ = count /= 2;
      pause = IsOverRate(failure) ? kMaxBatchPause : absl::ZeroDuration();
    } else {
      pause = PauseAfter(failure, ++retries, ElapsedNow() - began);
    }
    if (!pause || (unconfirmed_ != 0 && ElapsedNow() + *pause > confirmed + kResendWindow)) {
      return count == 1 ? OfSingleLine(failure) : failure;
    }
    RETURN_IF_ERROR(WaitInSteps(*pause, failure, on_wait));
    // Keeping to the rate is not a stall.
    if (IsOverRate(failure)) began = ElapsedNow();
  }
}

absl::StatusOr<v1::EnqueueManyResponse> BatchSender::Send(const std::deque<PayloadLine>& lines, size_t count) {
  request_.clear_tasks();
  for (size_t i = 0; i < count; ++i) {
    v1::TaskSpec* task = request_.add_tasks();
    task->MergeFrom(model_);
    task->set_payload(lines[i].payload);
  }
  v1::EnqueueManyResponse response;
  bool sent = false;  // to a broker that may have acted on it
  const absl::Duration timeout = calls_.options().timeout;
  const auto rpc = [&](Way& way, grpc::ClientContext* context) {
    const bool connected = way.AwaitAttempt(timeout);
    const grpc::Status result = way.stub<TaskStub>().EnqueueMany(context, request_, &response);
    sent = connected && !LeaderOf(CallStatus(result));
    return result;
  };
  absl::Status status = calls_.Call(rpc, GrpcCalls::IfAway::kGiveUp);
  if (status.ok() && std::cmp_not_equal(response.results_size(), count)) {
    status = absl::InternalError("the broker did not return a result for each task");
  }
  if (status.ok()) {
    unconfirmed_ = 0;
    return response;
  }
  if (sent && MayHaveBeenApplied(status)) {
    unconfirmed_ = last_unanswered_ = count;
  } else if (FieldOf(status) == "request_id") {
    unconfirmed_ = last_unanswered_;  // that attempt has arrived late
  } else if (RulesOutEarlierAttempts(status)) {
    unconfirmed_ = 0;
  }
  if (!IsOutage(status) || LeaderOf(status) || (sent && absl::IsUnavailable(status))) return status;
  const std::string& broker = calls_.options().broker;
  return absl::Status(status.code(), absl::IsUnavailable(status)
                                         ? fmt::format("cannot reach the broker at {}: {}", broker,
                                                       WhyNotConnected(std::string(ToStd(status.message()))))
                                         : fmt::format("the broker at {} did not respond within {}", broker,
                                                       penstock::FormatDuration(timeout)));
}

bool BatchSender::ShouldSplit(const absl::Status& failure) const {
  if (unconfirmed_ != 0 || IsOverload(failure)) return false;
  if (IsOverRate(failure)) return RetryAfterOf(failure) > kMaxBatchPause;
  return absl::IsResourceExhausted(failure) || absl::IsInvalidArgument(failure);
}

std::optional<absl::Duration> BatchSender::PauseAfter(const absl::Status& failure, int retries,
                                                      absl::Duration stalled) const {
  const absl::Duration delay = RetryAfterOf(failure).value_or(absl::ZeroDuration());
  if (IsOverRate(failure)) {
    if (timeout_ && delay > std::max(*timeout_, kMaxBatchPause)) return std::nullopt;
    return std::min(delay, kMaxBatchPause);  // the quota may be raised
  }
  if (!IsOutage(failure) && delay == absl::ZeroDuration()) return std::nullopt;
  const absl::Duration left =
      timeout_.value_or(unconfirmed_ != 0 ? kUnconfirmedTimeout : calls_.options().timeout) - stalled;
  if (left <= absl::ZeroDuration()) return std::nullopt;
  // Workers can make room in a queue long before its retry delay is over.
  const absl::Duration backoff = std::min(Backoff(calls_.options(), retries), kMaxBatchPause);
  return std::min(left, IsOverload(failure) ? delay + backoff : backoff);
}

}  // namespace penstock::cli
