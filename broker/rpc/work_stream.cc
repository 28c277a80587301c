#include <algorithm>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <utility>

#include "broker/api/access/guard.h"
#include "broker/api/access/producer_audit.h"
#include "broker/api/command_poster.h"
#include "broker/api/fields.h"
#include "broker/api/outbound/memory.h"
#include "broker/api/workers/convert_worker.h"
#include "broker/rpc/eviction_notice.h"
#include "broker/rpc/message_bytes.h"
#include "broker/rpc/stream_seat.h"
#include "broker/rpc/streams.h"
#include "broker/rpc/work_stream_outbox.h"
#include "common/clock.h"
#include "common/grpc/status_grpc.h"
#include "common/logging.h"
#include "common/mutex.h"
#include "common/random.h"
#include "common/status.h"

namespace penstock::broker {
namespace {

// A worker keeps what is not acknowledged: acknowledgements of more than this do not wait.
constexpr size_t kUnacknowledgedBytesMax = 64 << 10;
// If a cancelled write is still pending after this time, its connection is closed.
constexpr absl::Duration kCancelTimeout = absl::Milliseconds(1'500);

// One Work call: a worker's session as long as this stream lives. Requests become SessionInputs, in order and none
// lost: with a full mailbox it stops reading. What the core has for the session goes out in frames.
//
// Requests and responses are bytes to gRPC: a request is parsed into an arena of its own, a response is written without
// a message for each delivery (delivery_wire.h).
//
// Owns itself until OnDone; the ticket table shares it. Locking as in EnqueueStream: Read with mu_ held,
// Write and Close without it by whoever set writing_ or finished_.
class WorkStream final : public StreamHandler,
                         public Waiter,
                         public OpenCall,
                         private CommandPoster::Owner,
                         public std::enable_shared_from_this<WorkStream> {
 public:
  WorkStream(StreamTransport& transport, Api& api, std::shared_ptr<const Pass> pass)
      : transport_(transport), caller_(transport.caller()), seat_(api, std::move(pass), *this, /*holds_back=*/false) {}

  void Begin() {
    self_ = shared_from_this();
    seat_.Enter(self_);
    Pump();
  }

  void OnReadDone(bool ok) override {
    if (ok && caller_.passed_on && IsEvictionNotice(request_bytes_)) LeaveSession(/*stalled=*/true);
    bool take = false;
    bool leave = false;
    absl::Status parsed;
    if (ok) {
      request_ = NewWorkRequest();
      request_size_ = request_bytes_.Length();
      parsed = ParseRequest(&request_bytes_, request_.get());
    }
    if (!parsed.ok()) LeaveSession();
    {
      MutexLock lock(mu_);
      reading_ = false;
      if (!parsed.ok() && !end_) end_ = parsed;
      take = ok && !end_ && !broken_;
      taking_ = take;
      if (!ok) {
        half_closed_ = true;
        // After its goodbye a worker may close its side and wait for the broker's.
        if (!goodbye_ && !end_) {
          leave = true;
          end_ = session_ == Session::kNone ? BadField(FieldPath("hello"), "is required in the first request")
                                            : absl::CancelledError("the worker closed its stream without a goodbye");
        }
      }
    }
    if (leave) LeaveSession();
    if (take) TakeRequest();
    Pump();
  }

  void OnWriteDone(bool ok) override {
    response_.Clear();
    {
      MutexLock lock(mu_);
      writing_ = false;
      writing_bytes_ = 0;
      if (!ok) broken_ = true;
    }
    if (!ok) LeaveSession();
    Pump();
  }
  void OnCancel() override {
    {
      MutexLock lock(mu_);
      broken_ = true;
    }
    LeaveSession();
    Pump();
  }
  void OnDone() override {
    if (!ticket_.empty()) {
      context().tickets.Remove(ticket_);
      Report({.stream = ticket_, .closed = true});
    }
    seat_.Leave(this);
    self_.reset();  // may destroy this
  }
  void OnSessionMessage(SessionMessage message) override {
    if (!message.changes.empty()) AuditChanges(seat_.front(), caller_, seat_.pass(), message.changes, [] {});
    for (const StartedCooldown& cooldown : message.cooldowns)
      AuditCooldown(seat_.front(), caller_, seat_.pass(), cooldown);
    if (message.stall_timeout != 0) CancelIfStalled(ToDuration(message.stall_timeout));
    const int deliveries = static_cast<int>(message.deliveries.size());
    WorkStreamOutbox::Entry entry(std::move(message));
    {
      MutexLock lock(mu_);
      held_tasks_ += deliveries;
      received_bytes_ += entry.bytes;
      if (entry.message.report_release) report_until_ = received_bytes_;
      if (!end_ && !broken_) {
        if (entry.message.end) session_ = Session::kOver;
        outbox_.Add(std::move(entry));
      }
    }
    Pump();
  }
  void OnReply(Reply reply) override { OnCommandRefused(reply.status); }
  // The session is not broken: it is resumed when the broker is back, and must not run into its grace meanwhile.
  void Stop(const absl::Status& why) override {
    {
      MutexLock lock(mu_);
      session_ = Session::kOver;
      // After what is on disk: acknowledgements that waited for company, above all.
      if (!end_) end_ = why;
    }
    Pump();
  }
  // Its grace begins: it gets no more tasks, and keeps those that it has if it is let in again.
  void Revoke(const absl::Status& why) override {
    LeaveSession();
    Stop(why);
  }

 private:
  // How the core sees this stream.
  enum class Session {
    kNone,  // no hello yet
    kOpen,  // a hello was posted
    kOver,  // ended by the core, or told to it as broken, or left to be resumed after a restart
  };

  ApiContext& context() const { return seat_.context(); }

  void OnAllPosted() override {
    {
      MutexLock lock(mu_);
      posting_ = false;
    }
    Pump();
  }
  void OnCommandRefused(const absl::Status& status) override {
    {
      MutexLock lock(mu_);
      session_ = Session::kOver;
    }
    End(status);
  }

  // The request just read: posts what it says, or ends the stream.
  void TakeRequest() {
    bool first = false;
    {
      MutexLock lock(mu_);
      first = session_ == Session::kNone;
    }
    absl::Status status;
    if (first) {
      status = TakeHello();
    } else if (request_->has_hello()) {
      status = BadField(FieldPath("hello"), "is allowed only in the first request");
    }
    // An empty request is a sign of life, which the core wants to see. A hello is one already.
    if (status.ok() && (!first || HasInput(*request_))) status = TakeInput();
    if (!status.ok()) {
      LeaveSession();
      End(status);
    }
    request_ = nullptr;
    MutexLock lock(mu_);
    taking_ = false;
  }

  absl::Status TakeHello() {
    if (!request_->has_hello()) return BadField(FieldPath("hello"), "is required in the first request");
    if (!seat_.taken()) {
      const auto& queues = request_->hello().queues();
      RETURN_IF_ERROR(seat_.Take(queues.empty() ? 0 : seat_.router()->placement().Of(queues[0]), self_));
    }
    ASSIGN_OR_RETURN(Sized<OpenSessionCommand> sized, ToCommand(request_->hello(), context().limits));
    RETURN_IF_ERROR(CheckRequest(seat_.front().gate, caller_, seat_.pass(), *request_));
    // Both parts of the first request are checked before either counts.
    if (HasInput(*request_)) RETURN_IF_ERROR(ToInput(request_, request_size_, context().limits, 0).status());
    ticket_ = context().tickets.AddLasting(self_);
    sized.command.stream = ticket_;
    for (const std::string& queue : sized.command.queues) {
      if (!Allows(seat_.pass(), Right::kAdminister, queue) || !Allows(seat_.pass(), Right::kReadPayloads, queue)) {
        sized.command.queues_without_administer.push_back(queue);
      }
    }
    if (!sized.command.resume) sized.command.session_id = RandomHexId();
    {
      MutexLock lock(mu_);
      if (session_ != Session::kNone) return absl::OkStatus();  // cut or stopped meanwhile
      session_ = Session::kOpen;
      held_tasks_ = request_->hello().held_tasks_size();
      late_acknowledgements_ = request_->hello().late_acknowledgements();
    }
    Post(std::move(sized.command), sized.bytes);
    return absl::OkStatus();
  }

  absl::Status TakeInput() {
    const bool sign_of_life = !HasInput(*request_);
    ASSIGN_OR_RETURN(ConvertedWork work,
                     ToInput(request_, request_size_, context().limits, context().WallNow(), seat_.pass()));
    for (const absl::Status& denied : work.denied) seat_.front().gate.CountRefusal(caller_, "Work", denied);
    work.input.stream = ticket_;
    {
      MutexLock lock(mu_);
      if (session_ != Session::kOpen) return absl::OkStatus();
      goodbye_ |= work.input.goodbye;
      sign_of_life_ = sign_of_life;
      held_tasks_ = std::max(0, held_tasks_ - request_->outcomes_size());
      asked_for_next_ = request_->outcomes_size() > 0 && request_->credit() > 0;
      work.input.released_bytes = ReleasedBytesLocked();
      if (late_acknowledgements_ && work.input.frame_number != 0) {
        unacknowledged_.emplace_back(work.input.frame_number, work.bytes);
        unacknowledged_bytes_ += work.bytes;
      }
      if (work.input.draining) late_acknowledgements_ = false;
      outbox_.AddInvalid(std::move(work.refusals));
    }
    Post(std::move(work.input), work.bytes);
    return absl::OkStatus();
  }

  void Post(Command command, size_t bytes) {
    {
      MutexLock lock(mu_);
      posting_ = true;
    }
    seat_.poster().Post(std::move(command), bytes, shared_from_this());
  }
  void Report(DeliveriesReleased released) { seat_.poster().Post(released, kSmallCommandBytes, shared_from_this()); }
  uint64_t ReleasedBytesLocked() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_) {
    return received_bytes_ - outbox_.delivery_bytes() - writing_bytes_;
  }
  void CancelIfStalled(absl::Duration timeout) {
    bool cancel = false;
    {
      MutexLock lock(mu_);
      if (!writing_ || ElapsedNow() - write_start_ < timeout + (broken_ ? kCancelTimeout : absl::ZeroDuration()))
        return;
      cancel = cancelling_ = !std::exchange(broken_, true);
      write_start_ = ElapsedNow() - timeout;
    }
    if (!cancel) {
      // gRPC keeps a cancelled write for as long as the socket is full.
      if (caller_.passed_on) return;  // other calls of the cluster share its connection
      outbound::BudgetOf(seat_.front(), caller_).Disconnect(caller_.peer);
      return;
    }
    LogFor("rpc").warn(
        "disconnecting a worker that does not read its deliveries, because others need the memory from={} timeout={}",
        caller_.address, absl::FormatDuration(timeout));
    LeaveSession(/*stalled=*/true);
    transport_.Cancel();
    MutexLock lock(mu_);
    cancelling_ = false;
  }
  // Nothing more is read; what waits to be sent is dropped. The first end counts.
  void End(const absl::Status& status) {
    {
      MutexLock lock(mu_);
      if (!end_) end_ = status;
      outbox_.Clear();
    }
    Pump();
  }
  // Tells the core, once, that the stream ended without the core's doing.
  void LeaveSession(bool stalled = false) {
    {
      MutexLock lock(mu_);
      const bool open = session_ == Session::kOpen;
      session_ = Session::kOver;
      if (!open) return;
    }
    stalled |= outbound::BudgetOf(seat_.front(), caller_).HasClosed(caller_.peer);
    Post(SessionBroken{ticket_, stalled}, kSmallCommandBytes);
  }
  void NoteAcknowledged(uint64_t frame) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_) {
    while (!unacknowledged_.empty() && unacknowledged_.front().first <= frame) {
      unacknowledged_bytes_ -= unacknowledged_.front().second;
      unacknowledged_.pop_front();
    }
  }

  grpc::ByteBuffer ToResponse(WorkStreamOutbox::Frame& frame) const {
    const SessionMessage& message = frame.message;
    v1::WorkResponse rest;
    if (message.welcome) ToProto(*message.welcome, context().limits, context().version, rest.mutable_welcome());
    rest.set_acknowledged_frame(message.acknowledged_frame);
    for (const Refusal& refusal : message.refusals) ToProto(refusal, rest.add_refusals());
    for (const v1::Refusal& refusal : frame.invalid) *rest.add_refusals() = refusal;
    for (TaskId task : message.cancelled_tasks) rest.add_cancelled_task_ids(task.ToString());
    rest.set_drain(message.drain);
    // Concatenated messages parse as one.
    absl::InlinedVector<grpc::Slice, 2> slices;
    if (rest.ByteSizeLong() > 0) slices.emplace_back(rest.SerializeAsString());
    for (WorkStreamOutbox::Chunk& chunk : frame.chunks) {
      auto bytes = std::make_unique<std::string>(std::move(chunk.wire));
      std::string& text = *bytes;
      slices.emplace_back(
          text.data(), text.size(), [](void* owner) { delete static_cast<std::string*>(owner); }, bytes.release());
    }
    return {slices.data(), slices.size()};
  }

  bool MayWriteLocked() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_) {
    if (writing_ || broken_ || outbox_.empty()) return false;
    return !late_acknowledgements_ || !outbox_.may_wait() || sign_of_life_ ||
           unacknowledged_bytes_ >= kUnacknowledgedBytesMax || end_;
  }
  bool MayReadLocked() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_) {
    return !reading_ && !taking_ && !posting_ && !half_closed_ && !end_ && !broken_ && !outbox_.full();
  }

  // Starts whatever may be started.
  void Pump() {
    std::optional<WorkStreamOutbox::Frame> frame;
    std::optional<grpc::Status> finish;
    uint64_t report = 0;
    {
      MutexLock lock(mu_);
      if (finished_) return;
      if (broken_) outbox_.Clear();
      if (!writing_ && !cancelling_) {
        if (MayWriteLocked()) {
          frame = outbox_.Take();
          NoteAcknowledged(frame->message.acknowledged_frame);
          if (frame->message.end && !end_) end_ = frame->message.end;
        }
        if (frame && !frame->empty()) {
          writing_ = true;
          writing_bytes_ = frame->bytes;
          write_start_ = ElapsedNow();
        } else if (broken_) {
          finish = grpc::Status::CANCELLED;
        } else if (end_) {
          finish = ToGrpc(*end_);
        }
      }
      if (finish) finished_ = true;
      if (reported_bytes_ < report_until_ && reported_bytes_ < ReleasedBytesLocked()) {
        report = reported_bytes_ = ReleasedBytesLocked();
      }
      if (!finish && MayReadLocked()) {
        reading_ = true;
        const bool awaits_delivery = asked_for_next_ && held_tasks_ == 0;
        awaits_delivery ? transport_.ReadAfterWrite(&request_bytes_) : transport_.Read(&request_bytes_);
      }
    }
    if (report != 0) Report({.stream = ticket_, .bytes = report});
    if (frame && !frame->empty()) {
      response_ = ToResponse(*frame);
      transport_.Write(&response_);
    }
    if (finish) transport_.Close(*finish);
  }

  StreamTransport& transport_;
  const Caller caller_;
  StreamSeat seat_;
  std::shared_ptr<WorkStream> self_;  // from Begin until OnDone
  Ticket ticket_;                     // constant once the session is open

  // Of whoever reads: between OnReadDone and the next Read.
  grpc::ByteBuffer request_bytes_;
  size_t request_size_ = 0;
  std::shared_ptr<v1::WorkRequest> request_;
  // Of whoever set writing_.
  grpc::ByteBuffer response_;

  Mutex mu_;
  WorkStreamOutbox outbox_ ABSL_GUARDED_BY(mu_);
  Session session_ ABSL_GUARDED_BY(mu_) = Session::kNone;
  bool goodbye_ ABSL_GUARDED_BY(mu_) = false;  // was posted
  bool late_acknowledgements_ ABSL_GUARDED_BY(mu_) = false;
  // With late_acknowledgements_: the sizes of requests whose frames were not acknowledged, and their sum.
  std::deque<std::pair<uint64_t, size_t>> unacknowledged_ ABSL_GUARDED_BY(mu_);
  size_t unacknowledged_bytes_ ABSL_GUARDED_BY(mu_) = 0;
  bool sign_of_life_ ABSL_GUARDED_BY(mu_) = false;    // an empty request came: the worker has nothing else to do
  int held_tasks_ ABSL_GUARDED_BY(mu_) = 0;           // deliveries without an outcome
  bool asked_for_next_ ABSL_GUARDED_BY(mu_) = false;  // the last request had an outcome and credit
  bool reading_ ABSL_GUARDED_BY(mu_) = false;
  bool taking_ ABSL_GUARDED_BY(mu_) = false;   // request_ is being looked at
  bool posting_ ABSL_GUARDED_BY(mu_) = false;  // what it said waits for room in the mailbox
  bool writing_ ABSL_GUARDED_BY(mu_) = false;
  bool cancelling_ ABSL_GUARDED_BY(mu_) = false;  // the stream must not close, because that ends transport_
  absl::Duration write_start_ ABSL_GUARDED_BY(mu_);
  // Sums of Delivery::bytes(), for the send budget.
  size_t writing_bytes_ ABSL_GUARDED_BY(mu_) = 0;
  uint64_t received_bytes_ ABSL_GUARDED_BY(mu_) = 0;
  uint64_t reported_bytes_ ABSL_GUARDED_BY(mu_) = 0;
  uint64_t report_until_ ABSL_GUARDED_BY(mu_) = 0;
  bool half_closed_ ABSL_GUARDED_BY(mu_) = false;
  std::optional<absl::Status> end_ ABSL_GUARDED_BY(mu_);
  bool broken_ ABSL_GUARDED_BY(mu_) = false;
  bool finished_ ABSL_GUARDED_BY(mu_) = false;
};

}  // namespace

std::optional<uint8_t> PartitionOfWorkStream(grpc::ByteBuffer first, const Placement& placement) {
  v1::WorkRequest request;
  if (!ParseRequest(&first, &request).ok()) return std::nullopt;
  return request.hello().queues().empty() ? 0 : placement.Of(request.hello().queues(0));
}

StreamHandler* StartWorkStream(StreamTransport& transport, Api& api, std::shared_ptr<const Pass> pass) {
  const auto stream = std::make_shared<WorkStream>(transport, api, std::move(pass));
  stream->Begin();
  return stream.get();
}

}  // namespace penstock::broker
