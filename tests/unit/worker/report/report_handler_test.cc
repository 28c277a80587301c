#include "worker/examples/report/report_handler.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <deque>
#include <map>
#include <nlohmann/json.hpp>
#include <string>
#include <thread>
#include <vector>

#include "fmt/format.h"
#include "tests/support/plugin_paths.h"
#include "tests/support/project_paths.h"
#include "tests/unit/worker/report/fake_host.h"
#include "tests/unit/worker/report/temp_folder.h"

namespace penstock::report {
namespace {

using nlohmann::json;
using ::testing::ElementsAre;
using ::testing::EndsWith;
using ::testing::HasSubstr;
using ::testing::StartsWith;

// All through the C ABI of the plug-in that is shipped.
class ReportHandlerTest : public ::testing::Test {
 protected:
  void SetUp() override { ASSERT_EQ(host_.result(), 0) << host_.error(); }

  static std::string Sample(const std::string& name) { return SourcePath("tests/testdata/junit/" + name); }

  void AddSample(const std::string& name) { inputs_[name] = Sample(name); }
  void AddFile(const std::string& name, const std::string& xml) { inputs_[name] = input_folder_.Write(name, xml); }

  void Run(const json& payload, FakeRun* run) { RunText(payload.dump(), run); }
  void RunText(const std::string& payload, FakeRun* run) {
    FakeTask task;
    task.payload = payload;
    run->inputs = inputs_;
    if (run->output_dir.empty()) run->output_dir = folder_.path();
    host_.Run(task, run);
    EXPECT_EQ(run->outcomes_told, 1);
  }
  // "outcome label: text"
  std::string Outcome(const json& payload = json::object()) {
    FakeRun run;
    Run(payload, &run);
    return run.outcome + " " + run.label + ": " + run.text;
  }

  const FakeHost host_{ReportPluginPath()};
  const TempFolder folder_;  // the output directory
  const TempFolder input_folder_;
  std::map<std::string, std::string> inputs_;
};

TEST_F(ReportHandlerTest, PluginTellsItsNameAndType) {
  EXPECT_EQ(host_.name(), "report");
  EXPECT_THAT(host_.types(), ElementsAre("report.generate"));
}

TEST_F(ReportHandlerTest, WritesThePageAndReturnsTheTotals) {
  FakeRun run;
  AddSample("googletest.xml");
  AddSample("surefire.xml");
  Run({{"title", "Nightly run"}}, &run);
  ASSERT_EQ(run.outcome, "done") << run.text;
  EXPECT_EQ(run.label, "application/json");
  json result = json::parse(run.text);
  EXPECT_NEAR(result["seconds"].get<double>(), 1236.042, 1e-6);
  EXPECT_NEAR(result["pass_rate"].get<double>(), 8.0 / 12, 1e-9);
  result.erase("seconds");
  result.erase("pass_rate");
  EXPECT_EQ(result, (json{{"file", "report.html"},
                          {"title", "Nightly run"},
                          {"tests", 15},
                          {"passed", 8},
                          {"failures", 3},
                          {"errors", 1},
                          {"skipped", 3},
                          {"suites", 4},
                          {"flaky", 1},
                          {"expected_failures", 0},
                          {"warnings", json::array()}}));
  const std::string page = folder_.Read("report.html");
  EXPECT_THAT(page, StartsWith("<!DOCTYPE html>"));
  EXPECT_THAT(page, EndsWith("</html>\n"));
  EXPECT_THAT(page, HasSubstr("refusesNegative"));

  ASSERT_EQ(run.log.size(), 3u);
  EXPECT_EQ(run.log[0], "read googletest.xml: 9 tests");
  EXPECT_EQ(run.log[1], "read surefire.xml: 6 tests");
  EXPECT_THAT(run.log[2], StartsWith("wrote report.html"));
  double last = 0;
  for (const auto& [percent, text] : run.progress) {
    EXPECT_GE(percent, last);
    last = percent;
  }
  EXPECT_EQ(run.progress.back(), (std::pair<double, std::string>(100, "15 tests, 4 failed")));
}

TEST_F(ReportHandlerTest, InlineDocumentsAreReadAsUtf8) {
  const std::string xml =
      "<?xml version=\"1.0\" encoding=\"ISO-8859-1\"?><testsuite name='Größe'><testcase name='a' "
      "time='1'/></testsuite>";
  FakeRun run;
  Run({{"inline", {xml}}, {"suite", "Größe"}, {"output", "r.html"}}, &run);
  ASSERT_EQ(run.outcome, "done") << run.text;
  EXPECT_EQ(json::parse(run.text)["tests"], 1);
  EXPECT_THAT(folder_.Read("r.html"), HasSubstr("Größe"));
}

TEST_F(ReportHandlerTest, WarningsAreInTheResult) {
  FakeRun run;
  AddFile("a.xml", "<testsuite name='s' tests='6' failures='1'/>");
  RunText("", &run);
  ASSERT_EQ(run.outcome, "done") << run.text;
  const json result = json::parse(run.text);
  EXPECT_EQ(result["failures"], 1);
  EXPECT_EQ(result["warnings"],
            json::array({"a.xml: suite s declares 6 tests and 1 failure, but lists none of them. They "
                         "are counted as declared."}));
}

// The first time can be read once the last one is known.
TEST_F(ReportHandlerTest, TimesAreReadByTheWholeDocument) {
  std::string xml = "<testsuite name='s'><testcase name='first' time='1,234'/>";
  for (int i = 0; i < 5'000; ++i) xml += fmt::format("<testcase name='case number {}' time='0'/>", i);
  xml += "<testcase name='last' time='0,25'/></testsuite>";
  const auto check = [&](const json& payload) {
    FakeRun run;
    Run(payload, &run);
    ASSERT_EQ(run.outcome, "done") << run.text;
    EXPECT_NEAR(json::parse(run.text)["seconds"].get<double>(), 1.484, 1e-9);
    EXPECT_EQ(json::parse(run.text)["warnings"], json::array());
  };
  check({{"inline", {xml}}, {"output", "inline.html"}});
  AddFile("a.xml", xml);
  check(json::object());
}

TEST_F(ReportHandlerTest, FilesSelectsAmongTheInputs) {
  AddSample("googletest.xml");
  AddFile("other.xml", "not XML");
  EXPECT_THAT(Outcome({{"files", {"googletest.xml"}}}), HasSubstr("\"tests\":9"));
}

TEST_F(ReportHandlerTest, EqualInputAndTimeGiveEqualPages) {
  const ManualClock clock;
  std::string pages[2];
  for (std::string& page : pages) {
    const TempFolder output;
    const penstock_text name = PENSTOCK_TEXT("a.xml");
    penstock_task view = {};
    view.struct_size = sizeof(view);
    view.file_count = 1;
    view.file_names = &name;
    FakeRun record;
    record.inputs["a.xml"] = Sample("pytest.xml");
    record.output_dir = output.path();
    const penstock_run run = FakeHost::RunFunctions(&record);
    plugin::Task task(view, run);
    GenerateReport(clock, task).Tell(run);
    EXPECT_EQ(record.outcome, "done") << record.text;
    page = output.Read("report.html");
  }
  EXPECT_EQ(pages[0], pages[1]);
  EXPECT_THAT(pages[0], HasSubstr("2027-01-15 at 08:00 UTC"));
}

TEST_F(ReportHandlerTest, NoTestRanIsNoPassRate) {
  FakeRun run;
  Run({{"inline", {"<testsuites/>"}}}, &run);
  ASSERT_EQ(run.outcome, "done") << run.text;
  EXPECT_TRUE(json::parse(run.text)["pass_rate"].is_null());
}

TEST_F(ReportHandlerTest, BrokenXmlIsRejectedWithThePosition) {
  EXPECT_EQ(Outcome({{"inline", {"<testsuite"}}}),
            "reject xml: inline[0]:1:1: the file is truncated: it ends before its last element is closed");
  AddSample("ctest.xml");
  AddFile("invalid.xml", "<testsuites>\n  <testsuite name='a'>\n  </testsuites>\n");
  EXPECT_EQ(Outcome(), "reject xml: invalid.xml:3:5: mismatched tag");
  EXPECT_THAT(folder_.List(), ElementsAre());
}

TEST_F(ReportHandlerTest, WrongPayloadIsRejectedWithTheField) {
  EXPECT_THAT(Outcome({{"files", {Sample("ctest.xml")}}}), StartsWith("reject payload: files[0]: must be the name"));
  FakeRun run;
  RunText("no json", &run);
  EXPECT_EQ(run.outcome, "reject");
  EXPECT_THAT(run.text, StartsWith("payload: is not valid JSON"));
}

TEST_F(ReportHandlerTest, MissingFileIsRejectedBeforeAnythingIsRead) {
  EXPECT_THAT(Outcome(), StartsWith("reject file: the task has no JUnit XML file"));
  AddSample("ctest.xml");
  FakeRun run;
  Run({{"files", json::array({"ctest.xml", "a.xml"})}}, &run);
  EXPECT_EQ(run.outcome + " " + run.label + ": " + run.text, "reject file: files: the task has no input file 'a.xml'");
  EXPECT_TRUE(run.log.empty());
}

TEST_F(ReportHandlerTest, AWorkerWithoutFilesIsToldToUpgrade) {
  FakeTask task;
  task.payload = R"({"inline": ["<testsuites/>"]})";
  FakeRun run;
  host_.Run(task, &run);
  EXPECT_EQ(run.outcome, "retry");
  EXPECT_THAT(run.text, HasSubstr("upgrade penstock-worker"));
}

TEST_F(ReportHandlerTest, UnknownSuiteIsRejected) {
  AddSample("ctest.xml");
  EXPECT_EQ(Outcome({{"suite", "none"}}), "reject suite: suite: no test case belongs to suite 'none'");
}

TEST_F(ReportHandlerTest, CancellationStopsTheReadingAndWritesNothing) {
  std::string xml = "<testsuite name='s'>";
  for (int i = 0; i < 50'000; ++i) xml += fmt::format("<testcase name='case{}'/>", i);
  AddFile("big.xml", xml + "</testsuite>");
  FakeRun run;
  // Cancelled once some of it was read.
  run.cancelled = [](const FakeRun& so_far) { return so_far.progress.size() >= 2; };
  RunText("", &run);
  EXPECT_EQ(run.outcome, "retry");
  EXPECT_EQ(run.label, "cancelled");
  EXPECT_EQ(run.progress.size(), 2u);
  EXPECT_THAT(folder_.List(), ElementsAre());
}

TEST_F(ReportHandlerTest, ProgressIsReportedNoMoreThanOnceAPercent) {
  std::string xml = "<testsuite name='s'>";
  for (int i = 0; i < 400'000; ++i) xml += fmt::format("<testcase name='case number {}'/>", i);
  AddFile("big.xml", xml + "</testsuite>");
  FakeRun run;
  RunText("", &run);
  EXPECT_EQ(run.outcome, "done");
  EXPECT_GT(run.progress.size(), 50u);
  EXPECT_LE(run.progress.size(), 98u);
}

TEST_F(ReportHandlerTest, SeveralTasksRunAtOnce) {
  AddSample("googletest.xml");
  std::vector<FakeRun> runs(4);
  std::deque<TempFolder> outputs;
  std::vector<std::thread> threads;
  for (FakeRun& run : runs) {
    run.output_dir = outputs.emplace_back().path();
    threads.emplace_back([this, &run] { RunText("", &run); });
  }
  for (std::thread& thread : threads) thread.join();
  for (const FakeRun& run : runs) EXPECT_EQ(run.outcome, "done") << run.text;
  for (const TempFolder& output : outputs) EXPECT_THAT(output.List(), ElementsAre("report.html"));
}

TEST(ReportPluginTest, WrongOptionsRefuseThePlugin) {
  const FakeHost host(ReportPluginPath(), R"({"folders":["/srv"]})");
  EXPECT_NE(host.result(), 0);
  EXPECT_THAT(host.error(), StartsWith("options: remove them"));
}

}  // namespace
}  // namespace penstock::report
