#include "broker/api/uids/partition_calls.h"

#include <utility>

#include "absl/algorithm/container.h"
#include "broker/api/access/guard.h"
#include "broker/api/uids/uid_service.h"

namespace penstock::broker::uids {
namespace {

void MergeUidRecords(const records::UidRecords& response, records::UidRecords* merged) {
  for (int i = 0; i < response.records_size(); ++i) {
    const records::UidRecord& from = response.records(i);
    records::UidRecord& to = i < merged->records_size() ? *merged->mutable_records(i) : *merged->add_records();
    if (to.task_id() == 0) to.set_task_id(from.task_id());
    if (from.has_rejection() && from.rejection().time() >= to.rejection().time()) {
      *to.mutable_rejection() = from.rejection();
    }
  }
}

bool AllHaveTasks(const records::UidRecords& found) {
  const auto has_task = [](const records::UidRecord& record) { return record.task_id() != 0; };
  return !found.records().empty() && absl::c_all_of(found.records(), has_task);
}

}  // namespace

// The call in one partition. It has no timer, because its owner abandons it.
class PartitionCalls::Part final : public Call {
 public:
  Part(PartitionCalls& owner, const google::protobuf::Message& request) : owner_(owner), request_(request.New()) {
    request_->CopyFrom(request);
  }

  void Start() {
    keepalive_ = owner_.shared_from_this();
    const auto takes_request = [this](const Method& method) {
      return method.request->GetDescriptor() == request_->GetDescriptor();
    };
    const absl::Span<const Method> methods = UidServiceMethods();
    Run(*absl::c_find_if(methods, takes_request), owner_.api_, *request_, &response_, *this);
  }

  Caller caller() const override { return {.address = "", .via = "grpc", .vouched = true}; }
  absl::Duration Patience() const override { return owner_.patience_; }
  bool IsGone() const override {
    MutexLock lock(owner_.mu_);
    return owner_.abandoned_;
  }
  void WakeAfter(absl::Duration /*time*/, std::function<void()> wake) override {
    MutexLock lock(owner_.mu_);
    owner_.wakes_.push_back(std::move(wake));
  }
  void End(const absl::Status& status) override {
    const std::shared_ptr<PartitionCalls> owner = std::move(keepalive_);
    owner->OnEnd(status, response_);
  }

 private:
  PartitionCalls& owner_;
  std::shared_ptr<PartitionCalls> keepalive_;
  const std::unique_ptr<google::protobuf::Message> request_;
  records::UidRecords response_;
};

PartitionCalls::PartitionCalls(Api& api, Completion completion, absl::Duration patience)
    : api_(api), completion_(completion), patience_(patience) {}

PartitionCalls::~PartitionCalls() = default;

void PartitionCalls::Add(const google::protobuf::Message& request) {
  parts_.push_back(std::make_unique<Part>(*this, request));
}

void PartitionCalls::Start(Done done) {
  {
    MutexLock lock(mu_);
    done_ = std::move(done);
  }
  for (const std::unique_ptr<Part>& part : parts_) part->Start();
  // Each part has called WakeAfter by now, possibly after an Abandon.
  if (parts_.front()->IsGone()) Abandon();
}

void PartitionCalls::Abandon() {
  std::vector<std::function<void()>> wakes;
  {
    MutexLock lock(mu_);
    abandoned_ = true;
    wakes.swap(wakes_);
  }
  for (const std::function<void()>& wake : wakes) wake();
}

void PartitionCalls::OnEnd(const absl::Status& status, const records::UidRecords& response) {
  Done done;
  absl::StatusOr<records::UidRecords> result;
  {
    MutexLock lock(mu_);
    if (done_ == nullptr) return;
    status_.Update(status);
    if (status.ok() && completion_ == Completion::kMerged) MergeUidRecords(response, &merged_);
    const bool complete = AllHaveTasks(merged_);
    if (++ended_ < parts_.size() && !complete && completion_ != Completion::kFirstEnd) return;
    done = std::exchange(done_, nullptr);
    if (complete || status_.ok()) {
      result = std::move(merged_);
    } else {
      result = status_;
    }
  }
  if (completion_ == Completion::kFirstEnd) Abandon();
  done(result);
}

}  // namespace penstock::broker::uids
