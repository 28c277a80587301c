// The decisions about partitions; partitions_test.py has the whole.

#include <algorithm>
#include <memory>
#include <random>
#include <set>
#include <string>
#include <vector>

#include "broker/api/merge.h"
#include "broker/api/tasks/convert.h"
#include "broker/api/workers/convert_worker.h"
#include "broker/routing/balance.h"
#include "broker/routing/cooling_outbox.h"
#include "broker/routing/destination.h"
#include "common/placement.h"
#include "fmt/format.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "penstock/v1/admin_service.pb.h"

namespace penstock::broker {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

ApiLimits ThreePartitions() {
  ApiLimits limits;
  limits.placement = *Placement::Make({"mail.urgent", "sms  mail.*\r"});
  return limits;
}

template <class Response>
PartAnswer Answered(const Response& response) {
  return {absl::OkStatus(), std::make_shared<Response>(response)};
}

absl::Status Merge(const google::protobuf::Message& request, const PartAnswers& answers, const ApiLimits& limits,
                   google::protobuf::Message* response) {
  return MethodFor(request).route.merge(request, answers, limits, response);
}

TEST(PlacementTest, QueueIsInTheFirstPartitionThatHasAPatternForIt) {
  const Placement placement = ThreePartitions().placement;
  EXPECT_EQ(placement.Of("mail.urgent"), 1);
  EXPECT_EQ(placement.Of("mail.urgent2"), 2);
  EXPECT_EQ(placement.Of("sms"), 2);
  EXPECT_EQ(placement.Of("mail"), 0);
  EXPECT_EQ(placement.text(), "mail.urgent,mail.* sms");
  EXPECT_EQ(*Placement::Parse(placement.text()), placement);
  EXPECT_EQ(*Placement::Parse(""), Placement());
}

TEST(PlacementTest, MistakesAreNamed) {
  const auto problem = [](const std::vector<std::string>& entries) {
    return std::string(Placement::Make(entries).status().message());
  };
  EXPECT_THAT(problem({"mail.*", "mail.urgent"}), HasSubstr("narrower pattern first"));
  EXPECT_THAT(problem({"mail, sms"}), HasSubstr("spaces"));
  EXPECT_THAT(problem({" "}), HasSubstr("without a queue"));
  EXPECT_THAT(problem({"mail?"}), HasSubstr("use * as a wildcard"));
  EXPECT_THAT(problem(std::vector<std::string>(16, "x")), HasSubstr("the maximum is 15"));
}

TEST(PlacementTest, TasksThatAreStoredTogetherHaveToBeInOnePartition) {
  v1::EnqueueManyRequest request;
  for (const char* queue : {"a", "b", "sms"}) {
    v1::TaskSpec& task = *request.add_tasks();
    task.set_queue(queue);
    task.set_type("t");
  }
  EXPECT_THAT(std::string(ToCommand(request, ThreePartitions(), 0).status().message()),
              HasSubstr("tasks[2].queue: sms is in partition 2"));
  EXPECT_TRUE(ToCommand(request, ApiLimits(), 0).ok());
}

TEST(PlacementTest, CompletionWithAFollowUpOfAnotherPartitionIsRefused) {
  const auto request = std::make_shared<v1::WorkRequest>();
  request->set_frame_number(1);
  v1::TaskOutcome& outcome = *request->add_outcomes();
  outcome.set_task_id(TaskId(0, 1, 0).ToString());
  outcome.set_fencing_token(1);
  v1::TaskSpec& next = *outcome.mutable_completed()->add_enqueue();
  next.set_queue("sms");
  next.set_type("t");
  const auto work = ToInput(request, request->ByteSizeLong(), ThreePartitions(), 0);
  ASSERT_TRUE(work.ok()) << work.status();
  ASSERT_EQ(work->refusals.size(), 1u);
  EXPECT_THAT(work->refusals[0].message(), HasSubstr("sms is in partition 2"));
}

// A new method that is about the whole broker must not be left to partition 0 unnoticed.
TEST(DestinationTest, EveryMethodNamesWhatItIsAboutOrHasARule) {
  const Placement placement = *Placement::Make({"*"});
  std::set<std::string_view> of_partition_0;
  for (const Method& method : Methods()) {
    const auto destination = DestinationOf(method, *method.request, placement);
    if (destination.ok() && destination->kind == Destination::Kind::kOne && destination->partition == 0 &&
        method.request->GetDescriptor()->FindFieldByName("task_id") == nullptr) {
      of_partition_0.insert(method.name.substr(method.name.rfind('.') + 1));
    }
  }
  // The audit, bindings and the health of sources are in partition 0. The empty requests of the others name no queue.
  // Partition 0 rejects a bulk job without a queue.
  EXPECT_THAT(of_partition_0,
              ElementsAre("AcknowledgeGaps", "BindQueue", "DeleteSource", "EnqueueMany", "FollowAudit", "GetDemand",
                          "Lease", "ListAuditEntries", "ListBindings", "ListSources", "ReportSource", "StartBulkJob",
                          "StartSelectedBulkJob", "UnbindQueue", "WaitTasks", "Work"));
}

TEST(MergingTest, EveryFanOutKeepsTheDataOfItsPartitions) {
  const ApiLimits limits = ThreePartitions();
  for (const Method& method : Methods()) {
    SCOPED_TRACE(method.name);
    const auto destination = DestinationOf(method, *method.request, limits.placement);
    if (method.route.merge == nullptr) {
      EXPECT_FALSE(destination.ok() && destination->kind == Destination::Kind::kAll);
      continue;
    }
    const std::shared_ptr<google::protobuf::Message> part(method.response->New());
    const google::protobuf::Descriptor& type = *part->GetDescriptor();
    for (int i = 0; i < type.field_count(); ++i) {
      if (!type.field(i)->is_repeated() || type.field(i)->message_type() == nullptr) continue;
      google::protobuf::Message* item = part->GetReflection()->AddMessage(part.get(), type.field(i));
      const google::protobuf::FieldDescriptor* id = item->GetDescriptor()->field(0);
      if (id->type() == google::protobuf::FieldDescriptor::TYPE_STRING)
        item->GetReflection()->SetString(item, id, "w1");
    }
    const std::unique_ptr<google::protobuf::Message> merged(method.response->New());
    EXPECT_EQ(Merge(*method.request, PartAnswers(3, {absl::OkStatus(), part}), limits, merged.get()), absl::OkStatus());
    EXPECT_EQ(merged->ByteSizeLong() > 0, type.field_count() > 0);
    const absl::Status denied = absl::PermissionDeniedError("denied");
    EXPECT_EQ(Merge(*method.request, PartAnswers(3, {denied, part}), limits, merged.get()), denied);
  }
}

TEST(MergingTest, MergeEmptyRejectsAResponseWithFields) {
  v1::ListQueuesResponse merged;
  EXPECT_TRUE(absl::IsInternal(MergeEmpty(v1::ListQueuesRequest(), {Answered(merged)}, ThreePartitions(), &merged)));
}

TEST(MergingTest, PagesOfAnySizesGiveEveryQueueOnceAndInOrder) {
  std::mt19937 random(1);
  for (int round = 0; round < 300; ++round) {
    std::vector<std::set<std::string>> partitions(3);
    std::vector<std::string> all;
    for (unsigned i = 0, count = random() % 30; i < count; ++i) {
      partitions[random() % 3].insert(all.emplace_back(fmt::format("q{:02}", i)));
    }
    v1::ListQueuesRequest request;
    request.set_page_size(static_cast<int>(1 + random() % 8));
    std::vector<std::string> seen;
    do {
      std::vector<PartAnswer> answers;
      for (const std::set<std::string>& names : partitions) {
        // A page may end early, for its bytes.
        const int size = 1 + static_cast<int>(random() % static_cast<unsigned>(request.page_size()));
        v1::ListQueuesResponse page;
        auto next = names.upper_bound(request.page_token());
        for (; next != names.end() && page.queues_size() < size; ++next) page.add_queues()->set_name(*next);
        if (next != names.end()) page.set_next_page_token(*std::prev(next));
        answers.push_back(Answered(page));
      }
      v1::ListQueuesResponse merged;
      ASSERT_TRUE(Merge(request, answers, ThreePartitions(), &merged).ok());
      ASSERT_LE(merged.queues_size(), request.page_size());
      for (const v1::Queue& queue : merged.queues()) seen.push_back(queue.name());
      request.set_page_token(merged.next_page_token());
    } while (!request.page_token().empty());
    ASSERT_EQ(seen, all);
  }
}

TEST(MergingTest, StatusAddsUpAndSaysWhoseProblemItIs) {
  const auto add_problem = [](const char* cause, v1::GetStatusResponse* status) {
    v1::Finding& finding = *status->add_findings();
    finding.set_severity(v1::Finding::SEVERITY_PROBLEM);
    finding.set_cause(cause);
    status->set_problem_count(status->problem_count() + 1);
  };
  v1::GetStatusResponse first;
  add_problem("c is away", &first);
  first.mutable_totals()->set_available(2);
  first.add_queues()->set_name("calm");
  v1::GetStatusResponse second = first;
  add_problem("slow", &second);
  second.set_problem_count(second.problem_count() + 7);  // beyond the limit of a response
  second.mutable_queues(0)->set_name("late");
  second.mutable_queues(0)->mutable_stats()->mutable_oldest_age()->set_seconds(5);
  v1::GetStatusRequest request;
  request.set_max_queues(1);

  v1::GetStatusResponse merged;
  ASSERT_TRUE(Merge(request, {Answered(first), Answered(second), Answered(first)}, ThreePartitions(), &merged).ok());
  EXPECT_EQ(merged.totals().available(), 6u);
  EXPECT_THAT(merged.broker().problems(), ElementsAre("c is away", "partition 1: slow"));
  EXPECT_EQ(merged.problem_count(), 9u);
  ASSERT_EQ(merged.queues_size(), 1);
  EXPECT_EQ(merged.queues(0).name(), "late");

  const PartAnswer away = {absl::UnavailableError("nobody leads"), nullptr};
  merged.Clear();
  ASSERT_TRUE(Merge(request, {away, Answered(first), Answered(first)}, ThreePartitions(), &merged).ok());
  EXPECT_THAT(merged.broker().problems(0),
              HasSubstr("partition 0: its queues and workers are not shown: nobody leads"));
  EXPECT_EQ(merged.broker().cluster().partitions_size(), 3);
  merged.Clear();
  EXPECT_TRUE(absl::IsUnavailable(Merge(request, {away, away, away}, ThreePartitions(), &merged)));
}

TEST(MergingTest, OwnViewLacksNoPartition) {
  const std::vector<PartAnswer> answers = {Answered(v1::GetClusterResponse()),
                                           Answered(v1::GetClusterResponse()),
                                           {absl::UnavailableError("opening its store anew"), nullptr}};
  v1::GetClusterRequest request;
  v1::GetClusterResponse merged;
  EXPECT_TRUE(Merge(request, answers, ThreePartitions(), &merged).ok());
  request.set_own_view(true);
  EXPECT_TRUE(absl::IsUnavailable(Merge(request, answers, ThreePartitions(), &merged)));
}

TEST(BalanceTest, LeadersSpreadFromAnyStartAndThenRest) {
  const std::vector<std::string> brokers = {"a", "b", "c", "d"};
  std::mt19937 random(1);
  for (int round = 0; round < 300; ++round) {
    std::vector<Leadership> partitions(2 + random() % 15);
    for (Leadership& partition : partitions) partition = {brokers[random() % brokers.size()], brokers};
    for (size_t moves = 0;; ++moves) {
      std::vector<Handover> wanted;
      for (const std::string& broker : brokers) {
        if (const auto handover = ChooseHandover(partitions, broker)) wanted.push_back(*handover);
      }
      if (wanted.empty()) break;
      ASSERT_EQ(wanted.size(), 1u);
      ASSERT_LT(moves, partitions.size());
      partitions[wanted[0].partition].leader = wanted[0].to;
    }
    std::multiset<ptrdiff_t> led;
    for (const std::string& broker : brokers) {
      led.insert(std::count_if(partitions.begin(), partitions.end(),
                               [&](const Leadership& one) { return one.leader == broker; }));
    }
    EXPECT_LE(*led.rbegin() - *led.begin(), 1);
  }
}

TEST(BalanceTest, NothingMovesWhileAPartitionHasNoLeaderOrNoFollowerIsFit) {
  EXPECT_EQ(ChooseHandover({{"a", {"b"}}, {"a", {"b"}}}, "a"), (Handover{1, "b"}));
  EXPECT_EQ(ChooseHandover({{"a", {"b"}}, {"a", {"b"}}, {""}}, "a"), std::nullopt);
  EXPECT_EQ(ChooseHandover({{"a"}, {"a"}}, "a"), std::nullopt);
}

Cooling OfType(Span left) { return {{CoolScope::kType, "t"}, left}; }

TEST(CoolingOutboxTest, LaterEndIsSentAsWhatIsLeftOfIt) {
  CoolingOutbox outbox;
  outbox.Add(OfType(100), 0);
  outbox.Add(OfType(20), 10);
  outbox.Add({{CoolScope::kGroup, "", 7}, 30}, 10);
  EXPECT_THAT(outbox.Take(40), ElementsAre(OfType(60)));
  outbox.Sent(true);
  EXPECT_TRUE(outbox.empty());
}

TEST(CoolingOutboxTest, WhatHasNotArrivedIsSentAgainUnlessItWasResumedMeanwhile) {
  CoolingOutbox outbox;
  outbox.Add(OfType(100), 0);
  EXPECT_THAT(outbox.Take(0), ElementsAre(OfType(100)));
  outbox.Add(OfType(20), 0);
  EXPECT_THAT(outbox.Take(0), ElementsAre()) << "one call at a time keeps the order";
  outbox.Sent(false);
  EXPECT_THAT(outbox.Take(10), ElementsAre(OfType(90)));
  outbox.Add(OfType(0), 10);
  outbox.Sent(false);
  EXPECT_THAT(outbox.Take(10), ElementsAre(OfType(0)));
  outbox.Add(OfType(5), 10);
  outbox.Sent(false);
  EXPECT_THAT(outbox.Take(10), ElementsAre(OfType(0), OfType(5)));
}

TEST(CoolingOutboxTest, ManyGoInParts) {
  CoolingOutbox outbox;
  for (uint64_t key = 0; key <= CoolingOutbox::kAtOnce; ++key) outbox.Add({{CoolScope::kKey, "", key + 1}, 100}, 0);
  EXPECT_EQ(outbox.Take(0).size(), CoolingOutbox::kAtOnce);
  outbox.Sent(true);
  EXPECT_EQ(outbox.Take(0).size(), 1u);
}

}  // namespace
}  // namespace penstock::broker
