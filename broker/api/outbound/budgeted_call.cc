#include "broker/api/outbound/budgeted_call.h"

#include <algorithm>
#include <functional>
#include <memory>
#include <utility>

#include "broker/api/outbound/admit.h"
#include "broker/api/outbound/memory.h"
#include "common/logging.h"
#include "common/protobuf_compat.h"
#include "common/random.h"
#include "penstock/v1/task_service.pb.h"
#include "penstock/v1/worker_service.pb.h"

namespace penstock::broker::outbound {
namespace {

using google::protobuf::Message;

// `poll` is a WaitTasksRequest, a LeaseRequest or SQS's ReceiveMessageRequest, on whose library the API does not
// depend.
void DisableWaiting(Message* poll) {
  if (auto* wait = MessageAs<v1::WaitTasksRequest>(poll)) return wait->mutable_timeout()->Clear();
  if (auto* lease = MessageAs<v1::LeaseRequest>(poll)) return lease->mutable_wait()->Clear();
  poll->GetReflection()->SetInt64(poll, poll->GetDescriptor()->FindFieldByName("wait_time_seconds"), 0);
}

// Owns itself until the transport's call has ended. Its steps run one after another, on any thread.
class BudgetedCall final : public Call {
 public:
  BudgetedCall(RunFunction run, const Method& method, Api& api, const Message& request, Message* response, Call& call)
      : run_(run),
        method_(method),
        api_(api),
        request_(&request),
        response_(*response),
        call_(call),
        slot_(*call.response_slot()) {}

  void Start() {
    // A forwarded poll can get the same leases again only with a request ID. In a cluster, SQS always sets one.
    if (is_poll() && api_.router != nullptr) {
      const auto* lease = MessageAs<v1::LeaseRequest>(request_);
      if (lease != nullptr && lease->request_id().empty()) {
        MessageAs<v1::LeaseRequest>(MutableRequest())->set_request_id(RandomHexId());
      }
    }
    run_(method_, api_, *request_, &response_, *this);
  }

  Caller caller() const override { return call_.caller(); }
  bool has_conditions() const override { return call_.has_conditions(); }
  std::shared_ptr<const Pass> pass() const override { return call_.pass(); }
  absl::Duration Patience() const override { return call_.Patience(); }
  bool IsGone() const override { return call_.IsGone(); }
  ResponseSlot* response_slot() override { return &slot_; }
  void WakeAfter(absl::Duration time, std::function<void()> wake) override {
    if (!repeated_) call_.WakeAfter(time, std::move(wake));  // a repeated poll does not wait
  }

  void End(const absl::Status& status) override {
    const size_t needed = std::exchange(slot_.needed_bytes, 0);
    if (!status.ok()) return Respond(status, nullptr);
    if (needed > 0) return RepeatWhenRoom(needed);
    const size_t bytes = response_.ByteSizeLong();
    if (bytes <= kUncountedBytes) return Respond(status, nullptr);
    // The tolerance keeps a read of growing data from repeating forever.
    if (slot_.reservation != nullptr && (is_poll() || bytes <= 2 * slot_.reservation->bytes())) return Send(bytes);
    slot_.reservation = nullptr;
    const Caller recipient = caller();
    if (!IsRepeatable()) {
      return AdmitMessage(api_, recipient, &response_,
                          [this](const auto& room) { Respond(room.status(), room.value_or(nullptr)); });
    }
    // The leases of a forwarded poll keep running while it waits.
    slot_.reservation = BudgetOf(api_, recipient).TryReserve(RecipientOf(recipient), bytes, /*urgent=*/is_poll());
    if (slot_.reservation != nullptr) return Send(bytes);
    if (is_poll()) {
      LogFor("api").warn(
          "no memory for a forwarded poll's response, so its leases may expire; raise limits.memory from={} bytes={}",
          recipient.address, bytes);
    }
    RepeatWhenRoom(bytes);
  }

 private:
  bool is_poll() const { return method_.long_poll && method_.changes; }

  bool IsRepeatable() const {
    if (const auto* waited = MessageAs<v1::WaitTasksResponse>(&response_)) {
      return std::none_of(waited->entries().begin(), waited->entries().end(),
                          [this](const auto& entry) { return entry.has_task() && ExpiresSoon(api_, entry.task()); });
    }
    if (!is_poll()) return !method_.changes && !method_.long_poll;
    return api_.router != nullptr;
  }

  Message* MutableRequest() {
    if (request_copy_ == nullptr) {
      request_copy_.reset(request_->New());
      request_copy_->CopyFrom(*std::exchange(request_, request_copy_.get()));
    }
    return request_copy_.get();
  }

  void RepeatWhenRoom(size_t bytes) {
    // Unlike Clear, this frees the memory.
    response_.GetReflection()->Swap(&response_, std::unique_ptr<Message>(response_.New()).get());
    repeated_ = true;
    const Caller recipient = caller();
    BudgetOf(api_, recipient).Reserve(RecipientOf(recipient), bytes, [this](auto room) {
      if (!room.ok()) return Respond(room.status(), nullptr);
      if (IsGone()) return Respond(CallerIsGone(), nullptr);
      slot_.reservation = *std::move(room);
      if (method_.long_poll) DisableWaiting(MutableRequest());
      run_(method_, api_, *request_, &response_, *this);
    });
  }

  void Send(size_t bytes) {
    slot_.reservation->StartSending(bytes);
    Respond(absl::OkStatus(), slot_.reservation);
  }

  void Respond(const absl::Status& status, std::shared_ptr<Reservation> reservation) {
    const std::unique_ptr<BudgetedCall> self(this);
    slot_.reservation = std::move(reservation);
    call_.End(status);
  }

  const RunFunction run_;
  const Method& method_;
  Api& api_;
  const Message* request_;
  std::unique_ptr<Message> request_copy_;
  Message& response_;
  Call& call_;
  ResponseSlot& slot_;
  bool repeated_ = false;
};

}  // namespace

void RunWithinBudget(RunFunction run, const Method& method, Api& api, const Message& request, Message* response,
                     Call& call) {
  (new BudgetedCall(run, method, api, request, response, call))->Start();
}

}  // namespace penstock::broker::outbound
