#include <algorithm>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "broker/api/access/guard.h"
#include "broker/api/access/producer_audit.h"
#include "broker/api/command_poster.h"
#include "broker/api/fields.h"
#include "broker/api/outbound/memory.h"
#include "broker/api/quota/quota_calls.h"
#include "broker/api/tasks/convert.h"
#include "broker/rpc/message_bytes.h"
#include "broker/rpc/stream_seat.h"
#include "broker/rpc/streams.h"
#include "common/grpc/status_grpc.h"
#include "common/mutex.h"
#include "common/status_details.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

// Frames, and bytes in them, that may be under way on one stream besides CommandDoor::EnqueueWindow: enough for the
// commit that is written and the next, so little that others who enqueue need not wait behind a crowd, and that a
// client which does not read its answers holds little memory.
constexpr size_t kFramesMax = 256;
constexpr size_t kBytesMax = 2 << 20;
// A request that was larger gives its memory back, so that an idle stream costs little.
constexpr size_t kRequestBytesKept = 256 << 10;
// One read in so many is not deferred, to find out whether the client pipelines its requests.
constexpr uint64_t kPipeliningProbeInterval = 16;
constexpr size_t kResultBytesEstimate = 128;

// One EnqueueStream call: frames in, one answer for each out, in order. It reads while the mailbox has room and not too
// many answers are outstanding; a frame for which there is no room waits, as long as those of all streams together are
// not too much.
//
// Owns itself until OnDone; the ticket table shares it. Reactions and the commit thread come at the same time: what
// they change stands under mu_. Read is called with mu_ held (gRPC runs reactions on threads of its own, never
// inside these calls), so that none comes after Close; Write and Close, which take longer, are called without it by
// whoever set writing_ or finished_.
class EnqueueStream final : public StreamHandler,
                            public Waiter,
                            public OpenCall,
                            private CommandPoster::Owner,
                            public std::enable_shared_from_this<EnqueueStream> {
 public:
  EnqueueStream(StreamTransport& transport, Api& api, std::shared_ptr<const Pass> pass)
      : transport_(transport), seat_(api, std::move(pass), *this, /*holds_back=*/true) {}

  void Begin() {
    self_ = shared_from_this();
    seat_.Enter(self_);
    Pump();
  }
  void OnReadDone(bool ok) override {
    bool take = false;
    {
      MutexLock lock(mu_);
      reading_ = false;
      ++reads_;
      pipelines_ |= !frames_.empty() && !frames_.back().answered;
      if (!ok && !end_) end_ = absl::OkStatus();
      take = !end_ && !finished_;
      taking_ = take;
    }
    if (take) TakeFrame();
    Pump();
  }
  void OnWriteDone(bool ok) override {
    {
      MutexLock lock(mu_);
      writing_ = false;
      tasks_ -= frames_.front().task_count;
      bytes_ -= frames_.front().bytes;
      frames_.pop_front();
      if (!ok) broken_ = true;
    }
    Pump();
  }
  void OnCancel() override {
    {
      MutexLock lock(mu_);
      broken_ = true;
    }
    Pump();
  }
  void OnDone() override {
    seat_.Leave(this);
    self_.reset();  // may destroy this
  }
  void OnReply(Reply reply) override {
    if (auto* enqueued = std::get_if<EnqueueReply>(&reply.value); enqueued != nullptr && !enqueued->changes.empty()) {
      const tenancy::ProducerChanges changes = std::exchange(enqueued->changes, {});
      const auto held = std::make_shared<Reply>(std::move(reply));
      return AuditChanges(seat_.front(), caller_, seat_.pass(), changes,
                          [self = shared_from_this(), held] { self->OnReply(std::move(*held)); });
    }
    {
      MutexLock lock(mu_);
      auto frame = std::find_if(frames_.begin(), frames_.end(),
                                [&](const Frame& candidate) { return candidate.ticket == reply.ticket; });
      if (frame == frames_.end()) return;
      FillAnswer(reply.status, std::get_if<EnqueueReply>(&reply.value), &*frame);
      if (writing_) ChargeBacklog(&*frame);
    }
    Pump();
  }
  void Stop(const absl::Status& why) override {
    {
      MutexLock lock(mu_);
      if (!end_) end_ = why;
    }
    Pump();
  }

 private:
  struct Frame {
    Ticket ticket;
    uint64_t number = 0;
    size_t task_count = 0;
    size_t bytes = 0;
    bool answered = false;
    bool spans_quotas = false;
    v1::EnqueueStreamResponse response;
    std::shared_ptr<outbound::Reservation> reservation;
  };

  ApiContext& context() const { return seat_.context(); }

  void OnAllPosted() override {
    {
      MutexLock lock(mu_);
      taking_ = false;
    }
    Pump();
  }
  void OnCommandRefused(const absl::Status& status) override {
    // Only the frame that was read last can be with the poster.
    Ticket ticket;
    {
      MutexLock lock(mu_);
      ticket = frames_.back().ticket;
      FillAnswer(status, nullptr, &frames_.back());
    }
    context().tickets.Remove(ticket);
  }
  // A frame that was cut off comes again on the next stream, under its number.
  bool Wanted() override {
    MutexLock lock(mu_);
    return !broken_;
  }

  // The request just read: posts it, answers it or ends the stream.
  void TakeFrame() {
    if (const absl::Status parsed = ParseRequest(&request_bytes_, &request_); !parsed.ok()) return End(parsed);
    if (producer_id_.empty()) {
      absl::Status status;
      if (request_.producer_id().empty()) {
        status = absl::FailedPreconditionError("the first request of a stream must include a producer_id");
      } else {
        status = CheckSize(FieldPath("producer_id"), request_.producer_id(), kProducerIdBytes, kProducerIdBytes);
      }
      if (!status.ok()) return End(status);
      producer_id_ = request_.producer_id();
      if (request_.has_partition()) named_partition_ = request_.partition();
    }
    if (seat_.router() != nullptr) {
      if (const absl::Status placed = Place(); !placed.ok()) return End(placed);
    }
    auto sized = ToCommand(request_, producer_id_, context().limits, context().WallNow());
    const absl::Status allowed = CheckRequest(seat_.front().gate, transport_.caller(), seat_.pass(), request_);
    if (!allowed.ok()) sized = allowed;
    if (!sized.ok()) {
      MutexLock lock(mu_);
      Frame& frame = frames_.emplace_back();
      frame.number = request_.frame_number();
      FillAnswer(sized.status(), nullptr, &frame);
      taking_ = false;
      return;
    }
    const Ticket ticket = context().tickets.Add(shared_from_this());
    const int window = context().door.EnqueueWindow();
    const bool spans_quotas = quota::SpansQuotas(seat_.front().gate, request_.tasks());
    sized->command.ticket = ticket;
    sized->command.principal = seat_.principal();
    {
      MutexLock lock(mu_);
      Frame& frame = frames_.emplace_back();
      frame.ticket = ticket;
      frame.number = request_.frame_number();
      frame.task_count = sized->command.tasks.size();
      frame.bytes = sized->bytes;
      frame.spans_quotas = spans_quotas;
      tasks_ += frame.task_count;
      bytes_ += frame.bytes;
      window_ = static_cast<size_t>(window);
    }
    if (sized->bytes > kRequestBytesKept) request_ = v1::EnqueueStreamRequest();
    seat_.poster().Post(std::move(sized->command), sized->bytes, shared_from_this());
  }

  // Not OK: the stream ends, and the frame belongs on another one.
  absl::Status Place() {
    const Placement& placement = seat_.router()->placement();
    const auto& tasks = request_.tasks();
    const uint8_t first = tasks.empty() ? 0 : placement.Of(tasks[0].queue());
    const auto stranger = std::find_if(tasks.begin(), tasks.end(), [&](const v1::TaskSpec& task) {
      return placement.Of(task.queue()) != named_partition_.value_or(first);
    });
    if (named_partition_ && stranger != tasks.end()) {
      // The client will send frames elsewhere for it, so etcd has to have confirmed the placement.
      const ClusterDoor& cluster = *seat_.router()->api(0).cluster;
      if (cluster.leader().cluster == 0) return NotLeader("the broker has not loaded its cluster metadata yet", "");
      RETURN_IF_ERROR(seat_.router()->Misplaced());
      return OtherPartition(fmt::format("the stream is for partition {}, but a task belongs to partition {}",
                                        *named_partition_, placement.Of(stranger->queue())),
                            placement.text());
    }
    if (!seat_.taken()) return seat_.Take(first, self_);
    // A frame without tasks, or with those of two partitions, is refused by itself.
    if (tasks.empty() || stranger != tasks.end() || first == context().partition) return absl::OkStatus();
    return absl::UnavailableError(
        "this request is for a different partition than the previous ones; open one stream per partition");
  }

  // No further frames; the stream ends with `status` once all are answered.
  void End(const absl::Status& status) {
    {
      MutexLock lock(mu_);
      if (!end_) end_ = status;
      taking_ = false;
    }
    Pump();
  }
  static void FillAnswer(const absl::Status& status, const EnqueueReply* reply, Frame* frame) {
    frame->answered = true;
    frame->response.set_frame_number(frame->number);
    if (status.ok() && reply != nullptr) {
      ToProto(*reply, frame->response.mutable_results());
      return;
    }
    frame->response.set_error_code(static_cast<int>(status.code()));
    frame->response.set_error_message(std::string(status.message()));
    AddDetails(status, frame->response.mutable_error_details());
    // Without a delay, clients split the frame into its calls, so that those of other teams succeed.
    if (frame->spans_quotas && LimitOf(status).starts_with("quota.")) return;
    if (const auto delay = RetryAfterOf(status)) SetDuration(ToMicros(*delay), frame->response.mutable_retry_delay());
  }
  // Counts responses that wait behind a write, several at a time. See outbound::AdmitMessage for forwarded streams.
  void ChargeBacklog(Frame* frame) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_) {
    uncharged_bytes_ += frame->task_count * kResultBytesEstimate;
    if (uncharged_bytes_ <= outbound::kUncountedBytes || caller_.passed_on) return;
    frame->reservation =
        outbound::BudgetOf(seat_.front(), caller_).Charge({caller_.peer}, std::exchange(uncharged_bytes_, 0));
  }
  bool ClientAwaitsResponseLocked() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_) {
    return !pipelines_ && tasks_ == 1 && reads_ > kPipeliningProbeInterval && reads_ % kPipeliningProbeInterval != 0;
  }
  bool MayReadLocked() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_) {
    return !reading_ && !taking_ && !end_ && !broken_ && frames_.size() < kFramesMax && tasks_ < window_ &&
           bytes_ < kBytesMax;
  }

  // Starts whatever may be started.
  void Pump() {
    const v1::EnqueueStreamResponse* response = nullptr;
    std::optional<grpc::Status> finish;
    {
      MutexLock lock(mu_);
      if (finished_) return;
      if (!writing_) {
        if (broken_) {
          finish = grpc::Status::CANCELLED;
        } else if (!frames_.empty() && frames_.front().answered) {
          writing_ = true;
          response = &frames_.front().response;
        } else if (frames_.empty() && !taking_ && end_) {
          finish = ToGrpc(*end_);
        }
      }
      if (finish) finished_ = true;
      if (!finish && MayReadLocked()) {
        reading_ = true;
        ClientAwaitsResponseLocked() ? transport_.ReadAfterWrite(&request_bytes_) : transport_.Read(&request_bytes_);
      }
    }
    if (response != nullptr) {
      WriteResponse(*response, &response_);
      transport_.Write(&response_);
    }
    if (finish) transport_.Close(*finish);
  }

  StreamTransport& transport_;
  const Caller caller_ = transport_.caller();  // a reply can outlive the transport
  StreamSeat seat_;
  std::shared_ptr<EnqueueStream> self_;  // from Begin until OnDone

  // Of whoever reads: between OnReadDone and the next Read.
  grpc::ByteBuffer request_bytes_;
  v1::EnqueueStreamRequest request_;
  std::string producer_id_;
  std::optional<uint32_t> named_partition_;
  grpc::ByteBuffer response_;  // of whoever set writing_

  Mutex mu_;
  std::deque<Frame> frames_ ABSL_GUARDED_BY(mu_);  // not yet answered on the wire, in order
  size_t tasks_ ABSL_GUARDED_BY(mu_) = 0;          // of frames_
  size_t bytes_ ABSL_GUARDED_BY(mu_) = 0;          // of frames_
  size_t window_ ABSL_GUARDED_BY(mu_) = 1;         // for tasks_, as the door said last
  size_t uncharged_bytes_ ABSL_GUARDED_BY(mu_) = 0;
  uint64_t reads_ ABSL_GUARDED_BY(mu_) = 0;
  bool pipelines_ ABSL_GUARDED_BY(mu_) = false;  // a request has arrived before the previous one was answered
  bool reading_ ABSL_GUARDED_BY(mu_) = false;
  bool taking_ ABSL_GUARDED_BY(mu_) = false;   // a request was read and is not yet with the engine
  bool writing_ ABSL_GUARDED_BY(mu_) = false;  // the front of frames_
  std::optional<absl::Status> end_ ABSL_GUARDED_BY(mu_);
  bool broken_ ABSL_GUARDED_BY(mu_) = false;
  bool finished_ ABSL_GUARDED_BY(mu_) = false;
};

}  // namespace

std::optional<uint8_t> PartitionOfEnqueueStream(grpc::ByteBuffer first, const Placement& placement) {
  v1::EnqueueStreamRequest request;
  if (!ParseRequest(&first, &request).ok()) return std::nullopt;
  if (request.tasks().empty()) return 0;
  const uint8_t partition = placement.Of(request.tasks(0).queue());
  if (request.has_partition() && request.partition() != partition) return std::nullopt;
  return partition;
}

StreamHandler* StartEnqueueStream(StreamTransport& transport, Api& api, std::shared_ptr<const Pass> pass) {
  const auto stream = std::make_shared<EnqueueStream>(transport, api, std::move(pass));
  stream->Begin();
  return stream.get();
}

}  // namespace penstock::broker
