// Uploads JUnit XML files to a workflow that fans out to one HTML report per file, and joins in one report for the
// whole run. Then downloads the reports. It needs a worker with the report plug-in, on any machine; deploy/demo starts
// one.
//
//   report_demo --broker 127.0.0.1:7420 --out reports results/*.xml

#include <filesystem>
#include <iostream>
#include <string>
#include <system_error>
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

// `pages` has a page for each of `paths`, and then the whole run.
penstock::NewTask ReportWorkflow(const std::vector<std::string>& paths, const std::vector<ReportPage>& pages) {
  // The cache key covers the contents of the files.
  penstock::EnqueueOptions options{.cache = penstock::CacheOptions{.ttl = absl::Minutes(10)}};
  Request whole_run{.title = pages.back().title, .output = pages.back().name, .links = {}};
  std::vector<Request> suites;
  for (size_t i = 0; i < paths.size(); ++i) {
    const ReportPage& page = pages[i];
    options.files.emplace(page.input, penstock::FileSource::Path(paths[i]));
    suites.push_back({page.title, page.name, {Link{whole_run.title, whole_run.output}}, {page.input}});
    whole_run.links.push_back({page.title, page.name});
    whole_run.files.push_back(page.input);
  }
  // Each file is uploaded and stored once, although both steps get it.
  penstock::Workflow flow{.name = "test-report"};
  flow.Add("suites", kReport.AsStep(), {.for_each = "$input", .files_from = {"$input"}});
  flow.Add("whole-run", kReport.With(whole_run), {.depends_on = {"suites"}, .files_from = {"$input"}});
  return flow.ToTask(kReport.queue(), suites, options);
}

// Waits for a task, and saves its report at `path`.
absl::StatusOr<ReportResult> SaveReport(penstock::Client& client, penstock::TaskId task, const std::string& path,
                                        absl::Duration timeout) {
  ASSIGN_OR_RETURN(ReportResult report, kReport.Wait(client, task, timeout));
  RETURN_IF_ERROR(client.DownloadTo(task, report.file, path));
  return report;
}

bool Print(const std::string& title, const std::string& path, const absl::StatusOr<ReportResult>& report) {
  if (!report.ok()) {
    std::cout << title << ": no report: " << report.status().message() << "\n";
    return false;
  }
  std::cout << fmt::format("{:<32} {:>4} tests {:>4} passed {:>3} failed {:>3} skipped {:>8.3f} s  {}\n", title,
                           report->tests, report->passed, report->failures + report->errors, report->skipped,
                           report->seconds, path);
  for (const std::string& warning : report->warnings) std::cout << "  warning: " << warning << "\n";
  return true;
}

absl::Status Run(const std::string& broker, const std::filesystem::path& out, const std::vector<std::string>& files) {
  std::error_code error;
  std::filesystem::create_directories(out, error);
  if (error) return absl::ErrnoToStatus(error.value(), "cannot create the directory " + out.string());
  const std::vector<ReportPage> pages = PagesOf(files);
  ASSIGN_OR_RETURN(const auto client, penstock::Client::Connect(broker));
  const penstock::NewTask task = ReportWorkflow(files, pages);
  ASSIGN_OR_RETURN(const penstock::EnqueueResult workflow, client->Enqueue(task));
  std::cout << "workflow " << workflow.id << " is enqueued for " << pages.size() << " reports" << std::endl;

  std::vector<absl::StatusOr<ReportResult>> reports(pages.size(), absl::NotFoundError("its task does not exist"));
  reports.back() = SaveReport(*client, workflow.id, out / pages.back().name, kReportTimeout * pages.size());
  const penstock::TaskFilter children{.queue = kReport.queue(), .parent = workflow.id};
  penstock::TaskPage listed;
  do {
    ASSIGN_OR_RETURN(listed, client->ListTasks(children, 1'000, listed.next_page_token));
    for (const penstock::TaskInfo& child : listed.tasks) {
      if (!child.parent || !child.parent->index) continue;
      const size_t index = *child.parent->index;
      reports.at(index) = SaveReport(*client, child.id, out / pages.at(index).name, kReportTimeout);
    }
  } while (!listed.next_page_token.empty());
  size_t generated = 0;
  for (size_t i = 0; i < pages.size(); ++i) generated += Print(pages[i].title, out / pages[i].name, reports[i]) ? 1 : 0;
  std::cout << generated << " of " << pages.size() << " reports were downloaded to " << out.string() << std::endl;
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
  CLI::App app("Run a workflow of report.generate tasks and download the reports.", "report_demo");
  std::string broker = "127.0.0.1:7420";
  std::string out = "reports";
  std::vector<std::string> files;
  app.add_option("--broker", broker, "host:port of the broker")->capture_default_str();
  app.add_option("--out", out, "Output directory for the reports")->capture_default_str();
  app.add_option("files", files, "JUnit XML files")->required()->check(CLI::ExistingFile);
  CLI11_PARSE(app, argc, argv);
  // Parent directories distinguish files with the same name.
  for (std::string& file : files) file = std::filesystem::absolute(file).lexically_normal().string();
  const absl::Status status = Run(broker, std::filesystem::absolute(out).lexically_normal(), files);
  if (!status.ok()) std::cerr << "report_demo: " << status.message() << "\n";
  return status.ok() ? 0 : 1;
}
