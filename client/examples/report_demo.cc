// Runs a workflow that fans out to one HTML report per JUnit XML file, and joins in one report for the whole run. It
// needs a worker with the report plug-in; deploy/demo starts everything.
//
//   report_demo --broker 127.0.0.1:7420 --out reports results/*.xml

#include <filesystem>
#include <iostream>
#include <string>
#include <vector>

#include "CLI/CLI.hpp"
#include "client/examples/report_demo_pages.h"
#include "client/json.h"
#include "client/typed/task_definition.h"
#include "common/status.h"
#include "fmt/core.h"
#include "worker/examples/report/report_result.h"

namespace {

using penstock::report::ReportResult;

struct Link {
  std::string title, page;
};
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Link, title, page)

// The demo's part of the payload in worker/examples/report/report_request.h.
struct Request {
  std::string title, output;
  std::vector<Link> links;
  std::vector<std::string> files = {};
};
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(Request, title, output, links, files)

// With keep_input, completed children can still be listed by their parent.
const penstock::TaskDefinition<Request, ReportResult> kReport("reports", "report.generate", {.keep_input = true});
constexpr absl::Duration kReportTimeout = absl::Minutes(5);

// The last of `pages` is the whole run.
penstock::NewTask ReportWorkflow(const std::vector<ReportPage>& pages, const std::filesystem::path& out) {
  const auto request_for = [&](const ReportPage& page, const std::vector<Link>& links) {
    Request request{.title = page.title, .output = PathText(out / page.name), .links = links};
    for (const std::string& file : page.files) request.files.push_back(PathText(file));
    return request;
  };
  std::vector<Request> suites;
  std::vector<Link> links;
  for (size_t i = 0; i + 1 < pages.size(); ++i) {
    suites.push_back(request_for(pages[i], {Link{pages.back().title, pages.back().name}}));
    links.push_back({pages[i].title, pages[i].name});
  }
  penstock::Workflow flow{.name = "test-report"};
  flow.Add("suites", kReport.AsStep(), {.for_each = "$input"});
  // The join reads the files itself, because their stack traces can exceed the size limit of a result.
  flow.Add("whole-run", kReport.With(request_for(pages.back(), links)), {.depends_on = {"suites"}});
  return flow.ToTask(kReport.queue(), suites, {.cache = penstock::CacheOptions{.ttl = absl::Hours(1)}});
}

bool Print(const std::string& title, const absl::StatusOr<ReportResult>& report) {
  if (!report.ok()) {
    std::cout << title << ": no report: " << report.status() << "\n";
    return false;
  }
  std::cout << fmt::format("{:<32} {:>4} tests {:>4} passed {:>3} failed {:>3} skipped {:>8.3f} s  {}\n", title,
                           report->tests, report->passed, report->failures + report->errors, report->skipped,
                           report->seconds, report->path);
  for (const std::string& warning : report->warnings) std::cout << "  warning: " << warning << "\n";
  return true;
}

absl::Status Run(const std::string& broker, const std::string& out, const std::vector<ReportPage>& pages) {
  ASSIGN_OR_RETURN(const auto client, penstock::Client::Connect(broker));
  const penstock::NewTask task = ReportWorkflow(pages, out);
  // The cache key covers the names of the files, but their contents may have changed since the last run.
  RETURN_IF_ERROR(client->InvalidateCacheFor(task).status());
  ASSIGN_OR_RETURN(const penstock::EnqueueResult workflow, client->Enqueue(task));
  std::cout << "workflow " << workflow.id << " is enqueued for " << pages.size() << " reports" << std::endl;

  std::vector<absl::StatusOr<ReportResult>> reports(pages.size(), absl::NotFoundError("its task does not exist"));
  reports.back() = kReport.Wait(*client, workflow.id, kReportTimeout * pages.size());
  const penstock::TaskFilter children{.queue = kReport.queue(), .parent = workflow.id};
  penstock::TaskPage listed;
  do {
    ASSIGN_OR_RETURN(listed, client->ListTasks(children, 1'000, listed.next_page_token));
    for (const penstock::TaskInfo& child : listed.tasks) {
      if (!child.parent || !child.parent->index) continue;
      reports.at(*child.parent->index) = kReport.Wait(*client, child.id, kReportTimeout);
    }
  } while (!listed.next_page_token.empty());
  size_t generated = 0;
  for (size_t i = 0; i < pages.size(); ++i) generated += Print(pages[i].title, reports[i]) ? 1 : 0;
  std::cout << generated << " of " << pages.size() << " reports were generated in " << out << std::endl;
  if (generated < pages.size()) return absl::AbortedError("some reports are missing");

  ASSIGN_OR_RETURN(const penstock::FetchResult again, client->Fetch(task, kReportTimeout));
  if (!again.cache || again.cache->status != penstock::CacheInfo::Status::kHit) {
    return absl::InternalError("the repeated request was not a cache hit");
  }
  std::cout << "a repeated request was served from the cache: the result of " << again.id << ", with no new task\n";
  return absl::OkStatus();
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
  const absl::Status status = Run(broker, std::filesystem::absolute(out).lexically_normal(), PagesOf(files));
  if (!status.ok()) std::cerr << "report_demo: " << status << "\n";
  return status.ok() ? 0 : 1;
}
