// What the commands print and send.

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <fstream>
#include <sstream>
#include <thread>

#include "absl/strings/match.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "client/cli/table.h"
#include "gmock/gmock.h"
#include "tests/support/temp_folder.h"
#include "tests/unit/cli/cli_fixture.h"

namespace penstock::cli {
namespace {

using ::testing::AllOf;
using ::testing::Contains;
using ::testing::ElementsAre;
using ::testing::EndsWith;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::MatchesRegex;
using ::testing::Not;
using ::testing::StartsWith;

class CommandsTest : public CliFixture {};

TEST_F(CommandsTest, StatusIsOneScreen) {
  const Ran ran = Run({"status"});
  EXPECT_EQ(ran.code, 0);
  EXPECT_EQ(ran.err, "");
  ExpectGolden("status.txt", ran.out);
}

TEST_F(CommandsTest, StatusFitsTheTerminalAndHasColours) {
  is_terminal = true;
  columns = 72;
  const Ran ran = Run({"status"});
  ExpectGolden("status_terminal.txt", ran.out);
  std::istringstream lines(ran.out);
  for (std::string line; std::getline(lines, line);) EXPECT_EQ(CutLines(line, columns), line);
}

TEST_F(CommandsTest, StatusOfAnEmptyBrokerTeaches) {
  broker.status.clear_queues();
  broker.status.clear_workers();
  broker.status.clear_totals();
  broker.status.set_queue_count(0);
  broker.status.set_worker_count(0);
  const Ran ran = Run({"status"});
  EXPECT_EQ(ran.code, 0);
  ExpectGolden("status_empty.txt", ran.out);
}

v1::Finding& AddFinding(v1::GetStatusResponse& status, v1::Finding::Severity severity, const std::string& code) {
  const bool is_problem = severity == v1::Finding::SEVERITY_PROBLEM;
  status.set_problem_count(status.problem_count() + (is_problem ? 1 : 0));
  status.set_notice_count(status.notice_count() + (is_problem ? 0 : 1));
  v1::Finding& finding = *status.add_findings();
  finding.set_code(code);
  finding.set_severity(severity);
  finding.set_kind(v1::Finding::KIND_BROKER);
  finding.set_cause("the cause of " + code);
  return finding;
}

TEST_F(CommandsTest, StatusSaysWhatIsWrongAndExitsWith1) {
  AddFinding(broker.status, v1::Finding::SEVERITY_PROBLEM, "disk-full").set_command("penstock queue list");
  v1::Finding& failing = AddFinding(broker.status, v1::Finding::SEVERITY_PROBLEM, "failing");
  failing.set_kind(v1::Finding::KIND_QUEUE);
  failing.set_subject("reports");
  failing.set_type("report.render");
  failing.set_cause("24 of 24 attempts failed; last error: \x1b[2Jboom");
  failing.set_command("penstock task list -q reports --state retryable");
  *broker.status.mutable_queues(1)->add_findings() = failing;
  AddFinding(broker.status, v1::Finding::SEVERITY_NOTICE, "clock-changed");
  broker.status.mutable_broker()->set_enqueues_refused(true);
  broker.status.mutable_broker()->set_disk_free_bytes(1 << 30);
  broker.status.mutable_workers(0)->add_stuck_task_ids(kRunning);
  broker.status.mutable_workers(0)->set_connected(false);
  broker.status.mutable_workers(0)->mutable_silence()->set_seconds(40);
  broker.status.set_queue_count(12);
  const Ran ran = Run({"status"});
  EXPECT_EQ(ran.code, 1);
  ExpectGolden("status_problems.txt", ran.out);
}

TEST_F(CommandsTest, StatusSaysWhatHoldsTasksBack) {
  broker.status.mutable_broker()->set_throttles_waiting(2);
  broker.status.mutable_broker()->set_cooled_waiting(1);
  broker.status.mutable_broker()->set_bulk_jobs_running(3);
  const Ran ran = Run({"status"});
  EXPECT_EQ(ran.code, 0);
  EXPECT_THAT(
      ran.out,
      HasSubstr(
          "  throttle tasks are waiting for 2 throttles: penstock throttle list\n  cooldown 1 queue, type, group or "
          "key with waiting tasks, paused at a handler's request\n  bulk     3 jobs running: penstock bulk list\n"));
}

TEST_F(CommandsTest, StatusStaysHealthyWithNoticesAndCountsThoseItOmits) {
  for (int i = 0; i < 12; ++i) AddFinding(broker.status, v1::Finding::SEVERITY_NOTICE, "paused");
  const Ran ran = Run({"status"});
  EXPECT_EQ(ran.code, 0);
  EXPECT_THAT(ran.out, AllOf(StartsWith("healthy "), HasSubstr("not shown: 2 notices; see penstock status -o json\n")));
}

TEST_F(CommandsTest, StatusNeverCutsACommand) {
  const std::string command = "penstock queue get " + std::string(200, 'q');
  AddFinding(broker.status, v1::Finding::SEVERITY_PROBLEM, "failing").set_command(command);
  is_terminal = true;
  EXPECT_THAT(Run({"status"}).out, HasSubstr(command + "\n"));
}

TEST_F(CommandsTest, TextThatIsNotUtf8IsRejectedBeforeItIsSent) {
  const std::string latin1 = "M\xfcller";
  const std::vector<std::pair<std::vector<std::string>, std::string>> cases = {
      {{"task", "list", "--queue", "mail", "--group", latin1}, "group"},
      {{"queue", "get", latin1}, "name"},
      {{"task", "get", latin1}, "task_id"},
      {{"explain", latin1}, "task_id"},
      {{"backup", "verify", "1", "--folder", latin1}, "--folder"}};
  for (const auto& [command, field] : cases) {
    const Ran ran = Run(command);
    EXPECT_EQ(ran.code, 2) << ran.err;
    EXPECT_THAT(ran.err, HasSubstr(field + ": must be UTF-8"));
  }
}

TEST_F(CommandsTest, StatusAsJson) { ExpectGolden("status.json", Run({"status", "-o", "json"}).out); }

TEST_F(CommandsTest, NothingHasEscapeSequencesUnlessATerminalOrTheUserAsks) {
  const std::vector<std::vector<std::string>> commands = {{"status"},
                                                          {"queue", "list"},
                                                          {"queue", "get", "mail"},
                                                          {"worker", "list"},
                                                          {"task", "get", kDead},
                                                          {"task", "list"},
                                                          {"dead", "list"},
                                                          {"limits"}};
  for (const std::vector<std::string>& command : commands) {
    EXPECT_THAT(Run(command).out, Not(HasSubstr("\x1b"))) << command[0];
    std::vector<std::string> coloured = command;
    coloured.push_back("--color=always");
    EXPECT_THAT(Run(coloured).out, HasSubstr("\x1b[")) << command[0];
  }
  is_terminal = true;
  EXPECT_THAT(Run({"status"}).out, HasSubstr("\x1b[32mhealthy\x1b[0m"));
  setenv("NO_COLOR", "1", 1);
  EXPECT_THAT(Run({"status"}).out, Not(HasSubstr("\x1b")));
}

TEST_F(CommandsTest, ListsInEveryFormat) {
  ExpectGolden("queue_list.txt", Run({"queue", "list"}).out);
  ExpectGolden("queue_list.json", Run({"queue", "list", "-o", "json"}).out);
  ExpectGolden("queue_list.yaml", Run({"queue", "list", "-o", "yaml"}).out);
  EXPECT_EQ(Run({"queue", "list", "-o", "name"}).out, "mail\nreports\n");
  const std::string lines = Run({"queue", "list", "-o", "jsonl"}).out;
  EXPECT_EQ(std::count(lines.begin(), lines.end(), '\n'), 2);
  EXPECT_THAT(Run({"queue", "list", "--no-headers"}).out, StartsWith("mail "));
  ExpectGolden("worker_list.txt", Run({"worker", "list"}).out);
  ExpectGolden("limits.txt", Run({"limits"}).out);
}

TEST_F(CommandsTest, EmptyListsAreValidInEveryFormat) {
  broker.queues.clear();
  const Ran table = Run({"queue", "list"});
  EXPECT_EQ(table.out, "");
  EXPECT_EQ(table.err, "no queues\n");
  EXPECT_EQ(Run({"queue", "list", "-o", "json"}).out, "{\n  \"items\": [],\n  \"next_page_token\": \"\"\n}\n");
  EXPECT_EQ(Run({"queue", "list", "-o", "yaml"}).out, "items: []\nnext_page_token: \"\"\n");
  EXPECT_EQ(Run({"queue", "list", "-o", "jsonl"}).out, "");
}

TEST_F(CommandsTest, ListsEndAtTheLimitWithATokenThatGoesOn) {
  const Ran first = Run({"queue", "list", "--limit", "1"});
  EXPECT_THAT(first.out, AllOf(HasSubstr("mail"), Not(HasSubstr("reports"))));
  EXPECT_EQ(first.err, "there are more queues; use --page-token 1 for the next page, or --limit 0 to show all\n");
  EXPECT_EQ(Run({"queue", "list", "--limit", "1", "--page-token", "1", "-o", "name"}).out, "reports\n");
}

TEST_F(CommandsTest, ListsWalkAllPages) {
  broker.queues.resize(1'500, broker.queues[0]);
  const std::string names = Run({"queue", "list", "--limit", "0", "-o", "name"}).out;
  EXPECT_EQ(std::count(names.begin(), names.end(), '\n'), 1'500);
  EXPECT_THAT(Calls(), ElementsAre("ListQueues page_size: 1000", "ListQueues page_size: 1000 page_token: \"1000\""));
}

TEST_F(CommandsTest, TaskListsLookIntoOneQueueOrAll) {
  ExpectGolden("task_list.txt", Run({"task", "list"}).out);
  EXPECT_EQ(Run({"task", "list", "--queue", "mail", "--state", "scheduled", "-o", "name"}).out,
            std::string(kScheduled) + "\n");
  EXPECT_EQ(Run({"dead", "list", "-o", "name"}).out, std::string(kDead) + "\n");
  const Ran cut = Run({"task", "list", "--limit", "2"});
  EXPECT_EQ(cut.err, "there are more tasks; use --limit 0 to show all, or --queue to page through one queue\n");
}

TEST_F(CommandsTest, AQueueIsShownWithItsSettings) { ExpectGolden("queue_get.txt", Run({"queue", "get", "mail"}).out); }

v1::ExplainTaskResponse Explanation() {
  v1::ExplainTaskResponse explain;
  explain.set_state(v1::TASK_STATE_SCHEDULED);
  v1::WaitReason* paused = explain.add_reasons();
  paused->set_code(v1::WaitReason::CODE_QUEUE_PAUSED);
  paused->set_text("queue mail is paused");
  v1::WaitReason* throttled = explain.add_reasons();
  throttled->set_code(v1::WaitReason::CODE_THROTTLED);
  throttled->set_text("throttle gpu is at its concurrency limit: 2 of 2 running");
  throttled->add_task_ids(kRunning);
  throttled->set_throttle("gpu");
  v1::WaitReason* turn = explain.add_reasons();
  turn->set_code(v1::WaitReason::CODE_TURN);
  turn->set_text("about 1234 tasks of its queue are before it");
  explain.mutable_position()->set_expected(1'234);
  explain.mutable_position()->set_low(1'000);
  explain.mutable_position()->set_high(5'000);
  explain.mutable_starts_in()->mutable_expected()->set_seconds(75);
  explain.mutable_starts_in()->mutable_low()->set_seconds(61);
  explain.mutable_starts_in()->mutable_high()->set_seconds(4'000);
  return explain;
}

TEST_F(CommandsTest, ExplainNamesEveryReasonAndWhenItStarts) {
  broker.explains[kScheduled] = Explanation();
  ExpectGolden("explain.txt", Run({"explain", kScheduled}).out);
  EXPECT_THAT(Run({"explain", kScheduled, "-o", "json"}).out,
              AllOf(HasSubstr("CODE_QUEUE_PAUSED"), HasSubstr("\"throttle\": \"gpu\""), HasSubstr("starts_in")));
  EXPECT_THAT(Run({"task", "get", kScheduled}).out,
              AllOf(HasSubstr("waiting    queue mail is paused\n"), HasSubstr("ahead      about 1,234 ("),
                    HasSubstr("starts     about 1m 15s")));
  const Ran unknown = Run({"explain", "0000000009999"});
  EXPECT_EQ(unknown.code, 3);
  EXPECT_THAT(unknown.err, HasSubstr("task 0000000009999 not found"));
}

TEST_F(CommandsTest, ExplainSaysWhenNothingKeepsATaskOrNobodyCanTell) {
  v1::ExplainTaskResponse explain;
  explain.set_state(v1::TASK_STATE_AVAILABLE);
  explain.mutable_position();
  explain.mutable_starts_in()->mutable_expected();
  broker.explains[kScheduled] = explain;
  const Ran next = Run({"explain", kScheduled});
  EXPECT_THAT(next.out, HasSubstr("waiting    not blocked; it will be dispatched next"));
  EXPECT_THAT(next.out, HasSubstr("ahead      none"));
  EXPECT_THAT(next.out, HasSubstr("starts     immediately"));
  broker.explains[kScheduled].clear_starts_in();
  EXPECT_THAT(Run({"explain", kScheduled}).out, HasSubstr("starts     unknown"));
  // One that runs waits for nothing.
  broker.explains[kRunning].set_state(v1::TASK_STATE_RUNNING);
  EXPECT_THAT(Run({"explain", kRunning}).out, AllOf(HasSubstr("state      running"), Not(HasSubstr("starts"))));
}

TEST_F(CommandsTest, AQueueIsWatched) {
  v1::SubscribeTasksResponse& told = broker.events.emplace_back();
  v1::TaskEvent* dead = told.add_events();
  dead->set_task_id(kDead);
  dead->set_state(v1::TASK_STATE_DEAD);
  dead->set_type("mail.send");
  dead->set_attempt(3);
  dead->set_dead_reason(v1::DEAD_REASON_REJECTED);
  told.set_missed(1'234);
  const Ran ran = Run({"queue", "watch", "mail", "--state", "dead"});
  EXPECT_EQ(ran.code, 0) << ran.err;
  EXPECT_THAT(ran.out, HasSubstr(std::string(kDead) + "  mail.send  attempt 3  dead      (rejected)"));
  EXPECT_THAT(ran.err, HasSubstr("1,234 more finished but were not shown"));
  EXPECT_THAT(broker.Calls(), Contains("SubscribeTasks queue: \"mail\" states: TASK_STATE_DEAD"));
  EXPECT_EQ(Run({"queue", "watch", "mail", "-o", "name"}).out, std::string(kDead) + "\n");
  broker.Fail("SubscribeTasks", absl::NotFoundError("queue mail not found"));
  EXPECT_NE(Run({"queue", "watch", "mail"}).code, 0);
}

TEST_F(CommandsTest, ATaskIsShownWithItsWholeStory) {
  ExpectGolden("task_dead.txt", Run({"dead", "show", kDead}).out);
  ExpectGolden("task_running.txt", Run({"task", "get", kRunning, "--payload"}).out);
  ExpectGolden("task_completed.txt", Run({"task", "get", kCompleted}).out);
  ExpectGolden("task_dead.json", Run({"dead", "show", kDead, "-o", "json"}).out);
}

TEST_F(CommandsTest, WhatATaskMayCountsWithTheQueuesSettings) {
  const Ran ran = Run({"task", "get", kRunning});
  EXPECT_THAT(ran.out, AllOf(HasSubstr("\nattempts   1 of 20\n"), HasSubstr("\npriority   5\n"),
                             HasSubstr("\ntimeout    30m per attempt\n")));
}

TEST_F(CommandsTest, PlainOptionsAreShownIfTheTaskHasThem) {
  const auto shown_with = [&](uint32_t cost, bool keep_input) {
    for (v1::Task& task : broker.tasks) {
      task.mutable_spec()->set_key("ann");
      task.mutable_spec()->set_group("shop");
      task.mutable_spec()->set_cost(cost);
      task.mutable_spec()->set_keep_input(keep_input);
    }
    return Run({"task", "get", kRunning}).out;
  };
  EXPECT_THAT(shown_with(3, true), HasSubstr("\nkey        ann\ngroup      shop\ncost       3\nkeep       yes\n"));
  EXPECT_THAT(shown_with(1, false), HasSubstr("\ngroup      shop\nkeep       no\n"));
}

TEST_F(CommandsTest, SeveralTasksAreSeveralDocumentsOfYaml) {
  const Ran ran = Run({"task", "get", kCompleted, kScheduled, "-o", "yaml"});
  EXPECT_THAT(ran.out, StartsWith("task_id: \"0000000004000\"\n"));
  EXPECT_THAT(ran.out, HasSubstr("\n---\ntask_id: \"0000000004003\"\n"));
  EXPECT_EQ(Run({"task", "tail", kCompleted, "-o", "yaml"}).out,
            "attempt: 1\ntext: \"reading 30 suites\"\ntime: \"2027-01-15T07:44:20Z\"\n---\nattempt: 1\ntext: "
            "\"\\u001b[31mred\\u001b[0m\"\ntime: \"2027-01-15T07:44:21Z\"\n");
}

TEST_F(CommandsTest, PausingSeveralQueuesExitsWith7WhenSomeFail) {
  EXPECT_EQ(Run({"queue", "pause", "mail"}).out, "queue mail paused\n");
  const Ran ran = Run({"queue", "resume", "mail", "nope"});
  EXPECT_EQ(ran.code, 7);
  EXPECT_EQ(ran.out, "queue mail resumed\n");
  EXPECT_EQ(ran.err, "penstock: nope: queue nope not found\n");
  EXPECT_EQ(Run({"queue", "drain", "nope", "none"}).code, 3);
}

TEST_F(CommandsTest, APartOfAQueueIsPausedForATimeAndResumed) {
  EXPECT_EQ(Run({"queue", "pause", "mail", "--for", "30m"}).out, "queue mail paused for 30m\n");
  EXPECT_EQ(Run({"queue", "pause", "mail", "--type", "mail.send"}).out, "type mail.send of queue mail paused\n");
  EXPECT_EQ(Run({"queue", "pause", "mail", "--key", "ann", "--for", "1h"}).out,
            "key ann of queue mail paused for 1h\n");
  EXPECT_EQ(Run({"queue", "resume", "mail", "--group", "g"}).out, "group g of queue mail resumed\n");
  EXPECT_THAT(Calls(), ElementsAre("PauseQueue name: \"mail\" duration { seconds: 1800 }",
                                   "PauseQueue name: \"mail\" type: \"mail.send\"",
                                   "PauseQueue name: \"mail\" key: \"ann\" duration { seconds: 3600 }",
                                   "ResumeQueue name: \"mail\" group: \"g\""));
  // An empty name is none, and must not become the whole queue.
  Run({"queue", "pause", "mail", "--type", ""});
  EXPECT_THAT(Calls(), Contains("PauseQueue name: \"mail\" type: \"\""));
  EXPECT_EQ(Run({"queue", "pause", "mail", "--type", "t", "--key", "k"}).code, 2);
  EXPECT_EQ(Run({"queue", "pause", "mail", "--for", "0s"}).code, 2);
}

TEST_F(CommandsTest, WhatIsPausedOrCooledIsTold) {
  v1::Queue& queue = broker.queues.front();
  queue.clear_paused();
  queue.add_pauses()->set_type("mail.send");
  v1::QueuePause& key = *queue.add_pauses();
  key.set_key("ann");
  key.mutable_end_time()->set_seconds(absl::ToUnixSeconds(clock.Read().wall) + 30);
  v1::QueuePause& cooled = *queue.add_pauses();
  cooled.set_cooled(true);
  cooled.mutable_end_time()->set_seconds(absl::ToUnixSeconds(clock.Read().wall) + 5);
  const Ran ran = Run({"queue", "get", queue.name()});
  EXPECT_THAT(ran.out,
              HasSubstr("state       partly paused, in cooldown\npaused      type mail.send until resumed\npaused      "
                        "key ann for another 30s\ncooldown    the entire queue for another 5s\n"));
  EXPECT_THAT(Run({"queue", "list"}).out, HasSubstr("  partly paused, in cooldown\n"));
}

TEST_F(CommandsTest, KeysAreListedAndReleased) {
  v1::HeldKey& running = broker.keys.emplace_back();
  running.set_key("customer 7");
  running.set_task_id(kCompleted);
  running.set_state(v1::TASK_STATE_RUNNING);
  running.set_waiting(12'345);
  running.mutable_drained_in()->mutable_expected()->set_seconds(95);
  running.mutable_drained_in()->mutable_low()->set_seconds(61);
  running.mutable_drained_in()->mutable_high()->set_seconds(130);
  v1::HeldKey& dead = broker.keys.emplace_back();
  dead.set_key("order-\x1b[31m8");
  dead.set_task_id(kCompleted);
  dead.set_state(v1::TASK_STATE_DEAD);
  dead.mutable_pause()->set_key("order");
  const Ran ran = Run({"key", "list", "orders"});
  EXPECT_EQ(ran.code, 0) << ran.err;
  ExpectGolden("key_list.txt", ran.out);
  EXPECT_EQ(Run({"key", "release", "orders", "customer 7"}).out, "key customer 7 released; its next task can run\n");
  const Ran again = Run({"key", "release", "orders", "customer 7"});
  EXPECT_EQ(again.code, 3);
  EXPECT_EQ(again.err, "penstock: no task holds this key\n");
}

TEST_F(CommandsTest, QueuesSayWhenTheyAreDrained) {
  EXPECT_THAT(Run({"queue", "get", "reports"}).out, Not(HasSubstr("drained")));
  v1::TimeEstimate estimate;
  estimate.mutable_expected()->set_seconds(95);
  estimate.mutable_low()->set_seconds(61);
  estimate.mutable_high()->set_seconds(130);
  *broker.queues.at(1).mutable_stats()->mutable_drained_in() = estimate;
  EXPECT_THAT(Run({"queue", "get", "reports"}).out, HasSubstr("\ndrained     in about 1m 35s (1m 1s to 2m 10s)\n"));
  v1::Queue& queue = *broker.status.mutable_queues(1);
  queue.mutable_settings()->clear_durability();
  *queue.mutable_stats()->mutable_drained_in() = estimate;
  EXPECT_THAT(Run({"status"}).out, HasSubstr("empty in about 1m 35s (1m 1s to 2m 10s)\n"));
}

TEST_F(CommandsTest, SettingsAreSentAsGiven) {
  EXPECT_EQ(
      Run({"queue", "create", "q", "--durability", "relaxed", "--max-attempts", "5", "--run-timeout", "1m30s"}).code,
      0);
  EXPECT_THAT(Calls(),
              ElementsAre("CreateQueue queue { name: \"q\" settings { durability: DURABILITY_RELAXED retry_policy { "
                          "max_attempts: 5 } run_timeout { seconds: 90 } } }"));
}

TEST_F(CommandsTest, AnUpdateKeepsTheRestOfTheRetryPolicy) {
  EXPECT_EQ(Run({"queue", "update", "mail", "--max-attempts", "3"}).code, 0);
  EXPECT_THAT(
      Calls(),
      Contains(
          "UpdateQueue queue { name: \"mail\" settings { retry_policy { max_attempts: 3 } } } update_mask { paths: "
          "\"settings.retry_policy.max_attempts\" }"));
  const Ran nothing = Run({"queue", "update", "mail"});
  EXPECT_EQ(nothing.code, 2);
  EXPECT_THAT(nothing.err, HasSubstr("nothing to update"));
}

TEST_F(CommandsTest, PurgeNeedsYesOrTheQueuesName) {
  const std::string what =
      "completed, cancelled and dead tasks are not included; use --finished to delete them too\n"
      "This will delete 1,214 waiting tasks (1,204 available, 10 scheduled, 0 retryable) in queue mail.\n";
  const Ran refused = Run({"queue", "purge", "mail"});
  EXPECT_EQ(refused.code, 2);
  EXPECT_EQ(refused.err, what + "penstock: nothing was changed; add --yes to confirm\n");
  EXPECT_THAT(Calls(), Not(Contains(StartsWith("PurgeQueue"))));

  const Ran done = Run({"queue", "purge", "mail", "--yes"});
  EXPECT_EQ(done.code, 0);
  EXPECT_EQ(done.out, "queue mail: 1,214 tasks deleted\n");
}

TEST_F(CommandsTest, DeleteOfAQueueWithTasksNeedsForce) {
  const Ran refused = Run({"queue", "delete", "mail", "--yes"});
  EXPECT_EQ(refused.code, 6);
  EXPECT_THAT(refused.err, HasSubstr("use --force"));
  EXPECT_EQ(Run({"queue", "delete", "mail", "--force", "--yes"}).out, "queue mail deleted\n");
  EXPECT_THAT(Calls(), Contains("DeleteQueue name: \"mail\" force: true"));
}

TEST_F(CommandsTest, RedriveOfAQueueGoesOnUntilAllAreDone) {
  broker.dead_tasks = 25'000;
  broker.queues[1].mutable_stats()->set_dead(25'000);
  const Ran ran = Run({"dead", "redrive", "--queue", "reports", "--all"});
  EXPECT_EQ(ran.out, "queue reports: 25,000 dead tasks redriven, 0 left\n");
  EXPECT_THAT(Calls(), ElementsAre("GetQueue name: \"reports\"", "GetQueue name: \"reports\"",
                                   "RedriveDeadTasks queue: \"reports\" limit: 10000",
                                   "RedriveDeadTasks queue: \"reports\" limit: 10000",
                                   "RedriveDeadTasks queue: \"reports\" limit: 5000"));
}

TEST_F(CommandsTest, RedriveTakesIdsOrAQueue) {
  EXPECT_EQ(Run({"dead", "redrive", kDead}).code, 0);
  EXPECT_THAT(Calls(), Contains("RetryTask task_id: \"0000000004001\""));
  EXPECT_EQ(Run({"dead", "redrive", kRunning}).code, 6);
  EXPECT_EQ(Run({"dead", "redrive", kDead, "--queue", "reports"}).code, 2);
  EXPECT_EQ(Run({"dead", "redrive", "--queue", "reports"}).code, 2);
  EXPECT_EQ(Run({"dead", "redrive"}).code, 2);
}

TEST_F(CommandsTest, DeadTasksArePurgedAfterYes) {
  broker.dead_tasks = 2;
  EXPECT_EQ(Run({"dead", "purge", "--queue", "reports", "--limit", "1"}).code, 2);
  const Ran ran = Run({"dead", "purge", "--queue", "reports", "--limit", "1", "--yes"});
  EXPECT_EQ(ran.err, "This will delete at most 1 of 2 dead tasks in queue reports.\n");
  EXPECT_EQ(ran.out, "queue reports: 1 dead task deleted, 1 left\n");
}

TEST_F(CommandsTest, TaskListsTakeWholeFilters) {
  EXPECT_EQ(Run({"task",
                 "list",
                 "--queue",
                 "mail",
                 "--state",
                 "scheduled,dead",
                 "--state",
                 "running",
                 "--type",
                 "t",
                 "--tag",
                 "red",
                 "--key",
                 "k",
                 "--group",
                 "g",
                 "--created-after",
                 "2h",
                 "--created-before",
                 "2027-01-15T07:30:00Z",
                 "--error",
                 "no answer",
                 "--where",
                 "payload.a == 1",
                 "-o",
                 "name"})
                .code,
            0);
  EXPECT_THAT(Calls(),
              Contains("ListTasks filter { queue: \"mail\" states: TASK_STATE_SCHEDULED states: TASK_STATE_DEAD "
                       "states: TASK_STATE_RUNNING type: \"t\" tag: \"red\" key: \"k\" group: \"g\" "
                       "start_create_time { seconds: 1799992800 } end_create_time { seconds: 1799998200 } "
                       "error: \"no answer\" where: \"payload.a == 1\" } page_size: 100"));
  EXPECT_THAT(Run({"task", "list", "--state", "scheduled,ded"}).err,
              HasSubstr("'ded' is invalid; expected one of scheduled|available|"));
  EXPECT_THAT(Run({"task", "list", "--created-after", "soon"}).err, HasSubstr("invalid time 'soon'"));
}

TEST_F(CommandsTest, BulkJobsAreStartedAwaitedAndReported) {
  v1::BulkJob& job = broker.bulk_jobs.emplace_back();
  job.set_job_id("b1");
  job.set_state(v1::BULK_JOB_STATE_DONE);
  job.mutable_spec()->set_action(v1::BULK_ACTION_CANCEL);
  job.set_seen(1'000);
  job.set_matched(335);
  job.set_changed(333);
  job.set_skipped(2);
  EXPECT_EQ(Run({"bulk", "cancel", "--queue", "mail"}).code, 2) << "nobody said --yes";
  const Ran ran = Run({"bulk", "cancel", "--queue", "mail", "--where", "payload.a == 1", "--rate", "30/m", "--limit",
                       "500", "--reason", "left", "--yes"});
  EXPECT_EQ(ran.code, 0) << ran.err;
  EXPECT_EQ(ran.err, "This will cancel at most 500 tasks in queue mail: where payload.a == 1.\n");
  EXPECT_EQ(ran.out, "b1 done: 333 cancelled, 2 skipped; 335 tasks matched, 1,000 scanned\n");
  EXPECT_THAT(Calls(), ElementsAre("StartBulkJob spec { action: BULK_ACTION_CANCEL filter { queue: \"mail\" where: "
                                   "\"payload.a == 1\" } rate: 0.5 limit: 500 reason: \"left\" }",
                                   "GetBulkJob job_id: \"b1\""));
  const Ran detached = Run({"bulk", "retry", "--queue", "mail", "--state", "dead", "--detach"});
  EXPECT_EQ(detached.code, 0);
  EXPECT_EQ(detached.out, "b1 started; check its progress with penstock bulk get b1\n");
  EXPECT_EQ(Run({"bulk", "retry", "--queue", "mail", "--detach", "--wait"}).code, 2);
  EXPECT_EQ(Run({"bulk", "delete"}).code, 2) << "a queue is required";
  job.mutable_spec()->set_dry_run(true);
  EXPECT_EQ(Run({"bulk", "delete", "--queue", "mail", "--dry-run"}).out, "b1 done: 335 tasks matched, 1,000 scanned\n");
  job.set_state(v1::BULK_JOB_STATE_FAILED);
  job.set_error("queue mail not found");
  const Ran failed = Run({"bulk", "wait", "b1"});
  EXPECT_EQ(failed.code, 1);
  EXPECT_EQ(failed.err, "penstock: bulk job b1 failed: queue mail not found\n");
}

TEST_F(CommandsTest, BulkJobsAreListedShownAndStopped) {
  v1::BulkJob& first = broker.bulk_jobs.emplace_back();
  first.set_job_id("b00063f4e1a2b3c");
  first.set_state(v1::BULK_JOB_STATE_DONE);
  first.mutable_spec()->set_action(v1::BULK_ACTION_RETRY);
  first.mutable_spec()->set_rate(100);
  first.mutable_spec()->mutable_filter()->set_queue("mail");
  first.mutable_spec()->mutable_filter()->add_states(v1::TASK_STATE_DEAD);
  first.mutable_spec()->mutable_filter()->set_error("timeout");
  first.mutable_create_time()->set_seconds(1'800'000'000 - 3'600);
  first.mutable_end_time()->set_seconds(1'800'000'000 - 60);
  first.set_seen(12'000);
  first.set_matched(1'200);
  first.set_changed(1'199);
  first.set_skipped(1);
  v1::BulkJob second = first;
  second.set_job_id("b00063f4e1a2b3d");
  second.set_state(v1::BULK_JOB_STATE_RUNNING);
  second.mutable_spec()->set_dry_run(true);
  second.clear_end_time();
  broker.bulk_jobs.push_back(second);
  ExpectGolden("bulk_list.txt", Run({"bulk", "list"}).out);
  ExpectGolden("bulk_get.txt", Run({"bulk", "get", "b00063f4e1a2b3c"}).out);
  EXPECT_EQ(Run({"bulk", "list", "-o", "name"}).out, "b00063f4e1a2b3d\nb00063f4e1a2b3c\n");
  EXPECT_EQ(Run({"bulk", "stop", "b00063f4e1a2b3c"}).out,
            "b00063f4e1a2b3c stopped: 1,199 retried, 1 skipped; 1,200 tasks matched, 12,000 scanned\n");
  EXPECT_EQ(Run({"bulk", "get", "b0"}).code, 3);
}

TEST_F(CommandsTest, DeadTasksByFilterOrAtARateAreABulkJob) {
  v1::BulkJob& job = broker.bulk_jobs.emplace_back();
  job.set_job_id("b1");
  job.set_state(v1::BULK_JOB_STATE_DONE);
  job.mutable_spec()->set_action(v1::BULK_ACTION_RETRY);
  EXPECT_EQ(Run({"dead", "redrive", "--queue", "reports", "--all", "--rate", "10/s"}).code, 0);
  EXPECT_THAT(Calls(), Contains("StartBulkJob spec { action: BULK_ACTION_RETRY filter { queue: \"reports\" states: "
                                "TASK_STATE_DEAD } rate: 10 }"));
  const Ran purged = Run({"dead", "purge", "--queue", "reports", "--error", "gone", "--limit", "3", "--yes"});
  EXPECT_EQ(purged.code, 0) << purged.err;
  EXPECT_THAT(purged.err, HasSubstr("in queue reports: dead, with error gone"));
  EXPECT_THAT(Calls(), Contains("StartBulkJob spec { action: BULK_ACTION_DELETE filter { queue: \"reports\" states: "
                                "TASK_STATE_DEAD error: \"gone\" } limit: 3 }"));
}

TEST_F(CommandsTest, WaitExitsAsTheTasksEnded) {
  EXPECT_EQ(Run({"task", "wait", kCompleted}).code, 0);
  const Ran dead = Run({"task", "wait", kDead});
  EXPECT_EQ(dead.code, 1);
  EXPECT_EQ(dead.err,
            "penstock: task 0000000004001 is dead (retries exhausted): the worker was gone; see penstock task get "
            "0000000004001\n");
  EXPECT_EQ(Run({"task", "wait", kCancelled}).code, 1);
  EXPECT_EQ(Run({"task", "wait", kCompleted, kDead}).code, 7);
  const Ran late = Run({"task", "wait", kRunning, "--timeout", "10ms"});
  EXPECT_EQ(late.code, 5);
  EXPECT_THAT(late.err, HasSubstr("task 0000000004002 did not finish within 10ms and is still running"));
}

TEST_F(CommandsTest, AWaitThatTimesOutNamesAMissingWorker) {
  v1::WaitReason* const reason = broker.explains[kRunning].add_reasons();
  reason->set_code(v1::WaitReason::CODE_NO_WORKER);
  reason->set_text("no worker handles its type");
  EXPECT_THAT(Run({"task", "wait", kRunning, "--timeout", "10ms"}).err, HasSubstr(" (no worker handles its type); "));
}

TEST_F(CommandsTest, WaitGoesOnWhileTheBrokerRestarts) {
  std::atomic<bool> ended = false;
  std::thread restart([&] {
    // Calls that wait, for seconds.
    const auto waits = [&] {
      const std::vector<std::string> calls = Calls();
      return std::count_if(calls.begin(), calls.end(), [](const std::string& call) {
        return call.starts_with("WaitTask") && absl::StrContains(call, "seconds: ");
      });
    };
    while (waits() < 1 && !ended) std::this_thread::yield();
    broker.Fail("WaitTask", absl::UnavailableError("the broker is stopping"));
    while (waits() < 2 && !ended) std::this_thread::yield();
    broker.Fail("WaitTask", absl::OkStatus());
  });
  const Ran late = Run({"task", "wait", kRunning, "--timeout", "3s"});
  ended = true;
  restart.join();
  EXPECT_EQ(late.code, 5);
  EXPECT_THAT(late.err, HasSubstr("task 0000000004002 did not finish within 3s and is still running"));
  // One that was never reached is told at once.
  broker.Fail("WaitTask", absl::UnavailableError("the broker is stopping"));
  EXPECT_THAT(Run({"task", "wait", kRunning}).err, HasSubstr("is not available: the broker is stopping"));
}

TEST_F(CommandsTest, ResultsArePrintedAsTheyAreOrWrittenToAFile) {
  EXPECT_EQ(Run({"task", "result", kCompleted}).out, "{\"path\": \"reports/a.html\"}");
  testing::TempFolder folder;
  const Ran written = Run({"task", "result", kCompleted, "--out", folder / "result"});
  EXPECT_EQ(written.out, "");
  std::stringstream content;
  content << std::ifstream(folder / "result").rdbuf();
  EXPECT_EQ(content.str(), "{\"path\": \"reports/a.html\"}");
  EXPECT_EQ(Run({"task", "result", kRunning}).code, 6);
  EXPECT_EQ(Run({"task", "result", kDead}).code, 1);
  EXPECT_EQ(Run({"task", "result", kCompleted, "--out", folder / "no/such/folder"}).code, 1);
}

TEST_F(CommandsTest, BinaryPayloadsAreKeptFromTerminals) {
  EXPECT_EQ(Run({"task", "payload", kDead}).out, "\x01\x02 not text");
  is_terminal = true;
  const Ran refused = Run({"task", "payload", kDead});
  EXPECT_EQ(refused.code, 2);
  EXPECT_EQ(refused.err,
            "penstock: the payload (11 B of application/x-protobuf) is binary and cannot be shown on a terminal; use "
            "--out FILE\n");
  EXPECT_EQ(Run({"task", "payload", kRunning}).out, "{\"files\": []}\n");
}

TEST_F(CommandsTest, TailPrintsLogLinesAndSaysTheStateElsewhere) {
  const Ran ran = Run({"task", "tail", kCompleted});
  EXPECT_EQ(ran.code, 0);
  EXPECT_EQ(ran.out, "07:44:20.000  reading 30 suites\n07:44:21.000  red\n");
  EXPECT_EQ(ran.err, "-- task 0000000004000 completed\n");
  is_terminal = true;
  EXPECT_THAT(Run({"task", "tail", kCompleted}).out, HasSubstr("  red\n"));
  const Ran running = Run({"task", "tail", kRunning, "--timeout", "10ms"});
  EXPECT_EQ(running.code, 5);
  EXPECT_THAT(
      running.err,
      StartsWith("-- task 0000000004002 running, attempt 1 on reporter@host8, 40% 12 of 30 suites, 1m 28s left\n"));
}

TEST_F(CommandsTest, CancelSaysWhatBecameOfEachTask) {
  const Ran ran = Run({"task", "cancel", kScheduled, kRunning, kDead, "--reason", "wrong"});
  EXPECT_EQ(ran.code, 7);
  EXPECT_EQ(ran.out, "task 0000000004003 cancelled\ntask 0000000004002 is running; cancellation requested\n");
  EXPECT_EQ(ran.err, "penstock: 0000000004001: the task is finished\n");
}

TEST_F(CommandsTest, EnqueueSendsEveryFieldAndPrintsTheId) {
  const Ran ran = Run({"enqueue",
                       "mail",
                       "mail.send",
                       "{}",
                       "--priority",
                       "9",
                       "--delay",
                       "10m",
                       "--expire-in",
                       "1h",
                       "--run-timeout",
                       "2m",
                       "--life-timeout",
                       "2h",
                       "--max-attempts",
                       "5",
                       "--backoff",
                       "exponential",
                       "--initial-backoff",
                       "500ms",
                       "--multiplier",
                       "3",
                       "--max-backoff",
                       "1m",
                       "--jitter",
                       "0.5",
                       "--unique-key",
                       "k",
                       "--unique-window",
                       "1d",
                       "--retention",
                       "7d",
                       "--header",
                       "a=b=c",
                       "--header",
                       "d=",
                       "--tag",
                       "x",
                       "--tag",
                       "y",
                       "--content-type",
                       "application/json",
                       "--request-id",
                       "r1"});
  EXPECT_EQ(ran.code, 0) << ran.err;
  EXPECT_EQ(ran.out, "0000000008000\n");
  EXPECT_THAT(
      Calls(),
      ElementsAre("Enqueue request_id: \"r1\" task { queue: \"mail\" type: \"mail.send\" payload: \"{}\" content_type: "
                  "\"application/json\" headers { key: \"a\" value: \"b=c\" } headers { key: \"d\" value: \"\" } "
                  "priority: 9 delay { "
                  "seconds: 600 } run_timeout { seconds: 120 } retry_policy { "
                  "max_attempts: 5 "
                  "initial_backoff { nanos: 500000000 } multiplier: 3 max_backoff { seconds: 60 } jitter: 0.5 backoff: "
                  "BACKOFF_EXPONENTIAL } "
                  "unique_key { key: "
                  "\"k\" window { seconds: 86400 } } result_retention { seconds: 604800 } tags: \"x\" tags: \"y\" "
                  "life_timeout { "
                  "seconds: 7200 } start_within { seconds: 3000 } }"));
}

// penstock-worker and traced programs say their trace so.
TEST_F(CommandsTest, EnqueueBelongsToTheTraceOfItsEnvironment) {
  constexpr char kTrace[] = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
  setenv("TRACEPARENT", kTrace, 1);
  EXPECT_EQ(Run({"enqueue", "q", "t"}).code, 0);
  EXPECT_THAT(Calls().back(), HasSubstr(std::string("headers { key: \"traceparent\" value: \"") + kTrace + "\" }"));
  EXPECT_EQ(Run({"enqueue", "q", "t", "--header", "traceparent=mine"}).code, 0);
  EXPECT_THAT(Calls().back(), AllOf(HasSubstr("\"mine\""), Not(HasSubstr(kTrace))));
  setenv("TRACEPARENT", "nonsense", 1);
  EXPECT_EQ(Run({"enqueue", "q", "t"}).code, 0);
  EXPECT_THAT(Calls().back(), Not(HasSubstr("headers")));
  unsetenv("TRACEPARENT");
}

TEST_F(CommandsTest, AnUpdateOfATaskSendsWhatWasGivenAndNoMore) {
  const Ran ran =
      Run({"task",    "update",         kScheduled, "--payload",      "{}", "--header",   "a=b=c", "--tag",
           "x",       "--start-within", "5m",       "--life-timeout", "2h", "--priority", "9",     "--worker-label",
           "gpu=yes", "--group",        "",         "--cost",         "3",  "--revision", "0"});
  EXPECT_EQ(ran.code, 0) << ran.err;
  EXPECT_EQ(ran.out, "task 0000000004003 updated (revision 1), runs in 1h (2027-01-15T09:00:00.000Z)\n");
  EXPECT_EQ(
      Calls().back(),
      "UpdateTask task_id: \"0000000004003\" spec { payload: \"{}\" headers { key: \"a\" value: \"b=c\" } priority: 9 "
      "tags: \"x\" cost: 3 life_timeout { seconds: 7200 } start_within { seconds: 300 } worker_labels { key: "
      "\"gpu\" value: \"yes\" } } update_mask { paths: \"cost\" paths: \"group\" paths: \"headers\" paths: "
      "\"life_timeout\" paths: \"payload\" paths: \"priority\" paths: \"start_within\" paths: \"tags\" paths: "
      "\"worker_labels\" } revision: 0");
  const Ran cleared =
      Run({"task", "update", kScheduled, "--clear", "worker-labels", "--clear", "expire-at", "-o", "name"});
  EXPECT_EQ(cleared.out, "0000000004003\n") << cleared.err;
  EXPECT_EQ(
      Calls().back(),
      "UpdateTask task_id: \"0000000004003\" spec { } update_mask { paths: \"expire_time\" paths: \"worker_labels\" }");
}

TEST_F(CommandsTest, AnUpdateOfATaskKeepsTheRestOfItsRetryPolicy) {
  EXPECT_EQ(Run({"task", "update", kScheduled, "--max-attempts", "50"}).code, 0);
  EXPECT_THAT(Calls(), ElementsAre("UpdateTask task_id: \"0000000004003\" spec { retry_policy { max_attempts: 50 } } "
                                   "update_mask { paths: \"retry_policy.max_attempts\" }"));
  EXPECT_EQ(Run({"task", "update", kScheduled, "--max-attempts", "50", "--clear", "retry-policy"}).code, 0);
  EXPECT_THAT(Calls().back(), HasSubstr("paths: \"retry_policy.jitter\" paths: \"retry_policy.max_attempts\""));
}

TEST_F(CommandsTest, WrongUpdatesOfTasksSayWhatWouldBeRight) {
  const std::vector<std::pair<std::vector<std::string>, std::string>> cases = {
      {{}, "penstock: nothing to update; specify a field, for example --priority 9\n"},
      {{"--clear", "priority"},
       "penstock: --clear: 'priority' is invalid; expected one of "
       "headers|tags|worker-labels|retry-policy|expire-at|named-costs\n"},
      {{"--start-within", "1m", "--expire-at", "2027-01-16T08:00:00Z"},
       "penstock: use either --start-within or --expire-at, not both\n"},
      {{"--header", "x"}, "penstock: --header: 'x' is invalid; expected KEY=VALUE\n"},
      {{"--backoff", "fixed", "--multiplier", "2"},
       "penstock: --multiplier: applies only to exponential backoff; omit it\n"},
  };
  for (const auto& [options, error] : cases) {
    std::vector<std::string> arguments = {"task", "update", kScheduled};
    arguments.insert(arguments.end(), options.begin(), options.end());
    const Ran ran = Run(arguments);
    EXPECT_EQ(ran.code, 2);
    EXPECT_THAT(ran.err, HasSubstr(error));
  }
  EXPECT_THAT(Calls(), IsEmpty());
}

TEST_F(CommandsTest, TasksAreDeletedOneByOne) {
  const Ran ran = Run({"task", "delete", kScheduled, "0000000009999", kDead});
  EXPECT_EQ(ran.code, 7);
  EXPECT_EQ(ran.out, "task 0000000004003 deleted\ntask 0000000004001 deleted\n");
  EXPECT_EQ(ran.err, "penstock: 0000000009999: task 0000000009999 not found\n");
}

TEST_F(CommandsTest, EnqueueTakesOneWayToExpire) {
  EXPECT_EQ(Run({"enqueue", "q", "t", "--start-within", "1m"}).code, 0);
  EXPECT_THAT(Calls(), ElementsAre("Enqueue task { queue: \"q\" type: \"t\" start_within { seconds: 60 } }"));
  for (const char* other : {"--expire-in", "--expire-at"}) {
    const Ran ran =
        Run({"enqueue", "q", "t", "--start-within", "1m", other, other[9] == 'i' ? "1h" : "2027-01-16T08:00:00Z"});
    EXPECT_EQ(ran.code, 2);
    EXPECT_THAT(ran.err, HasSubstr("--start-within cannot be used with --expire-at or --expire-in"));
  }
  EXPECT_EQ(Run({"enqueue", "q", "t", "--backoff", "linear", "--multiplier", "3"}).code, 2);
  EXPECT_EQ(Run({"enqueue", "q", "t", "--backoff", "slowly"}).code, 2);
}

TEST_F(CommandsTest, CheckpointsArePrinted) {
  EXPECT_EQ(Run({"task", "checkpoint", kRunning}).out, "suite 12");
  const Ran none = Run({"task", "checkpoint", kScheduled});
  EXPECT_EQ(none.code, 3);
  EXPECT_EQ(none.err, "penstock: task 0000000004003 has no checkpoint\n");
  EXPECT_EQ(Run({"task", "checkpoint", kCompleted}).code, 6);
}

TEST_F(CommandsTest, EnqueueTakesThePayloadFromAFileOrStandardInput) {
  testing::TempFolder folder;
  std::ofstream(folder / "payload") << "from a file";
  EXPECT_EQ(Run({"enqueue", "q", "t", "--file", folder / "payload"}).code, 0);
  input = "from a pipe\n";
  EXPECT_EQ(Run({"enqueue", "q", "t", "--file", "-", "--run-at", "2027-01-16T08:00:00+01:00"}).code, 0);
  EXPECT_THAT(
      Calls(),
      ElementsAre(
          "Enqueue task { queue: \"q\" type: \"t\" payload: \"from a file\" }",
          "Enqueue task { queue: \"q\" type: \"t\" payload: \"from a pipe\\n\" run_time { seconds: 1800082800 } }"));
  EXPECT_EQ(Run({"enqueue", "q", "t", "--file", folder / "missing"}).code, 2);
}

TEST_F(CommandsTest, EnqueueCanWaitForTheResult) {
  broker.next_task_id = kCompleted;
  const Ran ran = Run({"enqueue", "reports", "report.generate", "x", "--wait"});
  EXPECT_EQ(ran.code, 0);
  EXPECT_EQ(ran.out, "{\"path\": \"reports/a.html\"}");
  EXPECT_EQ(ran.err, "task 0000000004000\n");
  broker.next_task_id = kDead;
  EXPECT_EQ(Run({"enqueue", "reports", "report.generate", "x", "--wait"}).code, 1);
}

TEST_F(CommandsTest, EveryLineBecomesATask) {
  input = "one\n\ntwo\nthree";
  const Ran ran = Run({"enqueue", "q", "t", "--stdin-lines"});
  EXPECT_EQ(ran.code, 0);
  EXPECT_EQ(ran.out, "");
  EXPECT_THAT(ran.err, StartsWith("enqueued 3 tasks in "));
  EXPECT_THAT(Run({"enqueue", "q", "t", "--stdin-lines", "-o", "name"}).out, MatchesRegex("(0000000000g0[0-2]\n){3}"));
  // Blanks are a payload like any other.
  input = " \t";
  EXPECT_THAT(Run({"enqueue", "q", "t", "--stdin-lines"}).err, StartsWith("enqueued 1 task in "));
}

TEST_F(CommandsTest, LinesOfOtherSystemsAreTheSameLines) {
  for (const char* text :
       {"\xef\xbb\xbfimg/ann.png\r\n\r\nimg/bob.png\r\n", "img/ann.png\rimg/bob.png\r", "img/ann.png\n\nimg/bob.png"}) {
    input = text;
    EXPECT_EQ(Run({"enqueue", "q", "t", "--stdin-lines", "--all-or-none"}).code, 0);
    EXPECT_EQ(
        Calls().back(),
        "EnqueueMany tasks { queue: \"q\" type: \"t\" payload: \"img/ann.png\" } tasks { queue: \"q\" type: \"t\" "
        "payload: \"img/bob.png\" }");
  }
}

TEST_F(CommandsTest, WhatCannotBeReadIsToldAndNothingBehindItGoesIn) {
  const struct {
    std::string text;
    std::string problem;
  } cases[] = {
      {"one\ntwo\n" + std::string(17 << 20, 'x') + "\nfour\n",
       "line 3 is longer than 16 MiB, the most that limits.payload can allow"},
      {std::string("one\ntwo\nth\0ree\nfour\n", 19), "line 3 contains a NUL byte; "},
  };
  for (const auto& c : cases) {
    input = c.text;
    const Ran some = Run({"enqueue", "q", "t", "--stdin-lines"});
    EXPECT_EQ(some.code, 7);
    EXPECT_THAT(some.err, StartsWith("penstock: cannot read standard input: " + c.problem));
    EXPECT_THAT(some.err, HasSubstr("\nenqueued 2 tasks in "));
    const size_t calls = Calls().size();
    const Ran none = Run({"enqueue", "q", "t", "--stdin-lines", "--all-or-none"});
    EXPECT_EQ(none.code, 2);
    EXPECT_THAT(none.err, StartsWith("penstock: cannot read standard input: " + c.problem));
    EXPECT_THAT(none.err, EndsWith("; nothing was enqueued\n"));
    EXPECT_EQ(Calls().size(), calls);
  }
  input_fd = open("/", O_RDONLY);
  EXPECT_EQ(Run({"enqueue", "q", "t", "--stdin-lines"}).code, 2);
  const Ran folder = Run({"enqueue", "q", "t", "--stdin-lines", "--all-or-none"});
  EXPECT_EQ(folder.code, 2);
  EXPECT_EQ(folder.err, "penstock: cannot read standard input: Is a directory; nothing was enqueued\n");
  EXPECT_EQ(Run({"enqueue", "q", "t", "--file", "-"}).err, "penstock: --file: cannot read -: Is a directory\n");
  close(input_fd);
}

TEST_F(CommandsTest, PayloadsOfFilesStayAsTheyAre) {
  testing::TempFolder folder;
  const std::string bytes("\xef\xbb\xbf\0\r\n\xff\x1a\r\n\n", 11);
  std::ofstream(folder / "payload", std::ios::binary) << bytes;
  input = bytes;
  for (const std::string& file : {folder / "payload", std::string("-")}) {
    EXPECT_EQ(Run({"enqueue", "q", "t", "--file", file}).code, 0);
    EXPECT_THAT(Calls().back(), HasSubstr(R"(payload: "\357\273\277\000\r\n\377\032\r\n\n")"));
  }
  std::ofstream(folder / "payload", std::ios::binary) << std::string((16 << 20) + 1, 'x');
  EXPECT_THAT(Run({"enqueue", "q", "t", "--file", folder / "payload"}).err,
              EndsWith("the input is larger than 16 MiB, the most that limits.payload can allow\n"));
}

TEST_F(CommandsTest, LinesGoInAllAtOnceOrNotAtAll) {
  const std::vector<std::string> command = {"enqueue", "q", "t", "--stdin-lines", "--all-or-none"};
  const auto with = [&](std::vector<std::string> more) {
    more.insert(more.begin(), command.begin(), command.end());
    return Run(more);
  };
  input = "one\n\ntwo";
  const Ran ran = with({"--request-id", "r", "--priority", "7"});
  EXPECT_EQ(ran.code, 0);
  EXPECT_EQ(ran.out, "");
  EXPECT_EQ(ran.err, "enqueued 2 tasks atomically\n");
  EXPECT_THAT(Calls(), ElementsAre("EnqueueMany request_id: \"r\" tasks { queue: \"q\" type: \"t\" payload: \"one\" "
                                   "priority: 7 } tasks { queue: \"q\" type: \"t\" payload: \"two\" priority: 7 }"));
  EXPECT_EQ(with({"-o", "name"}).out, "0000000000g00\n0000000000g01\n");

  input = "one\n\nbad\nfour\n";
  const Ran refused = with({});
  EXPECT_EQ(refused.code, 2);
  EXPECT_EQ(refused.err, "penstock: line 3: tasks[1].payload: is bad\n");
  input.clear();
  const size_t calls = Calls().size();
  EXPECT_EQ(with({}).err, "enqueued 0 tasks atomically\n");
  for (int i = 0; i < 10'001; ++i) input += "x\n";
  const Ran more = with({});
  EXPECT_EQ(more.code, 2);
  EXPECT_EQ(
      more.err,
      "penstock: the input exceeds the --all-or-none limit of 10,000 lines or 64 MiB in total; nothing was enqueued\n");
  EXPECT_EQ(Calls().size(), calls) << "nobody was asked";
}

TEST_F(CommandsTest, AnImportStopsAtARejectedLine) {
  input = "one\nbad\nthree\n";
  const Ran ran = Run({"enqueue", "q", "t", "--stdin-lines"});
  EXPECT_EQ(ran.code, 7);
  EXPECT_THAT(ran.err, AllOf(HasSubstr("penstock: line 2 and later lines: "), HasSubstr(": is bad\n"),
                             HasSubstr("enqueued 1 task in "), EndsWith("; resume at line 2\n")));
}

// Over the broker's limits.message: gRPC would end the stream over it.
TEST_F(CommandsTest, ALineThatIsTooLargeIsRefusedLikeOthers) {
  input = "one\n" + std::string(5'000'000, 'x') + "\nthree\n";
  const Ran ran = Run({"enqueue", "q", "t", "--stdin-lines"});
  EXPECT_EQ(ran.code, 7);
  EXPECT_THAT(ran.err, AllOf(HasSubstr("penstock: line 2 and later lines: "), HasSubstr("limits.message"),
                             HasSubstr("enqueued 1 task in "), EndsWith("; resume at line 2\n")));
}

// Advances whenever it is read, so that progress is drawn after every batch.
class RestlessClock : public Clock {
 public:
  Now Read() const override {
    clock_.Advance(absl::Milliseconds(100));
    return clock_.Read();
  }

 private:
  mutable ManualClock clock_;
};

class ProgressTest : public CliFixture {
 protected:
  ProgressTest() {
    console_clock = &restless_;
    for (int i = 0; i < 5'000; ++i) input += "line " + std::to_string(i) + "\n";
  }
  // What stood on standard error's line, one after the other; the last is what stays.
  std::vector<std::string> Lines() {
    const Ran ran = Run({"enqueue", "q", "t", "--stdin-lines"});
    EXPECT_EQ(ran.code, 0);
    EXPECT_EQ(ran.out, "");
    return absl::StrSplit(ran.err, "\r\x1b[K");
  }

  RestlessClock restless_;
};

TEST_F(ProgressTest, ATerminalSeesABarThatGrowsAndGoes) {
  is_terminal = true;
  input_is_file = true;
  const std::vector<std::string> lines = Lines();
  ASSERT_GT(lines.size(), 5u);
  EXPECT_EQ(lines.front(), "");
  EXPECT_THAT(lines.back(), MatchesRegex("enqueued 5,000 tasks in [^\n]*/s\n"));
  int percent_before = 0;
  int tasks_before = 0;
  for (size_t i = 1; i + 1 < lines.size(); ++i) {
    ASSERT_THAT(lines[i], MatchesRegex("\\[#*\\.*\\] [ 0-9]{3}%  [0-9,]+ tasks, [0-9,.]+/s"));
    const size_t end = lines[i].find(']');
    EXPECT_EQ(end, 31u);
    const int percent = std::stoi(lines[i].substr(end + 1));
    const int tasks = std::stoi(absl::StrReplaceAll(lines[i].substr(lines[i].find('%') + 1), {{",", ""}}));
    const int filled = static_cast<int>(std::count(lines[i].begin(), lines[i].end(), '#'));
    EXPECT_NEAR(filled, percent * 0.3, 1.2) << lines[i];  // both are rounded
    EXPECT_GE(percent, percent_before) << lines[i];
    EXPECT_GE(tasks, tasks_before) << lines[i];
    percent_before = percent;
    tasks_before = tasks;
  }
  EXPECT_GE(percent_before, 99);
}

TEST_F(ProgressTest, APipeOfUnknownLengthHasCountsOnly) {
  is_terminal = true;
  const std::vector<std::string> lines = Lines();
  ASSERT_GT(lines.size(), 5u);
  EXPECT_THAT(lines[1], MatchesRegex("[0-9,]+ tasks, [0-9,.]+/s"));
  EXPECT_THAT(lines.back(), StartsWith("enqueued 5,000 tasks in "));
}

TEST_F(ProgressTest, TheBarFitsANarrowTerminal) {
  is_terminal = true;
  input_is_file = true;
  columns = 20;
  const std::vector<std::string> lines = Lines();
  for (size_t i = 1; i + 1 < lines.size(); ++i) ASSERT_EQ(CutLines(lines[i], 20), lines[i]);
}

TEST_F(ProgressTest, OnlyTheEndIsToldWithoutATerminal) {
  input_is_file = true;
  EXPECT_THAT(Lines(), ElementsAre(StartsWith("enqueued 5,000 tasks in ")));
}

}  // namespace
}  // namespace penstock::cli
