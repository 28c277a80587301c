// Runs a workflow that fans out to one HTML report per JUnit XML file, and joins in one report for the whole run. It
// needs a worker with the report plug-in; deploy/demo starts everything.
//
//   report_demo --broker 127.0.0.1:7420 --out reports results/*.xml

#include <filesystem>
#include <iostream>
#include <optional>
#include <string>
#include <vector>

#include "CLI/CLI.hpp"
#include "absl/time/time.h"
#include "client/client.h"
#include "client/examples/report_demo_pages.h"
#include "fmt/core.h"
#include "nlohmann/json.hpp"

namespace {

using nlohmann::json;

constexpr char kQueue[] = "reports";
constexpr absl::Duration kReportTimeout = absl::Minutes(5);

// `links`: other reports that the page shall link to.
json ReportRequest(const ReportPage& page, const std::filesystem::path& out, const json& links) {
  json files = json::array();
  for (const std::string& file : page.files) files.push_back(PathText(file));
  return {{"title", page.title}, {"files", files}, {"output", PathText(out / page.name)}, {"links", links}};
}

json LinkTo(const ReportPage& page) { return {{"title", page.title}, {"page", page.name}}; }

// The last of `pages` is the whole run.
penstock::NewTask ReportWorkflow(const std::vector<ReportPage>& pages, const std::string& out) {
  json suites = json::array();
  json links = json::array();
  for (size_t i = 0; i + 1 < pages.size(); ++i) {
    suites.push_back(ReportRequest(pages[i], out, json::array({LinkTo(pages.back())})));
    links.push_back(LinkTo(pages[i]));
  }
  // With keep_input, completed children can still be listed by their parent.
  penstock::NewTask report{.type = "report.generate",
                           .options = {.keep_input = true, .content_type = "application/json"}};
  penstock::Workflow flow{.name = "test-report"};
  flow.Add("suites", report, {.for_each = "$input"});
  // The join reads the files itself, because their stack traces can exceed the size limit of a result.
  report.payload = ReportRequest(pages.back(), out, links).dump();
  flow.Add("whole-run", report, {.depends_on = {"suites"}});
  penstock::NewTask task = flow.ToTask(kQueue, suites.dump(), {.content_type = "application/json"});
  task.options.cache = penstock::CacheOptions{.ttl = absl::Hours(1)};
  return task;
}

// The result of each child of the workflow's fan-out, in input order.
absl::StatusOr<std::vector<absl::StatusOr<std::string>>> SuiteResults(penstock::Client& client,
                                                                      penstock::TaskId workflow, size_t suites) {
  std::vector<absl::StatusOr<std::string>> results(suites, absl::NotFoundError("its task does not exist"));
  std::string token;
  do {
    const absl::StatusOr<penstock::TaskPage> page =
        client.ListTasks({.queue = kQueue, .parent = workflow}, 1'000, token);
    if (!page.ok()) return page.status();
    for (const penstock::TaskInfo& child : page->tasks) {
      if (!child.parent || !child.parent->index) continue;
      results.at(*child.parent->index) = client.Wait<std::string>(child.id, kReportTimeout);
    }
    token = page->next_page_token;
  } while (!token.empty());
  return results;
}

// Prints what became of a report. The result's fields stand in worker/examples/report/report_handler.h.
bool Print(const std::string& title, const absl::StatusOr<std::string>& result) {
  if (!result.ok()) {
    std::cout << fmt::format("{}: no report: {}", title, result.status().ToString()) << std::endl;
    return false;
  }
  const json report = json::parse(*result, nullptr, /*allow_exceptions=*/false);
  if (!report.is_object()) {
    std::cout << fmt::format("{}: the result is not JSON", title) << std::endl;
    return false;
  }
  const int failed = report.value("failures", 0) + report.value("errors", 0);
  std::cout << fmt::format("{:<32} {:>4} tests {:>4} passed {:>3} failed {:>3} skipped {:>8.3f} s  {}", title,
                           report.value("tests", 0), report.value("passed", 0), failed, report.value("skipped", 0),
                           report.value("seconds", 0.0), report.value("path", ""))
            << std::endl;
  for (const json& warning : report.value("warnings", json::array())) {
    std::cout << "  warning: " << warning.get<std::string>() << std::endl;
  }
  return true;
}

// Requests the same reports again. Returns whether the result cache served them.
bool Repeat(penstock::Client& client, const penstock::NewTask& task) {
  const absl::StatusOr<penstock::FetchResult> again = client.Fetch(task, kReportTimeout);
  if (!again.ok() || !again->cache || again->cache->status != penstock::CacheInfo::Status::kHit) {
    std::cerr << "report_demo: the repeated request was not a cache hit: " << again.status().ToString() << std::endl;
    return false;
  }
  std::cout << fmt::format("a repeated request was served from the cache: the result of {}, with no new task",
                           again->id.ToString())
            << std::endl;
  return true;
}

int Run(const std::string& broker, const std::string& out, const std::vector<std::string>& files) {
  auto client = penstock::Client::Connect(broker);
  if (!client.ok()) {
    std::cerr << "report_demo: " << client.status().ToString() << std::endl;
    return 1;
  }
  const std::vector<ReportPage> pages = PagesOf(files);
  const penstock::NewTask task = ReportWorkflow(pages, out);
  // The cache key covers the names of the files, but their contents may have changed since the last run.
  if (const absl::Status status = (*client)->InvalidateCacheFor(task).status(); !status.ok()) {
    std::cerr << "report_demo: cannot invalidate the cache: " << status.ToString() << std::endl;
    return 1;
  }
  const absl::StatusOr<penstock::EnqueueResult> workflow = (*client)->Enqueue(task);
  if (!workflow.ok()) {
    std::cerr << "report_demo: cannot enqueue: " << workflow.status().ToString() << std::endl;
    return 1;
  }
  std::cout << fmt::format("workflow {} is enqueued for {} reports", workflow->id.ToString(), pages.size())
            << std::endl;

  const absl::StatusOr<std::string> whole = (*client)->Wait<std::string>(workflow->id, kReportTimeout * pages.size());
  auto results = SuiteResults(**client, workflow->id, files.size());
  if (!results.ok()) {
    std::cerr << "report_demo: cannot list the reports: " << results.status().ToString() << std::endl;
    return 1;
  }
  results->push_back(whole);
  size_t made = 0;
  for (size_t i = 0; i < pages.size(); ++i) {
    if (Print(pages[i].title, (*results)[i])) ++made;
  }
  std::cout << fmt::format("{} of {} reports were generated in {}", made, pages.size(), out) << std::endl;
  return made == pages.size() && Repeat(**client, task) ? 0 : 1;
}

}  // namespace

int main(int argc, char** argv) {
  CLI::App app("Run a workflow of report.generate tasks and wait for the reports.", "report_demo");
  std::string broker = "127.0.0.1:7420";
  std::string out = "reports";
  std::vector<std::string> files;
  app.add_option("--broker", broker, "host:port of the broker")->capture_default_str();
  app.add_option("--out", out, "Output directory for the reports")->capture_default_str();
  app.add_option("files", files, "JUnit XML files")->required()->check(CLI::ExistingFile);
  CLI11_PARSE(app, argc, argv);
  // The worker has another working folder.
  for (std::string& file : files) file = std::filesystem::absolute(file).lexically_normal().string();
  return Run(broker, std::filesystem::absolute(out).lexically_normal().string(), files);
}
