#include "broker/api/warnings/revoked_permissions.h"

#include <algorithm>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "broker/api/access/claims.h"
#include "broker/api/workflows/permissions.h"
#include "common/logging.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

std::vector<AccessRule> ReadRules(const records::AccessRecord& record) {
  std::vector<AccessRule> rules;
  for (const records::AccessRecord::Rule& stored : record.rules()) {
    AccessRule& rule = rules.emplace_back();
    rule.who.assign(stored.who().begin(), stored.who().end());
    rule.queues.assign(stored.queues().begin(), stored.queues().end());
    for (const std::string& name : stored.rights()) {
      if (const auto right = ParseRight(name)) rule.rights.Add(*right);
    }
  }
  return rules;
}

Grant GrantUnder(const std::vector<AccessRule>& rules, const std::string& principal) {
  auto own = std::make_shared<std::vector<AccessRule>>();
  for (const AccessRule& rule : rules) {
    if (rule.IsFor(principal)) own->push_back(rule);
  }
  return {.name = principal, .rules = std::move(own)};
}

struct ChangedGrant {
  Grant before;
  Grant after;
};

// Pages through the queues, then through the schedules.
class RouteCheck : public std::enable_shared_from_this<RouteCheck> {
 public:
  RouteCheck(ApiContext& context, std::vector<ChangedGrant> grants) : context_(context), grants_(std::move(grants)) {}

  void CheckQueues(const std::string& after) {
    Post(StatusCommand{.ticket = {}, .after = after, .limit = kStatusPart, .with_workers = false},
         [this](const Reply& reply) {
           const auto& page = std::get<StatusReply>(reply.value);
           for (const QueueView& queue : page.queues) CheckQueue(queue);
           page.more_queues ? CheckQueues(page.queues.back().name) : CheckSchedules("");
         });
  }

 private:
  using Permissions = std::set<std::pair<Right, std::string>>;

  void CheckQueue(const QueueView& queue) {
    if (const std::string& target = queue.settings.dead_letter_queue; !target.empty()) {
      CheckRoute(queue.name, "setting dead_letter_queue",
                 {{Right::kReadPayloads, queue.name}, {Right::kSubmit, target}});
    }
    if (const EventSettings& events = queue.settings.events; events.enabled()) {
      CheckRoute(
          queue.name, "setting events",
          {{events.include_result ? Right::kReadPayloads : Right::kRead, queue.name}, {Right::kSubmit, events.queue}});
    }
  }

  void CheckSchedules(const std::string& after) {
    Post(ListSchedulesCommand{{}, after}, [this](const Reply& reply) {
      const auto& page = std::get<SchedulesReply>(reply.value);
      for (const ScheduleView& schedule : page.schedules) {
        const ScheduledTask& task = schedule.definition->task;
        v1::TaskSpec spec;
        if (task.labels != flows::kGraphLabel || !spec.ParseFromString(task.spec)) continue;
        Claim claim;
        workflows::ClaimGraph(spec, &claim);
        CheckRoute(task.queue, "schedule " + schedule.name, claim.extra);
      }
      if (page.more) CheckSchedules(page.schedules.back().name);
    });
  }

  void CheckRoute(const std::string& queue, const std::string& route, const Permissions& needed) {
    for (const ChangedGrant& grant : grants_) {
      const auto had = [&](const auto& one) { return grant.before.Allows(one.first, one.second); };
      const auto has = [&](const auto& one) { return grant.after.Allows(one.first, one.second); };
      const auto reaches = [&](const auto& one) { return HasAnyRight(grant.after, one.second); };
      const auto lost = std::find_if_not(needed.begin(), needed.end(), has);
      if (lost == needed.end() || !std::all_of(needed.begin(), needed.end(), had)) continue;
      // A principal that has left all queues of the route gains nothing from it.
      if (!HasAnyRight(grant.after, queue) && std::none_of(needed.begin(), needed.end(), reaches)) continue;
      const std::string message = fmt::format(
          "the {} still passes data between queues, although a principal that uses them lost the {} permission for "
          "queue "
          "{}; remove it if the revocation was meant to stop that",
          route, NameOf(lost->first), lost->second);
      return Post(RaiseWarningCommand{{}, queue, {"revoked-permission", route, message}},
                  [queue, message](const Reply& reply) {
                    // A schedule's queue may not exist before its first tick.
                    if (!reply.status.ok())
                      LogFor("access").warn("queue {}: {} [warning revoked-permission]", queue, message);
                  });
    }
  }

  // Calls `done` if the command succeeds or its queue is not found.
  template <class CommandType, class Done>
  void Post(CommandType command, Done done) {
    Ask(context_.door, context_.tickets, std::move(command), kSmallCommandBytes,
        [self = shared_from_this(), done = std::move(done)](const Reply& reply) {
          if (reply.status.ok() || absl::IsNotFound(reply.status)) return done(reply);
          LogFor("access").warn("cannot check the effects of revoked permissions: {}", ToStd(reply.status.message()));
        });
  }

  ApiContext& context_;
  const std::vector<ChangedGrant> grants_;
};

}  // namespace

void CheckRevokedPermissions(ApiContext& context, const records::AccessRecord& before,
                             const records::AccessRecord& after) {
  if (!after.enabled()) return;
  const std::vector<AccessRule> old_rules = ReadRules(before);
  const std::vector<AccessRule> new_rules = ReadRules(after);
  std::set<std::string> principals;
  for (const AccessRule& rule : old_rules) principals.insert(rule.who.begin(), rule.who.end());
  std::vector<ChangedGrant> changed;
  for (const std::string& principal : principals) {
    ChangedGrant grant{GrantUnder(old_rules, principal), GrantUnder(new_rules, principal)};
    if (!grant.before.AllowsTheSame(grant.after)) changed.push_back(std::move(grant));
  }
  if (!changed.empty()) std::make_shared<RouteCheck>(context, std::move(changed))->CheckQueues("");
}

}  // namespace penstock::broker
