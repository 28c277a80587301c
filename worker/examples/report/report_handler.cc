#include "worker/examples/report/report_handler.h"

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "common/status.h"
#include "common/text.h"
#include "common/units.h"
#include "fmt/format.h"
#include "worker/examples/report/html_text.h"
#include "worker/examples/report/junit_reader.h"
#include "worker/examples/report/report_files.h"
#include "worker/examples/report/report_html.h"
#include "worker/examples/report/report_model.h"
#include "worker/examples/report/report_request.h"
#include "worker/examples/report/report_result.h"

namespace penstock::report {
namespace {

using plugin::Outcome;
using plugin::Task;

constexpr size_t kPieceBytes = 64 << 10;
constexpr double kReadingPercent = 95;  // The rest is rendering and writing.
constexpr size_t kFilesLogged = 100;    // A task's log is small.

class Generation {
 public:
  Generation(const Clock& clock, const ReportRequest& request, Task* task)
      : clock_(clock), request_(request), task_(task), builder_(ReportLimits()) {}

  // The code of an error says what is wrong: see OutcomeOfError.
  absl::StatusOr<Outcome> Run() {
    const std::optional<std::string> directory = task_->OutputDir();
    if (!directory) return absl::UnavailableError("the worker provides no output directory; upgrade penstock-worker");
    RETURN_IF_ERROR(ReadDocuments());
    if (!request_.suite.empty() && builder_.totals().tests == 0) {
      return Outcome::Reject("suite", fmt::format("suite: no test case belongs to suite '{}'", request_.suite));
    }

    task_->Progress(kReadingPercent, "writing " + request_.output);
    Report report = builder_.Build();
    report.title = request_.title;
    report.suite_filter = request_.suite;
    report.generated_at = clock_.Read().wall;
    report.links = request_.links;
    report.documents = request_.files.size() + request_.inline_documents.size();
    const std::string page = RenderHtml(report);
    if (task_->cancelled()) return absl::CancelledError("cancelled before the report was written");
    RETURN_IF_ERROR(WriteNewFile(*directory + "/" + request_.output, page));
    task_->Log(fmt::format("wrote {} ({})", request_.output, FormatSize(page.size())));
    task_->Progress(100, fmt::format("{}, {} failed", ShowCount(report.totals.tests, "test", "tests"),
                                     FormatCount(report.totals.broken())));
    return Outcome::Done(nlohmann::json(Result(report, request_.output)).dump(), "application/json");
  }

 private:
  struct Document {
    std::string name;
    std::string path;       // empty: it stands in the payload
    std::string_view text;  // there
  };

  absl::Status ReadDocuments() {
    // Every file is downloaded first, so that the total size is known.
    std::vector<Document> files;
    for (const std::string& name : request_.files) {
      if (task_->cancelled()) return absl::CancelledError("cancelled while downloading the files");
      const std::optional<std::string> path = task_->InputPath(name);
      if (!path) return absl::UnavailableError("cannot download " + name);
      ASSIGN_OR_RETURN(const InputFile file, InputFile::Open(*path));
      bytes_in_all_ += file.size_bytes();
      files.push_back({name, *path, ""});
    }
    for (const std::string& text : request_.inline_documents) bytes_in_all_ += text.size();

    for (const Document& file : files) RETURN_IF_ERROR(Read(file));
    for (size_t i = 0; i < request_.inline_documents.size(); ++i) {
      RETURN_IF_ERROR(Read({fmt::format("inline[{}]", i), "", request_.inline_documents[i]}));
    }
    return absl::OkStatus();
  }

  absl::Status Read(const Document& document) {
    const uint64_t tests_before = builder_.totals().tests;
    // JSON has made UTF-8 of a text, whatever encoding its first line tells.
    JunitReader::Options options = {.name = document.name,
                                    .encoding = document.path.empty() ? "UTF-8" : "",
                                    .suite_filter = request_.suite,
                                    .look_ahead = nullptr};
    options.look_ahead = [&, ahead = options]() -> absl::StatusOr<DecimalMark> {
      ReportBuilder nowhere{ReportLimits()};
      JunitReader reader(ahead, &nowhere);
      RETURN_IF_ERROR(Feed(document, /*to_the_end=*/false, &reader));
      return reader.decimal_mark();
    };
    JunitReader reader(options, &builder_);
    RETURN_IF_ERROR(Feed(document, /*to_the_end=*/true, &reader));
    RETURN_IF_ERROR(reader.Finish());
    if (documents_read_++ < kFilesLogged) {
      const uint64_t tests = builder_.totals().tests - tests_before;
      task_->Log(fmt::format("read {}: {}", document.name, ShowCount(tests, "test", "tests")));
    }
    return absl::OkStatus();
  }

  // Feeds a document from its beginning: all of it, which is told as progress, or until its decimal mark is known.
  absl::Status Feed(const Document& document, bool to_the_end, JunitReader* reader) {
    std::optional<InputFile> file;
    if (!document.path.empty()) {
      ASSIGN_OR_RETURN(InputFile opened, InputFile::Open(document.path));
      file.emplace(std::move(opened));
    }
    std::vector<char> buffer(kPieceBytes);
    std::string_view rest = document.text;
    while (to_the_end || reader->decimal_mark() == DecimalMark::kUnknown) {
      if (task_->cancelled()) return absl::CancelledError("cancelled while reading " + document.name);
      std::string_view piece = rest.substr(0, kPieceBytes);
      rest.remove_prefix(piece.size());
      if (file) {
        ASSIGN_OR_RETURN(piece, file->Read(buffer.data(), buffer.size()));
      }
      if (piece.empty()) break;
      RETURN_IF_ERROR(reader->Feed(piece));
      if (to_the_end) TellRead(piece.size(), document.name);
    }
    return absl::OkStatus();
  }

  // Only when another whole percent is done, so that the smallest pieces do not flood the host.
  void TellRead(uint64_t bytes, std::string_view document) {
    bytes_read_ += bytes;
    const double part = static_cast<double>(bytes_read_) / static_cast<double>(std::max(bytes_read_, bytes_in_all_));
    if (kReadingPercent * part < percent_told_ + 1) return;
    percent_told_ = kReadingPercent * part;
    task_->Progress(percent_told_,
                    fmt::format("reading {} ({} of {})", document, FormatSize(bytes_read_), FormatSize(bytes_in_all_)));
  }

  static ReportResult Result(const Report& report, const std::string& file) {
    const Totals& totals = report.totals;
    return {.file = file,
            .title = report.title,
            .tests = totals.tests,
            .passed = totals.passed,
            .failures = totals.failures,
            .errors = totals.errors,
            .skipped = totals.skipped,
            .suites = report.suites.size() + report.suites_left_out,
            .seconds = absl::ToDoubleSeconds(totals.time),
            .pass_rate = totals.pass_rate() >= 0 ? nlohmann::json(totals.pass_rate()) : nullptr,
            .flaky = report.flaky,
            .expected_failures = report.expected_failures,
            .warnings = report.warnings};
  }

  const Clock& clock_;
  const ReportRequest& request_;
  Task* const task_;
  ReportBuilder builder_;
  size_t documents_read_ = 0;
  uint64_t bytes_in_all_ = 0;
  uint64_t bytes_read_ = 0;
  double percent_told_ = -1;
};

Outcome OutcomeOfError(const absl::Status& error) {
  std::string message(ToStd(error.message()));
  switch (error.code()) {
    case absl::StatusCode::kInvalidArgument:
      return Outcome::Reject("xml", std::move(message));
    case absl::StatusCode::kFailedPrecondition:
      return Outcome::Reject("file", std::move(message));
    case absl::StatusCode::kCancelled:
      return Outcome::Retry("cancelled", std::move(message));
    default:
      return Outcome::Retry("io", std::move(message));
  }
}

}  // namespace

Outcome GenerateReport(const Clock& clock, Task& task) {
  absl::StatusOr<ReportRequest> request = ParseReportRequest(task.payload());
  if (!request.ok()) return Outcome::Reject("payload", std::string(ToStd(request.status().message())));
  const std::vector<std::string> inputs = task.files();
  for (const std::string& name : request->files) {
    if (std::find(inputs.begin(), inputs.end(), name) != inputs.end()) continue;
    return Outcome::Reject("file", fmt::format("files: the task has no input file '{}'", name));
  }
  if (request->files.empty()) request->files = inputs;
  if (request->files.empty() && request->inline_documents.empty()) {
    return Outcome::Reject("file", "the task has no JUnit XML file; add one with penstock enqueue --attach PATH");
  }
  const absl::StatusOr<Outcome> outcome = Generation(clock, *request, &task).Run();
  return outcome.ok() ? *outcome : OutcomeOfError(outcome.status());
}

}  // namespace penstock::report
