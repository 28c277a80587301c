#include "broker/api/access/team_names.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include "broker/api/access/claims.h"
#include "broker/api/access/guard.h"
#include "broker/api/own_call.h"
#include "broker/api/router.h"
#include "common/protobuf_compat.h"
#include "fmt/format.h"
#include "fmt/ranges.h"
#include "penstock/v1/schedule_service.pb.h"
#include "penstock/v1/throttle_service.pb.h"

namespace penstock::broker {

// One call whose name is being resolved. Its steps run one after another, on any thread; the last is Proceed or Fail.
class NameResolution {
 public:
  NameResolution(const Method& method, Api& api, const google::protobuf::Message& request,
                 google::protobuf::Message* response, Call& call, Grant grant)
      : method_(method),
        api_(api),
        request_(request.New()),
        response_(response),
        call_(call),
        grant_(std::move(grant)) {
    request_->CopyFrom(request);
  }

  google::protobuf::Message& request() { return *request_; }

  template <class Queues>
  bool Allows(Right right, const Queues& queues) const {
    return std::all_of(queues.begin(), queues.end(), [&](const auto& queue) { return grant_.Allows(right, queue); });
  }

  // Runs a read-only request with the broker's own permissions, in whichever partitions serve it.
  template <class Response, class Request, class Done>
  void Look(const Request& lookup, Done done) {
    const auto messages = std::make_shared<std::pair<Request, Response>>(lookup, Response());
    const Caller caller = call_.caller();
    Run(MethodFor(lookup), api_, messages->first, &messages->second,
        *new OwnCall({.address = caller.address, .via = caller.via, .vouched = true}, call_.Patience(),
                     [messages, done](const absl::Status& status) { done(status, messages->second); }));
  }

  void Proceed() {
    Call& own = *new OwnCall(call_.caller(), call_.Patience(),
                             [keepalive = request_, &call = call_](const absl::Status& status) { call.End(status); });
    if (api_.router != nullptr) return api_.router->Run(method_, *request_, response_, own);
    RunHere(method_, api_, *request_, response_, own);
  }
  void Fail(const absl::Status& status) { call_.End(status); }

 private:
  const Method& method_;
  Api& api_;
  const std::shared_ptr<google::protobuf::Message> request_;
  google::protobuf::Message* const response_;
  Call& call_;
  const Grant grant_;
};

namespace {

// --- schedules and throttles ---

struct ScheduleNames {
  using Create = v1::CreateScheduleRequest;
  using Get = v1::GetScheduleRequest;
  using Found = v1::GetScheduleResponse;
  using List = v1::ListSchedulesRequest;
  using Page = v1::ListSchedulesResponse;
  static v1::Schedule& Item(auto& message) { return *message.mutable_schedule(); }
  static const auto& Items(const Page& page) { return page.schedules(); }
  static QueueNames Queues(const v1::Schedule& schedule) { return {schedule.task().queue()}; }
};

struct ThrottleNames {
  using Create = v1::CreateThrottleRequest;
  using Get = v1::GetThrottleRequest;
  using Found = v1::GetThrottleResponse;
  using List = v1::ListThrottlesRequest;
  using Page = v1::ListThrottlesResponse;
  static v1::Throttle& Item(auto& message) { return *message.mutable_throttle(); }
  static const auto& Items(const Page& page) { return page.throttles(); }
  static QueueNames Queues(const v1::Throttle& throttle) {
    if (throttle.queues().empty()) return {std::string(kAllQueues)};
    return {throttle.queues().begin(), throttle.queues().end()};
  }
};

// Among NAME and all NAME@QUEUE, chooses the one for which the caller has the highest permission. NAME wins a tie.
template <class Kind>
class NameSearch : public std::enable_shared_from_this<NameSearch<Kind>> {
 public:
  static void Resolve(const std::shared_ptr<NameResolution>& call) { std::make_shared<NameSearch>(call)->LookUp(); }

  explicit NameSearch(std::shared_ptr<NameResolution> call)
      : call_(std::move(call)),
        create_(MessageAs<typename Kind::Create>(&call_->request())),
        named_(create_ != nullptr ? &Kind::Item(*create_) : &call_->request()),
        field_(named_->GetDescriptor()->FindFieldByName("name")),
        name_(named_->GetReflection()->GetString(*named_, field_)) {}

 private:
  enum Rank { kForeign, kReadable, kOperable, kOwn };
  static constexpr int kPageSize = 16;

  void LookUp() {
    if (name_.find('@') != std::string::npos) return call_->Proceed();
    typename Kind::Get get;
    get.set_name(name_);
    call_->Look<typename Kind::Found>(
        get, [this, self = this->shared_from_this()](const absl::Status& status, typename Kind::Found& found) {
          // The method itself reports an invalid name, or one that two partitions hold.
          if (absl::IsInvalidArgument(status) || absl::IsFailedPrecondition(status)) return call_->Proceed();
          if (!status.ok() && !absl::IsNotFound(status)) return call_->Fail(status);
          taken_ = status.ok();
          if (taken_) Consider(name_, Kind::Queues(Kind::Item(found)));
          // An operator who picks NAME from a list must not act on NAME@QUEUE instead.
          const bool exact = rank_ == kOwn || (rank_ == kOperable && create_ == nullptr);
          exact ? call_->Proceed() : ListAfter(name_ + '@');
        });
  }

  void ListAfter(const std::string& after) {
    typename Kind::List list;
    list.set_page_size(kPageSize);
    list.set_page_token(after);
    call_->Look<typename Kind::Page>(
        list, [this, self = this->shared_from_this()](const absl::Status& status, const typename Kind::Page& page) {
          // If a partition is down, the caller keeps access to what it was found to have elsewhere.
          if (!status.ok() && rank_ != kForeign) return call_->Proceed();
          if (!status.ok()) return call_->Fail(status);
          for (const auto& item : Kind::Items(page)) {
            if (item.name().starts_with(name_ + '@')) Consider(item.name(), Kind::Queues(item));
          }
          page.next_page_token().starts_with(name_ + '@') ? ListAfter(page.next_page_token()) : Choose();
        });
  }

  void Consider(const std::string& name, const QueueNames& queues) {
    Rank rank = kForeign;
    if (call_->Allows(Right::kRead, queues)) rank = kReadable;
    if (call_->Allows(Right::kOperate, queues)) rank = kOperable;
    if (call_->Allows(Right::kAdminister, queues)) rank = kOwn;
    if (rank == kForeign || rank < rank_) return;
    if (std::exchange(rank_, rank) != rank) best_.clear();
    best_.push_back(name);
  }

  void Choose() {
    std::string chosen = best_.empty() ? name_ : best_.front();
    if (create_ != nullptr && rank_ == kOwn) {
      return call_->Fail(absl::AlreadyExistsError(fmt::format("{} already exists as {}", name_, chosen)));
    }
    if (create_ != nullptr) {
      chosen = taken_ ? name_ + '@' + Kind::Queues(Kind::Item(*create_)).front() : name_;
    } else if (best_.size() > 1 && chosen != name_) {
      return call_->Fail(absl::FailedPreconditionError(
          fmt::format("the name {} is ambiguous; use one of {}", name_, fmt::join(best_, ", "))));
    }
    named_->GetReflection()->SetString(named_, field_, chosen);
    call_->Proceed();
  }

  const std::shared_ptr<NameResolution> call_;
  typename Kind::Create* const create_;  // null: the request names an existing resource
  google::protobuf::Message* const named_;
  const google::protobuf::FieldDescriptor* const field_;
  const std::string name_;
  bool taken_ = false;
  Rank rank_ = kForeign;
  std::vector<std::string> best_;  // the names with that rank
};

template <class Kind>
std::vector<Method> WithNames(std::vector<Method> methods) {
  for (Method& method : methods) {
    if (method.route.lookup != nullptr) method.resolve_name = NameSearch<Kind>::Resolve;
  }
  return methods;
}

// --- workers ---

void ChooseWorker(NameResolution& call, const std::vector<v1::Worker>& workers) {
  auto& request = static_cast<v1::DrainWorkerRequest&>(call.request());
  std::vector<std::string> own;
  bool has_foreign = false;
  for (const v1::Worker& worker : workers) {
    if (worker.worker_id() == request.worker()) return call.Proceed();
    if (worker.name() != request.worker()) continue;
    if (call.Allows(Right::kOperate, worker.queues())) {
      own.push_back(worker.worker_id());
    } else {
      has_foreign = true;
    }
  }
  if (!has_foreign || own.empty()) return call.Proceed();
  if (own.size() > 1) {
    return call.Fail(absl::FailedPreconditionError(fmt::format("{} workers are named {}; use one of the IDs {}",
                                                               own.size(), request.worker(), fmt::join(own, ", "))));
  }
  request.set_worker(own.front());
  call.Proceed();
}

void CollectWorkers(const std::shared_ptr<NameResolution>& call, const std::string& page_token,
                    const std::shared_ptr<std::vector<v1::Worker>>& workers) {
  v1::ListWorkersRequest list;
  list.set_page_token(page_token);
  call->Look<v1::ListWorkersResponse>(list,
                                      [call, workers](const absl::Status& status, const v1::ListWorkersResponse& page) {
                                        // DrainWorker itself reports a partition that is down.
                                        if (!status.ok()) return call->Proceed();
                                        workers->insert(workers->end(), page.workers().begin(), page.workers().end());
                                        if (page.next_page_token().empty()) return ChooseWorker(*call, *workers);
                                        CollectWorkers(call, page.next_page_token(), workers);
                                      });
}

}  // namespace

std::vector<Method> WithScheduleNames(std::vector<Method> methods) {
  return WithNames<ScheduleNames>(std::move(methods));
}

std::vector<Method> WithThrottleNames(std::vector<Method> methods) {
  return WithNames<ThrottleNames>(std::move(methods));
}

Method WithWorkerName(Method method) {
  method.resolve_name = [](const std::shared_ptr<NameResolution>& call) {
    CollectWorkers(call, "", std::make_shared<std::vector<v1::Worker>>());
  };
  return method;
}

bool RunWithTeamName(const Method& method, Api& api, const google::protobuf::Message& request,
                     google::protobuf::Message* response, Call& call) {
  if (!api.gate.controlled()) return false;
  const Caller caller = call.caller();
  // The broker that forwarded a call has resolved its name.
  if (caller.vouched || caller.passed_on) return false;
  const auto pass = api.gate.Admit(caller.credentials, WallNow());
  if (!pass.ok()) return false;
  const Grant& grant = (*pass)->grant;
  if (grant.Allows(Right::kAdminister, kAllQueues) || !CheckClaim(grant, ClaimOf(method, request), nullptr).ok())
    return false;
  method.resolve_name(std::make_shared<NameResolution>(method, api, request, response, call, grant));
  return true;
}

}  // namespace penstock::broker
