#include "broker/api/uids/uid_service.h"

#include <memory>
#include <optional>
#include <utility>
#include <variant>
#include <vector>

#include "broker/api/calls.h"
#include "broker/api/command_poster.h"
#include "common/mutex.h"
#include "penstock/internal/v1/uids.pb.h"

namespace penstock::broker::uids {
namespace {

size_t MailboxBytesOf(const google::protobuf::Message& request) { return kSmallCommandBytes + request.ByteSizeLong(); }

template <class UidCommand>
void AskForRecords(Api& api, UidCommand command, size_t bytes, records::UidRecords* response, Call& call) {
  const auto respond = [response, &call](const Reply& reply) {
    if (const auto* found = std::get_if<RecordsReply>(&reply.value)) *response = *found->records;
    call.End(reply.status);
  };
  Ask(api.context.door, api.context.tickets, std::move(command), bytes, respond, call.Patience());
}

void FindUids(Api& api, const records::FindUidsRequest& request, records::UidRecords* response, Call& call) {
  const FindCommand command = {Ticket(), std::make_shared<const records::UidQuery>(request.query())};
  AskForRecords(api, command, MailboxBytesOf(request), response, call);
}

void UpdateUids(Api& api, const records::UpdateUidsRequest& request, records::UidRecords* response, Call& call) {
  const UpdateCommand command = {Ticket(), std::make_shared<const records::UpdateUidsRequest>(request)};
  AskForRecords(api, command, MailboxBytesOf(request), response, call);
}

// One AwaitUids call. The ticket table owns it until it ends.
class UidWaiter final : public OpenCall,
                        public Waiter,
                        private CommandPoster::Owner,
                        public std::enable_shared_from_this<UidWaiter> {
 public:
  UidWaiter(ApiContext& context, Call& call) : context_(context), call_(call), poster_(context.door, *this) {}

  void Start(const records::UidQuery& query) {
    ticket_ = context_.tickets.Add(shared_from_this());
    call_.WakeAfter(ToDuration(context_.limits.wait_max), [weak = weak_from_this()] {
      if (const auto waiter = weak.lock()) waiter->End(absl::OkStatus());
    });
    context_.calls.Add(shared_from_this());
    const absl::Status posted = context_.door.Post(
        FindCommand{ticket_, std::make_shared<const records::UidQuery>(query), /*wait=*/true}, MailboxBytesOf(query));
    if (!posted.ok()) End(posted);
    std::optional<absl::Status> status;
    {
      MutexLock lock(mu_);
      started_ = true;
      status = status_;
    }
    if (status) Finish(*status);
  }

  void OnReply(Reply reply) override { End(reply.status); }
  void Stop(const absl::Status& why) override { End(why); }

 private:
  // The first status counts. The call lasts until the command is posted, so that the UnwatchCommand follows it.
  void End(const absl::Status& status) {
    {
      MutexLock lock(mu_);
      if (status_) return;
      status_ = status;
      if (!started_) return;
    }
    Finish(status);
  }

  void Finish(const absl::Status& status) {
    const std::shared_ptr<UidWaiter> self = shared_from_this();
    if (context_.tickets.Remove(ticket_)) poster_.Post(UnwatchCommand{ticket_}, kSmallCommandBytes, self);
    context_.calls.Remove(this);
    call_.End(status);
  }

  ApiContext& context_;
  Call& call_;
  CommandPoster poster_;
  Ticket ticket_;  // constant after Start

  Mutex mu_;
  bool started_ ABSL_GUARDED_BY(mu_) = false;
  std::optional<absl::Status> status_ ABSL_GUARDED_BY(mu_);
};

void AwaitUids(Api& api, const records::AwaitUidsRequest& request, records::UidRecords* /*response*/, Call& call) {
  std::make_shared<UidWaiter>(api.context, call)->Start(request.query());
}

}  // namespace

absl::Span<const Method> UidServiceMethods() {
  static const std::vector<Method> methods = {
      Unary(kAsks, Right::kRead, scope::Broker(), route::ByPartitionField(), FindUids),
      LongPoll(Unary(kAsks, Right::kRead, scope::Broker(), route::ByPartitionField(), AwaitUids)),
      Unaudited(Unary(kChanges, Right::kOperate, scope::Broker(), route::ByPartitionField(), UpdateUids)),
  };
  return methods;
}

}  // namespace penstock::broker::uids
