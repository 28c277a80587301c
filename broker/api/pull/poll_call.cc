#include "broker/api/pull/poll_call.h"

#include <algorithm>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "broker/api/calls.h"
#include "broker/api/command_poster.h"
#include "broker/api/outbound/memory.h"
#include "common/mutex.h"
#include "fmt/format.h"

namespace penstock::broker::pull {
namespace {

// The core ends the wait. The call gives up by itself only if no reply has come this much later, which also covers a
// wait that PollCommand::apply_defaults sets.
constexpr Span kReplyTimeout = kMinute;

// Posts an AbandonCommand, waiting for room in the mailbox if necessary.
class AbandonPoster final : public CommandPoster::Owner {
 public:
  AbandonPoster(ApiContext& context, Ticket poll)
      : tickets_(context.tickets), poll_(poll), poster_(context.door, *this) {}

  static void Post(ApiContext& context, AbandonCommand command, std::function<void()> on_posted = nullptr) {
    const auto self = std::make_shared<AbandonPoster>(context, command.poll);
    self->on_posted_ = std::move(on_posted);
    self->poster_.Post(std::move(command), kSmallCommandBytes, self);
  }
  void OnAllPosted() override {
    if (on_posted_ != nullptr) std::exchange(on_posted_, nullptr)();
  }
  // The engine has stopped. Its polls are gone, and their leases expire by their deadlines.
  void OnCommandRefused(const absl::Status&) override { tickets_.Remove(poll_); }

 private:
  TicketTable& tickets_;
  const Ticket poll_;
  CommandPoster poster_;
  std::function<void()> on_posted_;
};

size_t MailboxBytes(const PollCommand& command) {
  const PollerIdentity& poller = command.poller;
  size_t bytes = kSmallCommandBytes;
  for (const std::string& queue : poller.queues) bytes += sizeof(std::string) + queue.size();
  for (const std::string& type : poller.types) bytes += sizeof(std::string) + type.size();
  for (const std::string& queue : command.queue_order) bytes += sizeof(std::string) + queue.size();
  return bytes;
}

// Owned by its ticket until the core replies, which may be after the call has ended.
class PollWaiter final : public Waiter, public OpenCall, public std::enable_shared_from_this<PollWaiter> {
 public:
  PollWaiter(Api& api, Call& call, PollDone done)
      : api_(api), context_(api.context), call_(call), done_(std::move(done)) {}

  void Start(PollCommand command) {
    if (const ResponseSlot* slot = call_.response_slot(); slot != nullptr && slot->reservation != nullptr) {
      command.max_bytes = std::min(command.max_bytes, slot->reservation->bytes());
      // While this poll waited for room, the client's retry may have received the same leases.
      may_abandon_ = command.request == 0;
    }
    command.ticket = ticket_ = context_.tickets.Add(shared_from_this());
    call_.WakeAfter(ToDuration(command.wait + kReplyTimeout), [weak = weak_from_this()] {
      if (const auto self = weak.lock()) self->Interrupt(absl::UnavailableError("the poll timed out; retry it"));
    });
    context_.calls.Add(shared_from_this(), call_.pass());
    const size_t bytes = MailboxBytes(command);
    const absl::Status status = context_.door.Post(std::move(command), bytes, call_.Patience());
    if (!status.ok() && context_.tickets.Remove(ticket_)) OnReply({ticket_, status, {}});
    std::optional<absl::Status> interruption;
    {
      MutexLock lock(mu_);
      posted_ = true;
      interruption = interruption_;
    }
    if (interruption) Interrupt(*interruption);
  }

  void OnReply(Reply reply) override {
    auto* leased = std::get_if<PollReply>(&reply.value);
    const bool ends_call = Claim();
    if (ends_call && !reply.status.ok()) return done_(reply.status);
    if (ends_call && !call_.IsGone()) {
      if (ReserveResponse(*leased)) return done_(std::move(*leased));
      return Abandon(*leased, [done = done_] { done(PollReply()); });
    }
    if (leased != nullptr && !leased->tasks.empty() && may_abandon_) Abandon(*leased, nullptr);
    if (ends_call) done_(CallerIsGone());
  }

  void Stop(const absl::Status& why) override { Interrupt(why); }

 private:
  // False: there is no room, and the call will run again when there is.
  bool ReserveResponse(const PollReply& reply) {
    size_t bytes = 0;
    for (const LeasedTask& task : reply.tasks) bytes += task.delivery.bytes();
    ResponseSlot* const slot = call_.response_slot();
    if (bytes <= outbound::kUncountedBytes || slot == nullptr || slot->reservation != nullptr) return true;
    const Caller caller = call_.caller();
    slot->reservation = outbound::BudgetOf(api_, caller).TryReserve(outbound::RecipientOf(caller), bytes);
    if (slot->reservation == nullptr) slot->needed_bytes = bytes;
    return slot->reservation != nullptr;
  }

  void Abandon(const PollReply& reply, std::function<void()> on_posted) {
    AbandonCommand abandon{ticket_, {}};
    for (const LeasedTask& task : reply.tasks) abandon.tasks.push_back(task.delivery.task);
    AbandonPoster::Post(context_, std::move(abandon), std::move(on_posted));
  }

  void Interrupt(const absl::Status& reason) {
    {
      // The withdrawal must follow the poll in the mailbox.
      MutexLock lock(mu_);
      interruption_ = reason;
      if (!posted_) return;
    }
    if (!Claim()) return;
    AbandonPoster::Post(context_, {ticket_, {}});
    done_(call_.IsGone() ? CallerIsGone() : reason);
  }

  // True for the first caller, which must end the call.
  bool Claim() {
    {
      MutexLock lock(mu_);
      if (std::exchange(claimed_, true)) return false;
    }
    context_.calls.Remove(this);
    return true;
  }

  Api& api_;
  ApiContext& context_;
  Call& call_;  // valid until done_ is called
  const PollDone done_;
  Ticket ticket_;            // constant after Start
  bool may_abandon_ = true;  // constant after Start

  Mutex mu_;
  bool posted_ ABSL_GUARDED_BY(mu_) = false;
  bool claimed_ ABSL_GUARDED_BY(mu_) = false;
  std::optional<absl::Status> interruption_ ABSL_GUARDED_BY(mu_);
};

}  // namespace

void Poll(Api& api, Call& call, PollCommand command, PollDone done) {
  std::make_shared<PollWaiter>(api, call, std::move(done))->Start(std::move(command));
}

uint64_t HashPollRequest(const Call& call, std::string_view request_id) {
  if (request_id.empty()) return 0;
  const auto principal = PrincipalOf(call.pass());
  return std::max<uint64_t>(HashId(fmt::format("l{}\n{}", principal != nullptr ? *principal : "", request_id)).low, 1);
}

}  // namespace penstock::broker::pull
