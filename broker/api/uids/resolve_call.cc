#include <algorithm>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "broker/api/access/guard.h"
#include "broker/api/fields.h"
#include "broker/api/router.h"
#include "broker/api/tasks/wait_tasks.h"
#include "broker/api/uids/resolution.h"
#include "broker/api/uids/resolve.h"
#include "common/clock.h"
#include "common/mutex.h"
#include "common/protobuf_compat.h"
#include "common/status.h"
#include "fmt/format.h"
#include "penstock/v1/bulk_service.pb.h"
#include "penstock/v1/file_service.pb.h"
#include "penstock/v1/task_service.pb.h"

namespace penstock::broker::uids {
namespace {

// How long a call that needs the task itself waits for the relay, so that it can follow the row's commit directly.
constexpr absl::Duration kRelayGrace = absl::Seconds(5);

absl::Status NotEnqueuedError(const NamedUid& named, const absl::StatusOr<v1::Task>& stand_in) {
  if (!stand_in.ok()) return absl::NotFoundError(stand_in.status().message());
  return absl::NotFoundError(
      fmt::format("task {} not found, because no outbox row with this uid has been relayed; check that its transaction "
                  "has committed and that penstock-relay is running. For a Celery ID, use: penstock task list "
                  "--tag ID",
                  named.text));
}

// A unary call with uids. Its steps run one after another, on any thread. Owns itself until its end.
class UidCall final : public Call, public std::enable_shared_from_this<UidCall> {
 public:
  UidCall(const Method& method, Api& api, const google::protobuf::Message& request, google::protobuf::Message* response,
          Call& call, std::unique_ptr<const Resolution> resolution)
      : method_(method),
        api_(api),
        request_(request),
        response_(response),
        call_(call),
        resolution_(std::move(resolution)) {}

  void Start() {
    self_ = shared_from_this();
    const absl::Status valid = ReadTimeout();
    valid.ok() ? Find() : End(valid);
  }

  Caller caller() const override { return call_.caller(); }
  bool has_conditions() const override { return call_.has_conditions(); }
  absl::Duration Patience() const override { return call_.Patience(); }
  bool IsGone() const override { return call_.IsGone(); }
  ResponseSlot* response_slot() override { return call_.response_slot(); }

  // The transport has only one timer. After a wait for the row, that timer also serves the wait for its task.
  void WakeAfter(absl::Duration time, std::function<void()> wake) override {
    if (!has_timer_) return call_.WakeAfter(time, std::move(wake));
    {
      MutexLock lock(mu_);
      inner_wake_ = std::move(wake);
      inner_times_out_ = time <= ToDuration(timeout_);
      if (!woken_) return;
    }
    // This fails only while the broker is stopping, which ends all waits.
    api_.reads.Submit([self = shared_from_this()] { self->OnWake(); }, /*admitted=*/true).IgnoreError();
  }

  void End(const absl::Status& status) override {
    const std::shared_ptr<UidCall> self = std::move(self_);
    {
      MutexLock lock(mu_);
      ended_ = true;
    }
    if (auto* many = MessageAs<v1::WaitTasksResponse>(response_); many != nullptr && status.ok()) {
      for (v1::WaitTasksResponse::Entry& entry : *many->mutable_entries()) entry.set_index(positions_[entry.index()]);
      many->MergeFrom(unrelayed_);
    }
    call_.End(status);
  }

 private:
  absl::Status ReadTimeout() {
    const ApiLimits& limits = api_.context.limits;
    if (const auto* many = MessageAs<v1::WaitTasksRequest>(&request_)) {
      ASSIGN_OR_RETURN(timeout_, CheckWaitTasks(*many, limits));
    } else if (const auto* wait = MessageAs<v1::WaitTaskRequest>(&request_)) {
      timeout_ = limits.wait_max;
      return ReadSpan(FieldPath("timeout"), wait->has_timeout(), wait->timeout(), 0, limits.wait_max, &timeout_);
    } else if (MayAwaitRelay()) {
      timeout_ = ToMicros(std::min(kRelayGrace, Patience() / 2));
    }
    return absl::OkStatus();
  }

  // The dashboard looks up any UUID that a person searches for. A worker's task has been enqueued.
  bool MayAwaitRelay() const {
    const auto* read = MessageAs<v1::ReadFileRequest>(&request_);
    return !caller().dashboard && (read == nullptr || read->fencing_token() == 0);
  }

  Span TimeLeft() const { return std::max<Span>(timeout_ - ToMicros(ElapsedNow() - start_), 0); }

  void Find() {
    resolution_->Find(Patience(), [self = shared_from_this()](const absl::StatusOr<records::UidRecords>& found) {
      found.ok() ? self->OnFound(*found) : self->End(found.status());
    });
  }

  void OnFound(const records::UidRecords& found) {
    rewritten_ = resolution_->Rewrite(found);
    if (auto* many = MessageAs<v1::WaitTasksRequest>(rewritten_.get())) return OnFoundMany(found, many);
    std::vector<int> unknown;
    for (int i = 0; i < found.records_size(); ++i) {
      const NamedUid& named = resolution_->named()[i];
      if (found.records(i).task_id() != 0) continue;
      if (!named.field->back()->is_repeated()) return OnUnrelayed(named, found.records(i));
      if (resolution_->StandIn(named, found.records(i)).ok() && AwaitRows({&named, 1})) return;
      unknown.push_back(named.index);
    }
    if (auto* job = MessageAs<v1::StartSelectedBulkJobRequest>(rewritten_.get()); job != nullptr && !unknown.empty()) {
      // A bulk job skips unknown tasks. An empty list would have another meaning.
      if (std::ssize(unknown) == job->task_ids_size()) return OnUnrelayed(resolution_->named()[0], found.records(0));
      for (auto index = unknown.rbegin(); index != unknown.rend(); ++index) {
        job->mutable_task_ids()->SwapElements(*index, job->task_ids_size() - 1);
        job->mutable_task_ids()->RemoveLast();
      }
    }
    if (auto* wait = MessageAs<v1::WaitTaskRequest>(rewritten_.get())) SetDuration(TimeLeft(), wait->mutable_timeout());
    Proceed();
  }

  void OnUnrelayed(const NamedUid& named, const records::UidRecord& record) {
    absl::StatusOr<v1::Task> stand_in = resolution_->StandIn(named, record);
    if (const auto* cancel = MessageAs<v1::CancelTaskRequest>(&request_)) {
      return absl::IsNotFound(stand_in.status()) ? End(stand_in.status()) : CancelRow(named, *cancel);
    }
    if (stand_in.ok() && AwaitRows({&named, 1})) return;
    auto* const waited = MessageAs<v1::WaitTaskResponse>(response_);
    if (waited == nullptr) return End(NotEnqueuedError(named, stand_in));
    if (!stand_in.ok()) return End(stand_in.status());
    *waited->mutable_task() = *std::move(stand_in);
    End(absl::OkStatus());
  }

  // Rows that are still pending are left to the caller's next request, unless there is nothing else to wait for.
  void OnFoundMany(const records::UidRecords& found, v1::WaitTasksRequest* many) {
    std::vector<bool> has_no_task(many->task_ids_size());
    for (int i = 0; i < found.records_size(); ++i) {
      if (found.records(i).task_id() != 0) continue;
      const NamedUid& named = resolution_->named()[i];
      has_no_task[named.index] = true;
      const absl::Status failure = resolution_->StandIn(named, found.records(i)).status();
      if (!failure.ok()) *unrelayed_.add_entries() = ToWaitEntry(named.index, failure);
    }
    google::protobuf::RepeatedPtrField<std::string> task_ids;
    for (int i = 0; i < many->task_ids_size(); ++i) {
      if (has_no_task[i]) continue;
      positions_.push_back(static_cast<uint32_t>(i));
      *task_ids.Add() = many->task_ids(i);
    }
    if (task_ids.empty()) {
      if (!unrelayed_.entries().empty() || !AwaitRows(resolution_->named())) End(absl::OkStatus());
      return;
    }
    many->mutable_task_ids()->Swap(&task_ids);
    SetDuration(unrelayed_.entries().empty() ? TimeLeft() : 0, many->mutable_timeout());
    Proceed();
  }

  void Proceed() {
    if (api_.router != nullptr) return api_.router->Run(method_, *rewritten_, response_, *this);
    RunHere(method_, api_, *rewritten_, response_, *this);
  }

  // False: the timeout has expired.
  bool AwaitRows(absl::Span<const NamedUid> awaited) {
    const Span time_left = TimeLeft();
    if (time_left == 0) return false;
    const std::shared_ptr<PartitionCalls> wait = resolution_->PrepareWait(awaited);
    {
      MutexLock lock(mu_);
      if (woken_) return false;
      wait_ = wait;
    }
    if (!std::exchange(has_timer_, true)) {
      call_.WakeAfter(ToDuration(time_left), [weak = weak_from_this()] {
        if (const auto self = weak.lock()) self->OnWake();
      });
    }
    wait->Start([self = shared_from_this()](const auto& ended) { self->OnAwaited(ended.status()); });
    return true;
  }

  void OnAwaited(const absl::Status& status) {
    bool woken = false;
    {
      MutexLock lock(mu_);
      woken = woken_;
    }
    if (IsGone()) return End(CallerIsGone());
    status.ok() || woken ? Find() : End(status);
  }

  // The timeout has expired, or the caller is gone.
  void OnWake() {
    std::shared_ptr<PartitionCalls> wait;
    std::function<void()> wake;
    {
      MutexLock lock(mu_);
      if (ended_) return;
      woken_ = true;
      wait = wait_.lock();
      if (inner_times_out_ || call_.IsGone()) wake = std::exchange(inner_wake_, nullptr);
    }
    if (wait != nullptr) wait->Abandon();
    if (wake != nullptr) wake();
  }

  void CancelRow(const NamedUid& named, const v1::CancelTaskRequest& cancel) {
    const ApiLimits& limits = api_.context.limits;
    absl::Status valid = CheckSize(FieldPath("reason"), cancel.reason(), 0, limits.text);
    valid.Update(CheckSize(FieldPath("type"), cancel.type(), 0, limits.name));
    if (!valid.ok()) return End(valid);
    records::UpdateUidsRequest update;
    records::UpdateUidsRequest::Change& change = *update.add_changes();
    change.set_uid(named.uid);
    records::UidRecord::Cancellation& cancellation = *change.mutable_cancellation();
    cancellation.set_type(cancel.type());
    cancellation.set_reason(cancel.reason());
    for (const std::string& pattern : CancellableQueues()) cancellation.add_queue_patterns(pattern);

    const auto calls = std::make_shared<PartitionCalls>(api_, PartitionCalls::Completion::kMerged, Patience());
    calls->AddForEachPartition(std::move(update));
    calls->Start([self = shared_from_this()](const absl::StatusOr<records::UidRecords>& found) {
      if (!found.ok()) return self->End(found.status());
      // The row may have arrived in the meantime.
      found->records(0).task_id() != 0 ? self->OnFound(*found) : self->OnRowCancelled();
    });
  }

  std::vector<std::string> CancellableQueues() const {
    const Pass* const pass = resolution_->pass().get();
    if (Allows(pass, Right::kOperate, kAllQueues)) return {std::string(kAllQueues)};
    std::vector<std::string> patterns;
    for (const AccessRule& rule : *pass->grant.rules) {
      if (rule.rights.Has(Right::kOperate)) patterns.insert(patterns.end(), rule.queues.begin(), rule.queues.end());
    }
    return patterns;
  }

  void OnRowCancelled() {
    auto* const cancelled = MessageAs<v1::CancelTaskResponse>(response_);
    cancelled->set_state(v1::TASK_STATE_CANCELLED);
    cancelled->set_task_id(resolution_->named().front().text);
    if (!api_.audit.on()) return End(absl::OkStatus());
    const Pass* const pass = resolution_->pass().get();
    const std::string_view who = pass == nullptr ? kAnonymous : std::string_view(pass->grant.name);
    StoreAuditEntry(
        api_, MakeAuditEntry(method_.name, who, caller(), CancellableQueues(), request_, response_, absl::OkStatus()),
        [self = shared_from_this()] { self->End(absl::OkStatus()); });
  }

  const Method& method_;
  Api& api_;
  const google::protobuf::Message& request_;
  google::protobuf::Message* const response_;
  Call& call_;
  const std::unique_ptr<const Resolution> resolution_;
  const absl::Duration start_ = ElapsedNow();
  std::shared_ptr<UidCall> self_;
  std::shared_ptr<google::protobuf::Message> rewritten_;
  Span timeout_ = 0;
  bool has_timer_ = false;
  // Of WaitTasks: the original position of each ID in rewritten_, and the entries of uids without a task.
  std::vector<uint32_t> positions_;
  v1::WaitTasksResponse unrelayed_;

  Mutex mu_;
  bool woken_ ABSL_GUARDED_BY(mu_) = false;
  bool ended_ ABSL_GUARDED_BY(mu_) = false;
  std::weak_ptr<PartitionCalls> wait_ ABSL_GUARDED_BY(mu_);
  std::function<void()> inner_wake_ ABSL_GUARDED_BY(mu_);
  // False for a forwarded call, which only wants to know when its caller is gone.
  bool inner_times_out_ ABSL_GUARDED_BY(mu_) = false;
};

}  // namespace

bool RunWithUids(const Method& method, Api& api, const google::protobuf::Message& request,
                 google::protobuf::Message* response, Call& call) {
  std::vector<NamedUid> named = FindNamedUids(method, request, api.context.limits);
  if (named.empty()) return false;
  std::unique_ptr<const Resolution> resolution =
      Resolution::Admit(method, api, request, call.caller(), std::move(named));
  if (resolution == nullptr) return false;
  std::make_shared<UidCall>(method, api, request, response, call, std::move(resolution))->Start();
  return true;
}

}  // namespace penstock::broker::uids
