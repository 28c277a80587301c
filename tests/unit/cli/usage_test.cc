// Command lines: help, mistakes, exit codes, completion.

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <map>
#include <set>
#include <sstream>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "client/cli/app.h"
#include "common/status_details.h"
#include "common/version.h"
#include "gmock/gmock.h"
#include "nlohmann/json.hpp"
#include "tests/support/process.h"
#include "tests/support/temp_folder.h"
#include "tests/unit/cli/cli_fixture.h"
#include "yaml-cpp/yaml.h"

namespace penstock::cli {
namespace {

using ::testing::AllOf;
using ::testing::HasSubstr;
using ::testing::Not;
using ::testing::StartsWith;

class UsageTest : public CliFixture {};

TEST_F(UsageTest, HelpHasExamplesFirstAndTheExitCodes) {
  const Ran ran = Run({"--help"});
  EXPECT_EQ(ran.code, 0);
  ExpectGolden("help.txt", ran.out);
  const Ran enqueue = Run({"enqueue", "--help"});
  EXPECT_EQ(enqueue.code, 0);
  ExpectGolden("help_enqueue.txt", enqueue.out);
}

TEST_F(UsageTest, EveryCommandHasHelpWithAnExample) {
  const auto commands = AllCommands();
  ASSERT_GT(commands.size(), 70u);
  for (std::vector<std::string> command : commands) {
    const std::string name = "penstock " + absl::StrJoin(command, " ");
    command.push_back("--help");
    const Ran ran = Run(command);
    EXPECT_EQ(ran.code, 0) << name;
    const size_t examples = ran.out.find("\nExamples:\n  ");
    const size_t usage = ran.out.find("\nUsage: " + name);
    EXPECT_NE(usage, std::string::npos) << ran.out;
    EXPECT_LT(examples, usage) << ran.out;
    // Among the examples, not only below them.
    if (examples < usage) {
      EXPECT_THAT(ran.out.substr(examples, usage - examples), HasSubstr(name));
    }
  }
}

// Whether text is one JSON value after another, at least one.
bool IsJson(const std::string& text) {
  std::istringstream in(text);
  int values = 0;
  while (in >> std::ws && !in.eof()) {
    nlohmann::json value;
    try {
      in >> value;
    } catch (const nlohmann::json::exception&) {
      return false;
    }
    ++values;
  }
  return values > 0;
}

// Whether every line of it is a JSON value. None is a list without items.
bool IsJsonLines(const std::string& text) {
  for (const std::string& line : std::vector<std::string>(absl::StrSplit(text, '\n', absl::SkipEmpty()))) {
    if (!nlohmann::json::accept(line)) return false;
  }
  return true;
}

bool IsYaml(const std::string& text) {
  try {
    const std::vector<YAML::Node> documents = YAML::LoadAll(text);
    return !documents.empty() && std::all_of(documents.begin(), documents.end(),
                                             [](const YAML::Node& node) { return node.IsMap() || node.IsSequence(); });
  } catch (const YAML::Exception&) {
    return false;
  }
}

TEST_F(UsageTest, EveryCommandPrintsJsonAndYaml) {
  // Commands whose output is no data for programs, and why.
  const std::set<std::string> no_data = {
      "completion",   // prints a script
      "top",          // is a screen
      "stats",        // needs a real broker; tested in cli_formats
      "task stream",  // needs a real broker; tested in output_programs
      "bench enqueue",
      "bench drain",
      "bench both",  // load a real broker; their output is tested in bench_test
      "bench latency",
      "bench fill",
      "bench idle",
      // These need a real broker; result_cache_features tests their output.
      "cache get",
      "cache invalidate",
      // These need a real broker; cursors_api tests their output.
      "source list",
      "source get",
      "source ack",
      "source seek",
      "source reset",
      "source delete",
      // These need an access file or write keys; web_commands tests their output.
      "access token",
      "access token create",
      "access token list",
      "access token revoke",
      "access check",
      "access whoami",
      "access quotas",
      "audit",
      "task link",
      "tls init",
      "debug profile",  // needs a metrics port; see tests/release/profiling
      "task download",  // needs a real broker; see tests/features/files
      // These need a spool directory; see spool_test.py.
      "spool status",
      "spool flush",
      // These need a real broker; see cli_workflow_test.py.
      "workflow run",
      "workflow list",
      "workflow get",
      "workflow signal",
      "workflow cancel",
      "workflow retry",
      "workflow move",  // tested in releases_cli
      "bench workflow",
  };
  // What else the others need to be called with. Commands that are not here need nothing.
  const std::string job = "b00063f4e1a2b3c";
  const std::map<std::string, std::vector<std::string>> arguments = {
      {"enqueue", {"mail", "mail.send", "{}"}},
      {"explain", {kScheduled}},
      {"task get", {kCompleted, kDead}},
      {"task cancel", {kScheduled}},
      {"task retry", {kDead}},
      {"task rerun", {kDead}},
      {"task update", {kScheduled, "--priority", "9"}},
      {"task delete", {kScheduled}},
      {"task wait", {kCompleted, kCompleted}},
      {"task result", {kCompleted}},
      {"task tail", {kCompleted}},
      {"task payload", {kScheduled}},
      {"task checkpoint", {kScheduled}},
      {"queue get", {"mail"}},
      {"queue watch", {"mail"}},
      {"queue create", {"mail"}},
      {"queue update", {"mail", "--result-retention", "7d"}},
      {"queue pause", {"mail"}},
      {"queue resume", {"mail"}},
      {"queue drain", {"mail"}},
      {"queue purge", {"mail", "--yes"}},
      {"queue delete", {"mail", "--force", "--yes"}},
      {"dead show", {kDead}},
      {"dead redrive", {"--queue", "mail", "--all"}},
      {"dead purge", {"--queue", "mail", "--all", "--yes"}},
      {"bulk cancel", {"--queue", "mail", "--yes"}},
      {"bulk retry", {"--queue", "mail"}},
      {"bulk move", {"--queue", "mail", "--yes"}},
      {"bulk rerun", {"--queue", "mail", "--yes"}},
      {"bulk delete", {"--queue", "mail", "--yes"}},
      {"bulk get", {job}},
      {"bulk wait", {job}},
      {"bulk stop", {job}},
      {"schedule get", {"nightly"}},
      {"schedule create", {"nightly", "reports", "report.generate", "--every", "1h"}},
      {"schedule update", {"nightly", "--overlap", "skip"}},
      {"schedule pause", {"nightly"}},
      {"schedule resume", {"nightly"}},
      {"schedule run", {"nightly"}},
      {"schedule delete", {"nightly"}},
      {"schedule preview", {"--every", "1h"}},
      {"throttle get", {"mail-api"}},
      {"throttle create", {"mail-api", "--max-running", "10"}},
      {"throttle update", {"mail-api", "--max-running", "20"}},
      {"throttle reset", {"mail-api"}},
      {"throttle delete", {"mail-api"}},
      {"key list", {"orders"}},
      {"key release", {"orders", "customer-42"}},
      {"worker drain", {"mailer@host7"}},
      {"cluster forget", {"c"}},
      {"cluster drain", {"c"}},
      {"cluster undrain", {"c"}},
      {"cluster copies", {"1"}},
      {"cluster salvage", {"a", "--accept-loss"}},
      {"backup verify", {"3"}},
      {"backup delete", {"3", "--yes"}},
  };
  v1::Cluster& cluster = *broker.status.mutable_broker()->mutable_cluster();
  cluster.set_seen_by("a");
  cluster.mutable_data()->set_state(v1::ClusterData::STATE_FITS);
  v1::ClusterBroker& leader = *cluster.add_brokers();
  leader.set_name("a");
  leader.set_role(v1::ClusterBroker::ROLE_LEADS);
  v1::BulkJob& ended = broker.bulk_jobs.emplace_back();
  ended.set_job_id(job);
  ended.set_state(v1::BULK_JOB_STATE_DONE);
  ended.mutable_spec()->set_action(v1::BULK_ACTION_RETRY);
  broker.schedules.emplace_back().set_name("nightly");
  broker.throttles.emplace_back().set_name("mail-api");
  v1::HeldKey key;
  key.set_key("customer-42");
  key.set_task_id(kRunning);
  v1::TaskEvent* event = broker.events.emplace_back().add_events();
  event->set_task_id(kCompleted);
  event->set_state(v1::TASK_STATE_COMPLETED);
  for (v1::Task& task : broker.tasks) {
    if (task.task_id() == kScheduled) task.set_checkpoint("so far");
  }
  broker.explains[kScheduled].set_state(v1::TASK_STATE_SCHEDULED);

  const auto commands = AllCommands();
  std::set<std::string> groups;
  for (const auto& command : commands) {
    if (command.size() > 1) groups.insert(command[0]);
  }
  size_t ran_count = 0;
  for (const std::vector<std::string>& command : commands) {
    const std::string name = absl::StrJoin(command, " ");
    if (groups.contains(name) || no_data.contains(name)) continue;
    std::vector<std::string> call = command;
    if (const auto found = arguments.find(name); found != arguments.end()) {
      call.insert(call.end(), found->second.begin(), found->second.end());
      ++ran_count;
    }
    const struct {
      std::string format;
      bool (*is_it)(const std::string&);
    } formats[] = {{"json", IsJson}, {"jsonl", IsJsonLines}, {"yaml", IsYaml}};
    for (const auto& [format, is_it] : formats) {
      broker.keys = {key};  // a release takes it away
      std::vector<std::string> formatted = call;
      formatted.insert(formatted.end(), {"-o", format, "--timeout", "10s"});
      const Ran ran = Run(formatted);
      // 1: it has something to point out.
      EXPECT_LE(ran.code, 1) << name << ": " << ran.err;
      EXPECT_TRUE(is_it(ran.out)) << name << " -o " << format << " printed:\n" << ran.out << ran.err;
    }
  }
  EXPECT_EQ(ran_count, arguments.size()) << "arguments of a command that is not there";
}

TEST_F(UsageTest, WaitingForSeveralTasksPrintsThemAsGettingThem) {
  for (const char* format : {"json", "jsonl", "yaml", "name"}) {
    const Ran waited = Run({"task", "wait", kCompleted, kDead, "-o", format});
    EXPECT_EQ(waited.out, Run({"task", "get", kCompleted, kDead, "--payload", "-o", format}).out);
    EXPECT_NE(waited.out, "") << format;
  }
}

TEST_F(UsageTest, VersionIsPrinted) {
  EXPECT_EQ(Run({"--version"}).out, std::string("penstock ") + kVersion + "\n");
  EXPECT_EQ(Run({"version"}).out, std::string("penstock ") + kVersion + "\n");
  EXPECT_EQ(Run({"version", "-o", "json"}).out, std::string("{\n  \"version\": \"") + kVersion + "\"\n}\n");
  EXPECT_EQ(Run({"version", "-o", "jsonl"}).out, std::string("{\"version\":\"") + kVersion + "\"}\n");
  EXPECT_EQ(Run({"version", "-o", "yaml"}).out, std::string("version: \"") + kVersion + "\"\n");
  EXPECT_EQ(Run({"version", "-o", "name"}).out, std::string(kVersion) + "\n");
}

TEST_F(UsageTest, MistakesExitWith2AndSayWhatWasMeant) {
  const struct {
    std::vector<std::string> arguments;
    std::string error;
  } cases[] = {
      {{"statsu"}, "penstock: unknown command 'statsu'; did you mean status?\n"},
      {{"queue", "lst"}, "penstock: unknown command 'lst'; did you mean list?\n"},
      {{"queue", "ls"}, "penstock: unknown command 'ls'; did you mean list?\n"},
      {{"task", "logs", "0000000004000"}, "penstock: unknown command 'logs'; did you mean tail?\n"},
      {{"logs"}, "penstock: unknown command 'logs'; did you mean task tail?\n"},
      {{"task", "show", "0000000004000"}, "penstock: unknown command 'show'; did you mean get?\n"},
      {{"dead", "get", "0000000004000"}, "penstock: unknown command 'get'; did you mean show?\n"},
      {{"dead", "retry", "--all"}, "penstock: unknown command 'retry'; did you mean redrive?\n"},
      {{"queue", "redrive"}, "penstock: unknown command 'redrive'\n"},
      {{"queue", "frobnicate"}, "penstock: unknown command 'frobnicate'\n"},
      {{"status", "--outptu", "json"}, "penstock: unknown option '--outptu'; did you mean --output?\n"},
      {{"status", "extra"}, "penstock: unknown argument 'extra'\n"},
      {{"status", "-o", "xml"}, "penstock: --output: 'xml' is invalid; expected one of table|json|jsonl|yaml|name\n"},
      {{"status", "--timeout", "5x"},
       "penstock: --timeout: invalid duration '5x'; expected a value such as 250ms, 30s, 5m, 1h30m or 7d\n"},
      {{"status", "--timeout", "0s"}, "penstock: --timeout: must be at least 1ms, got 0s\n"},
      {{"status", "--watch=0s"}, "penstock: --watch: must be at least 10ms, got 0s\n"},
      {{"top", "--every", "10ms"}, "penstock: --every: must be at least 100ms, got 10ms\n"},
      {{"enqueue", "q", "t", "--file", "/"}, "penstock: --file: cannot read /: Is a directory\n"},
      {{"enqueue", "q", "t", "--file", "/no/such"},
       "penstock: --file: cannot read /no/such: No such file or directory\n"},
      {{"enqueue", "q"}, "penstock: TYPE is required\n"},
      {{"enqueue", "q", "t", "--priority", "10"},
       "penstock: --priority: invalid value '10'; expected a number from 0 to 9\n"},
      {{"enqueue", "q", "t", "--header", "x"}, "penstock: --header: 'x' is invalid; expected KEY=VALUE\n"},
      {{"enqueue", "q", "t", "--header", "X-Trace: 1"},
       "penstock: --header: 'X-Trace: 1' is invalid; expected KEY=VALUE; use X-Trace=1\n"},
      {{"enqueue", "q", "t", "--run-at", "2026-11-22 15:04"},
       "penstock: --run-at: '2026-11-22 15:04' has no time zone; use 2026-11-22T15:04Z for UTC"},
      {{"queue", "create", "q", "--max-waiting-bytes", "much"},
       "penstock: --max-waiting-bytes: invalid size 'much'; expected"},
      {{"enqueue", "q", "t", "--run-at", "noon"}, "penstock: --run-at: invalid time 'noon'; expected a value such as"},
      {{"enqueue", "q", "t", "--delay", "1h", "--expire-in", "10s"},
       "penstock: --expire-in must be longer than --delay, or the task would expire before it is due\n"},
      {{"enqueue", "q", "t", "x", "--stdin-lines"}, "penstock: use only one of PAYLOAD, --file and --stdin-lines\n"},
      {{"enqueue", "q", "t", "x", "--all-or-none"}, "penstock: --all-or-none requires --stdin-lines\n"},
      {{"enqueue", "q", "t", "--stdin-lines", "--request-id", "r"},
       "penstock: --request-id with --stdin-lines requires --all-or-none\n"},
      {{"enqueue", "q!", "t"}, "penstock: QUEUE: may contain only A-Z a-z 0-9 . _ : - /, got 'q!'\n"},
      {{"status", "-o", "name"}, "penstock: this command does not support --output name; choose another format\n"},
      {{"bench", "enqueue", "-o", "name"},
       "penstock: this command does not support --output name; choose another format\n"},
      {{"status", "--tls-cert", "x"}, "penstock: --tls-cert and --tls-key must be used together\n"},
      {{"status", "--tls-ca", "/no/such/file"},
       "penstock: --tls-ca: cannot read /no/such/file: No such file or directory\n"},
      {{"queue", "list", "--limit", "-1"}, "penstock: --limit: invalid value '-1'; expected a number from 0 up\n"},
      {{"task", "list", "--page-token", "x"},
       "penstock: --page-token requires --queue, because each token belongs to one queue\n"},
  };
  for (const auto& c : cases) {
    const Ran ran = Run(c.arguments);
    EXPECT_EQ(ran.code, 2) << c.error;
    EXPECT_EQ(ran.out, "") << c.error;
    EXPECT_THAT(ran.err, StartsWith(c.error));
  }
}

TEST_F(UsageTest, AGroupWithoutACommandShowsItsHelp) {
  const Ran ran = Run({"queue"});
  EXPECT_EQ(ran.code, 2);
  EXPECT_THAT(ran.err, HasSubstr("Usage: penstock queue COMMAND"));
}

TEST_F(UsageTest, ArgumentsMayBeNamedLikeCommands) {
  const Ran ran = Run({"queue", "get", "status"});
  EXPECT_EQ(ran.code, 3);
  EXPECT_EQ(ran.err, "penstock: queue status not found\n");
  EXPECT_EQ(Run({"enqueue", "list", "get", "queue"}).code, 0);
}

TEST_F(UsageTest, PayloadsAreTakenAsTheyAre) {
  for (const std::string payload : {"{}", "[1,2]", "", "a b", "%%"}) {
    const std::string before = "Enqueue task { queue: \"q\" type: \"t\"";
    EXPECT_EQ(Run({"enqueue", "q", "t", payload}).code, 0);
    EXPECT_EQ(Calls().back(), before + (payload.empty() ? "" : absl::StrCat(" payload: \"", payload, "\"")) + " }");
  }
  EXPECT_EQ(Run({"enqueue", "q", "t", "--priority=1", "--", "--dashes"}).code, 0);
  EXPECT_THAT(Calls().back(), HasSubstr("payload: \"--dashes\""));
}

TEST_F(UsageTest, ValuesAreTakenAsTheyArePrinted) {
  // 1800000000 is 2027-01-15T08:00:00Z.
  const struct {
    std::vector<std::string> arguments;
    std::string call;
  } cases[] = {
      {{"enqueue", "q", "t", "--delay", "1h 30m"}, "delay { seconds: 5400 }"},
      {{"enqueue", "q", "t", "--run-at", "2027-01-15 09:00:00+01:00"}, "run_time { seconds: 1800000000 }"},
      {{"enqueue", "q", "t", "--header", "X-Trace = 1"}, "headers { key: \"X-Trace\" value: \"1\" }"},
      {{"enqueue", "q", "t", "--header", "a= b = c"}, "headers { key: \"a\" value: \" b = c\" }"},
      {{"queue", "create", "q", "--max-waiting-bytes", "1.5 GiB", "--max-waiting", "1,000"},
       "max_waiting: 1000 max_waiting_bytes: 1610612736"},
      {{"throttle", "create", "x", "--rate", "1,000/1m 30s"}, "tasks: 1000 period { seconds: 90 }"},
      {{"queue", "create", "q", "--durability", "Relaxed"}, "DURABILITY_RELAXED"},
      {{"queue", "create", "q", "--group-weight", "acme = 2"}, "group_weights { key: \"acme\" value: 2 }"},
      {{"queue", "create", "q", "--group-weight", "a=b=2"}, "group_weights { key: \"a=b\" value: 2 }"},
      {{"task", "list", "--queue", "mail", "--limit", "1,000"}, "page_size: 1000"},
      {{"task", "list", "--queue", "mail", "--limit", "010"}, "page_size: 10"},
  };
  for (const auto& c : cases) {
    const Ran ran = Run(c.arguments);
    EXPECT_EQ(ran.code, 0) << ran.err;
    EXPECT_THAT(Calls().back(), HasSubstr(c.call));
  }
  EXPECT_EQ(Run({"task", "list", "--created-after", "2m 5s ago"}).code, 0);
  // Every time that a task's story shows.
  const std::string story = Run({"task", "get", kScheduled}).out;
  const size_t due = story.find("due ");
  const size_t begin = story.find('(', due) + 1;
  const std::string time = story.substr(begin, story.find(')', begin) - begin);
  EXPECT_EQ(Run({"enqueue", "q", "t", "--run-at", time}).code, 0) << story;
  EXPECT_THAT(Calls().back(), HasSubstr("run_time { seconds: 1800003600 }"));
}

TEST_F(UsageTest, AStepThatNotEveryCronTakesIsExplained) {
  const Ran ran = Run({"schedule", "preview", "--cron", "5/20 * * * *"});
  EXPECT_EQ(ran.code, 0);
  EXPECT_EQ(ran.err, "minute 5/20 means 5-59/20, as in Quartz; Vixie cron ignores such a step\n");
  EXPECT_EQ(Run({"schedule", "preview", "--cron", "5-59/20 * * * *"}).err, "");
}

TEST_F(UsageTest, TheEnvironmentSetsWhatTheCommandLineDoesNot) {
  setenv("PENSTOCK_OUTPUT", "name", 1);
  EXPECT_EQ(Run({"queue", "list"}).out, "mail\nreports\n");
  EXPECT_THAT(Run({"queue", "list", "-o", "jsonl"}).out, StartsWith("{"));
  setenv("PENSTOCK_OUTPUT", "xml", 1);
  EXPECT_EQ(Run({"queue", "list"}).code, 2);
}

TEST_F(UsageTest, OnlyTheCommandsOfAnUpgradeWorkWithAnOlderBroker) {
  broker.Fail("GetProtocol", absl::UnimplementedError(""));
  for (const std::vector<std::string>& command : std::vector<std::vector<std::string>>{
           {"enqueue", "mail", "mail.send"}, {"queue", "list"}, {"queue", "pause", "mail"}, {"status"}}) {
    const Ran ran = Run(command);
    EXPECT_EQ(ran.code, 6) << command[0];
    EXPECT_THAT(ran.err, ::testing::HasSubstr("upgrade the broker first"));
  }
  EXPECT_THAT(Calls(), ::testing::IsEmpty());
  EXPECT_THAT(Run({"cluster", "status"}).err, Not(HasSubstr("upgrade the broker first")));
}

TEST_F(UsageTest, ExitCodesFollowTheStatusOfTheBroker) {
  const struct {
    absl::Status status;
    int code;
    std::string error;
  } cases[] = {
      {absl::OkStatus(), 0, ""},
      {absl::InternalError("broken"), 1, "penstock: broken\n"},
      {LimitReached("limits.queues", "too many queues"), 1,
       "penstock: too many queues (limit limits.queues; see penstock limits)\n"},
      {InvalidField("queue.name", "is empty"), 2, "penstock: queue.name: is empty\n"},
      {absl::NotFoundError("no such queue"), 3, "penstock: no such queue\n"},
      {absl::UnauthenticatedError("who are you"), 4,
       "penstock: who are you; provide a token with --token-file, PENSTOCK_TOKEN_FILE or PENSTOCK_TOKEN\n"},
      {absl::PermissionDeniedError("not you"), 4, "penstock: not you\n"},
      {absl::UnavailableError("stopping"), 5,
       "penstock: the broker at localhost:7420 is not available: stopping; try again\n"},
      // Nobody but a broker that stops cancels.
      {absl::CancelledError("CANCELLED"), 5,
       "penstock: the broker at localhost:7420 is not available: the broker cancelled the call and may be shutting "
       "down: CANCELLED; try again\n"},
      {absl::FailedPreconditionError("it has tasks"), 6, "penstock: it has tasks\n"},
      {absl::AlreadyExistsError("it exists"), 6, "penstock: it exists\n"},
      {absl::UnimplementedError("what"), 1,
       "penstock: localhost:7420 does not support this request; check that it is an up-to-date Penstock broker "
       "(what)\n"},
  };
  for (const auto& c : cases) {
    broker.Fail("GetQueue", c.status);
    const Ran ran = Run({"queue", "get", "mail"});
    EXPECT_EQ(ran.code, c.code) << c.status;
    EXPECT_EQ(ran.err, c.error);
  }
}

// gRPC refuses it, with words of its own, before the broker sees it.
TEST_F(UsageTest, AMessageOverTheBrokersLimitIsARefusedArgument) {
  const std::string payload(5'000'000, 'x');
  testing::TempFolder folder;
  std::ofstream(folder / "payload") << payload;
  const Ran ran = Run({"enqueue", "q", "t", "--file", folder / "payload"});
  EXPECT_EQ(ran.code, 2);
  EXPECT_EQ(ran.err,
            "penstock: the request is 4.77 MiB, which exceeds the broker's maximum message size of 4 MiB (limit "
            "limits.message; see penstock limits)\n");
}

TEST_F(UsageTest, ABrokerThatIsNotThereIsNamedWithWhatToDo) {
  // Port 1 of this machine: nobody listens there.
  const Ran ran = RunAt("127.0.0.1:1", {"status"});
  EXPECT_EQ(ran.code, 5);
  EXPECT_EQ(ran.err,
            "penstock: cannot reach the broker at localhost:7420: connection refused; check that penstock-broker is "
            "running, or set another address with --endpoint or PENSTOCK_ENDPOINT\n");
  input = "one\ntwo\n";
  const Ran lines = RunAt("127.0.0.1:1", {"enqueue", "q", "t", "--stdin-lines", "--timeout", "300ms"});
  EXPECT_EQ(lines.code, 5);
  EXPECT_THAT(lines.err, StartsWith("penstock: line 1 and later lines: cannot reach the broker at localhost:7420: "));
  EXPECT_THAT(lines.err, HasSubstr("\nenqueued 0 tasks"));
}

TEST_F(UsageTest, CompletionScriptsAreMadeFromTheCommands) {
  const Ran bash = Run({"completion", "bash"});
  EXPECT_EQ(bash.code, 0);
  ExpectGolden("completion.bash", bash.out);
  ExpectGolden("completion.zsh", Run({"completion", "zsh"}).out);
  ExpectGolden("completion.fish", Run({"completion", "fish"}).out);

  testing::TempFolder folder;
  std::ofstream(folder / "completion.bash") << bash.out;
  testing::Process syntax({"bash", "-n", folder / "completion.bash"});
  EXPECT_EQ(syntax.Wait(), 0) << syntax.output();
}

// Stands for penstock in a shell's test: a broker with two queues, two types that workers handle and one that none
// does.
constexpr char kKnownNames[] = R"sh(#!/bin/sh
case "$*" in
  'queue list -o name --limit 0 --timeout 2s') printf '%s\n' mail mail:bulk reports ;;
  'queue list -o name --limit 0 --timeout 2s --endpoint'?'host:1') printf '%s\n' other ;;
  'status -o jsonl --timeout 2s')
    echo '{"queues":[{"stats":{"unhandled_types":["mail:bounce"]}}],"workers":[{"types":["mail:send","report.make"]}]}' ;;
esac
)sh";

// What a shell offers for command lines, whose last word is completed: "line => offers" each.
class CompletionTest : public CliFixture {
 protected:
  CompletionTest() {
    std::ofstream(folder_ / "penstock") << kKnownNames;
    std::filesystem::permissions(folder_ / "penstock", std::filesystem::perms::owner_all);
  }
  // `script` finds the completion at $1, and the program in PATH.
  std::string Ask(const std::string& shell, const std::string& script) {
    std::ofstream(folder_ / "completion") << Run({"completion", shell}).out;
    std::ofstream(folder_ / "test") << script;
    const std::string path = "PATH=" + folder_.path() + ":" + std::getenv("PATH");
    testing::Process process({"env", path, shell, folder_ / "test", folder_ / "completion"});
    EXPECT_EQ(process.Wait(), 0);
    return process.output();
  }

  testing::TempFolder folder_;
};

// Command lines that fish and zsh are asked about in the same way.
constexpr char kLines[] = R"sh('penstock statu' 'penstock enqueue ' 'penstock enqueue --wait --priority 5 mail mail:' \
    'penstock enqueue --file - mail r' 'penstock enqueue mail mail:send ' 'penstock queue pause mail r' \
    'penstock -e host:1 queue get ' 'penstock task list --state run')sh";
constexpr char kOffers[] =
    "penstock statu => status\n"
    "penstock enqueue  => mail mail:bulk reports\n"
    "penstock enqueue --wait --priority 5 mail mail: => mail:bounce mail:send\n"
    "penstock enqueue --file - mail r => report.make\n"
    "penstock enqueue mail mail:send  =>\n"
    "penstock queue pause mail r => reports\n"
    "penstock -e host:1 queue get  => other\n"
    "penstock task list --state run => running\n";

TEST_F(CompletionTest, BashOffersWhatFits) {
  EXPECT_EQ(Ask("bash", R"sh(
    source "$1"
    try() {
      COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); COMPREPLY=()
      _penstock
      echo "$* => ${COMPREPLY[*]}"
    }
    try penstock q
    try penstock queue p
    try penstock -e host : 1 queue get o
    try penstock queue get --broker = host : 1 o
    try penstock task list --state r
    try penstock task list --state = r
    try penstock task list --state =
    try penstock task list --no-
    try penstock -o j
    try penstock completion ''
    try penstock enqueue ''
    try penstock enqueue mail ''
    try penstock enqueue --wait --priority 5 mail r
    try penstock enqueue --file - mail r
    try penstock enqueue mail mail :
    try penstock enqueue mail mail : b
    try penstock enqueue mail mail:b
    try penstock enqueue mail mail : send ''
    try penstock queue pause mail r
    try penstock task list --type ''
  )sh"),
            "penstock q => queue\n"
            "penstock queue p => pause purge\n"
            "penstock -e host : 1 queue get o => other\n"
            "penstock queue get --broker = host : 1 o => other\n"
            "penstock task list --state r => running retryable\n"
            "penstock task list --state = r => running retryable\n"
            "penstock task list --state = => scheduled available running retryable blocked completed cancelled dead\n"
            "penstock task list --no- => --no-headers\n"
            "penstock -o j => json jsonl\n"
            "penstock completion  => bash zsh fish\n"
            "penstock enqueue  => mail mail:bulk reports\n"
            "penstock enqueue mail  => mail:bounce mail:send report.make\n"
            "penstock enqueue --wait --priority 5 mail r => report.make\n"
            "penstock enqueue --file - mail r => report.make\n"
            "penstock enqueue mail mail : => bounce send\n"
            "penstock enqueue mail mail : b => bounce\n"
            "penstock enqueue mail mail:b => mail:bounce\n"
            "penstock enqueue mail mail : send  => \n"
            "penstock queue pause mail r => reports\n"
            "penstock task list --type  => mail:bounce mail:send report.make\n");
}

TEST_F(CompletionTest, FishOffersWhatFits) {
  if (testing::Process({"sh", "-c", "command -v fish"}).Wait() != 0) GTEST_SKIP() << "fish is not installed";
  EXPECT_EQ(Ask("fish", absl::StrCat(R"sh(
    set -gx HOME (dirname $argv[1])
    source $argv[1]
    for line in )sh",
                                     kLines, R"sh(
      echo "$line =>" (complete -C $line | string replace -r '\t.*' '')
    end
  )sh")),
            kOffers);
}

// zsh completes on a terminal only: its functions that offer things are told to print them.
TEST_F(CompletionTest, ZshOffersWhatFits) {
  if (testing::Process({"sh", "-c", "command -v zsh"}).Wait() != 0) GTEST_SKIP() << "zsh is not installed";
  EXPECT_EQ(Ask("zsh", absl::StrCat(R"sh(
    compdef() {}
    compset() { PREFIX=${PREFIX#*=} }
    offer() { print -rn -- " ${(@M)@:#$PREFIX*}" }
    compadd() { offer ${(P)2} }
    _describe() { offer ${${(P)2}%%:*} }
    _files() { print -rn -- ' (files)' }
    source $1
    for line in )sh",
                                    kLines, R"sh( \
        'penstock task list --state=run' 'penstock enqueue --file ' 'penstock task list --no-'; do
      words=("${(@s: :)line}") CURRENT=${#words} PREFIX=${words[-1]}
      print -rn -- "$line =>"
      _penstock
      print
    done
  )sh")),
            absl::StrCat(kOffers,
                         "penstock task list --state=run => running\n"
                         "penstock enqueue --file  => (files)\n"
                         "penstock task list --no- => --no-headers\n"));
}

}  // namespace
}  // namespace penstock::cli
