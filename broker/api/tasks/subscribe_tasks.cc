#include <algorithm>
#include <deque>
#include <utility>
#include <vector>

#include "broker/api/calls.h"
#include "broker/api/command_poster.h"
#include "broker/api/fields.h"
#include "broker/api/outbound/memory.h"
#include "broker/api/tasks/convert.h"
#include "common/status.h"

namespace penstock::broker {
namespace {

// In one message.
constexpr size_t kEventsPerMessage = 1'000;

size_t BufferedSize(const TaskEvent& event) { return sizeof(event) + event.type_name.size(); }

void ToProto(const TaskEvent& event, v1::TaskEvent* out) {
  out->set_task_id(event.task.ToString());
  out->set_state(ToProto(event.state));
  out->set_type(event.type_name);
  out->set_attempt(static_cast<int32_t>(event.attempt));
  SetTimestamp(event.time, out->mutable_time());
  out->set_dead_reason(static_cast<v1::DeadReason>(event.dead_reason));
}

// Tasks of a queue as they finish, many to a message. What comes while a message is being written waits here, up to a
// limit; what comes beyond it is counted and told as missed, so that a slow reader holds no memory and never holds the
// broker up.
class Subscription final : public OutStream::Source,
                           public Waiter,
                           private CommandPoster::Owner,
                           public std::enable_shared_from_this<Subscription> {
 public:
  Subscription(Api& api, const v1::SubscribeTasksRequest& request, std::shared_ptr<OutStream> stream)
      : stream_(std::move(stream)),
        context_(api.context),
        memory_(outbound::MemoryOf(api)),
        poster_(api.context.door, *this),
        states_(request.states().begin(), request.states().end()) {}

  void Subscribe(SubscribeCommand command) {
    ticket_ = context_.tickets.AddLasting(shared_from_this());
    command.ticket = ticket_;
    {
      MutexLock lock(mu_);
      known_ = true;
    }
    const absl::Status status = context_.door.Post(std::move(command), kSmallCommandBytes);
    if (!status.ok()) Refused(status);
  }

  void OnReply(Reply reply) override {
    if (!reply.status.ok()) return Refused(reply.status);
    {
      MutexLock lock(mu_);
      greet_ = true;
    }
    SayNext();
  }
  void OnTaskEvent(TaskEvent event) override {
    const auto state = static_cast<int>(event.state);
    if (!states_.empty() && std::find(states_.begin(), states_.end(), state) == states_.end()) return;
    {
      MutexLock lock(mu_);
      if (!known_) return;
      if (events_.size() >= context_.limits.subscription_events || !HasRoom()) {
        ++missed_;
        return;
      }
      bytes_ += BufferedSize(event);
      memory_.event_bytes += BufferedSize(event);
      events_.push_back(std::move(event));
    }
    SayNext();
  }
  // The queue was deleted.
  void OnWatchEvent(WatchEvent event) override { Refused(event.status); }

 private:
  // A subscription leaves at least as much free as it holds, so stalled ones cannot take everything.
  bool HasRoom() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_) {
    return bytes_ < outbound::kUncountedBytes || memory_.event_bytes + bytes_ < memory_.event_bytes_limit;
  }

  // The core has no such subscription, or none any more.
  void Refused(const absl::Status& status) {
    {
      MutexLock lock(mu_);
      known_ = false;
    }
    stream_->End(status);
  }

  // Says what waits if nothing is being said.
  void SayNext() {
    auto response = std::make_unique<v1::SubscribeTasksResponse>();
    {
      MutexLock lock(mu_);
      if (saying_ || (events_.empty() && missed_ == 0 && !greet_)) return;
      saying_ = true;
      greet_ = false;
      for (size_t i = 0; i < kEventsPerMessage && !events_.empty(); ++i) {
        ToProto(events_.front(), response->add_events());
        saying_bytes_ += BufferedSize(events_.front());
        events_.pop_front();
      }
      // Events that were dropped came after those that still wait: they are told of when these have been.
      if (events_.empty()) response->set_missed(std::exchange(missed_, 0));
    }
    stream_->Say(std::move(response));
  }
  void OnWritten() override {
    {
      MutexLock lock(mu_);
      saying_ = false;
      bytes_ -= saying_bytes_;
      memory_.event_bytes -= std::exchange(saying_bytes_, 0);
    }
    SayNext();
  }

  void OnEnd() override {
    bool unwatch = false;
    {
      MutexLock lock(mu_);
      events_.clear();
      saying_bytes_ = 0;
      memory_.event_bytes -= std::exchange(bytes_, 0);
      unwatch = std::exchange(known_, false);
    }
    context_.tickets.Remove(ticket_);
    if (unwatch) poster_.Post(UnwatchCommand{ticket_}, kSmallCommandBytes, shared_from_this());
  }

  const std::shared_ptr<OutStream> stream_;
  ApiContext& context_;
  outbound::Memory& memory_;
  CommandPoster poster_;
  const std::vector<int> states_;  // none: all
  Ticket ticket_;                  // constant after Subscribe

  Mutex mu_;
  std::deque<TaskEvent> events_ ABSL_GUARDED_BY(mu_);
  size_t bytes_ ABSL_GUARDED_BY(mu_) = 0;  // of events_ and the message being written
  size_t saying_bytes_ ABSL_GUARDED_BY(mu_) = 0;
  uint64_t missed_ ABSL_GUARDED_BY(mu_) = 0;
  bool known_ ABSL_GUARDED_BY(mu_) = false;   // to the core, or will be
  bool greet_ ABSL_GUARDED_BY(mu_) = false;   // the empty first message is to be sent
  bool saying_ ABSL_GUARDED_BY(mu_) = false;  // until it is written
};

}  // namespace

absl::Status SubscribeTasks(Api& api, const v1::SubscribeTasksRequest& request,
                            const std::shared_ptr<OutStream>& stream) {
  ASSIGN_OR_RETURN(SubscribeCommand command, ToCommand(request, api.context.limits));
  const auto subscription = std::make_shared<Subscription>(api, request, stream);
  subscription->Subscribe(std::move(command));
  stream->Attach(subscription);
  return absl::OkStatus();
}

}  // namespace penstock::broker
