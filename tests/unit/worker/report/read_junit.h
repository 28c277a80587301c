#ifndef PENSTOCK_TESTS_UNIT_WORKER_REPORT_READ_JUNIT_H_
#define PENSTOCK_TESTS_UNIT_WORKER_REPORT_READ_JUNIT_H_

// Reads JUnit documents for tests, and prints what came of them.

#include <gtest/gtest.h>

#include <fstream>
#include <sstream>
#include <string>
#include <string_view>

#include "common/text.h"
#include "fmt/format.h"
#include "tests/support/project_paths.h"
#include "worker/examples/report/junit_reader.h"
#include "worker/examples/report/report_model.h"

namespace penstock::report {

// A file of tests/testdata/junit.
inline std::string Sample(const std::string& name) {
  std::ifstream file(SourcePath("tests/testdata/junit/" + name), std::ios::binary);
  EXPECT_TRUE(file.good()) << name;
  std::ostringstream text;
  text << file.rdbuf();
  return text.str();
}

inline absl::Status Feed(std::string_view text, size_t piece_size, JunitReader* reader) {
  for (size_t begin = 0; begin < text.size(); begin += piece_size) {
    const absl::Status status = reader->Feed(text.substr(begin, piece_size));
    if (!status.ok()) return status;
  }
  return reader->Finish();
}

inline absl::Status ReadInto(ReportBuilder* builder, const std::string& name, const std::string& text,
                             size_t piece_size = SIZE_MAX / 2, const std::string& suite = "") {
  JunitReader::Options options = {.name = name, .encoding = "", .suite_filter = suite, .look_ahead = nullptr};
  options.look_ahead = [&text, piece_size, ahead = options]() -> absl::StatusOr<DecimalMark> {
    ReportBuilder nowhere{ReportLimits()};
    JunitReader reader(ahead, &nowhere);
    const absl::Status status = Feed(text, piece_size, &reader);
    if (!status.ok()) return status;
    return reader.decimal_mark();
  };
  JunitReader reader(options, builder);
  return Feed(text, piece_size, &reader);
}

inline std::string InLine(std::string text) {
  size_t at = 0;
  while ((at = text.find('\n', at)) != std::string::npos) text.replace(at, 1, "|");
  return text;
}

inline std::string Print(const Totals& totals) {
  return fmt::format("{} tests, {} passed, {} failed, {} errors, {} skipped, {:.3f} s", totals.tests, totals.passed,
                     totals.failures, totals.errors, totals.skipped, absl::ToDoubleSeconds(totals.time));
}

inline std::string Print(const Report& report) {
  std::string text = Print(report.totals) + "\n";
  for (const Suite& suite : report.suites) text += fmt::format("suite {}: {}\n", suite.name, Print(suite.totals));
  for (const TestCase& test : report.failures) {
    text += fmt::format("{} {} [{}] {} ({}): {} -- {}\n", test.outcome == CaseOutcome::kError ? "error" : "failed",
                        test.name, test.class_name, test.location, test.error_type, InLine(test.message),
                        InLine(test.detail));
  }
  for (const TestCase& test : report.skipped) {
    text += fmt::format("{} {}: {}\n", test.expected_failure ? "expected" : "skipped", test.name, InLine(test.message));
  }
  if (report.flaky > 0) text += fmt::format("flaky: {}\n", report.flaky);
  for (const std::string& warning : report.warnings) {
    text += fmt::format("{}: {}\n", report.may_hide_failures ? "WARNING" : "warning", warning);
  }
  return text;
}

// What a document comes to, or why it is refused.
inline std::string Read(const std::string& text, const std::string& name = "a.xml", const std::string& suite = "") {
  ReportBuilder builder{ReportLimits()};
  const absl::Status status = ReadInto(&builder, name, text, 1 << 16, suite);
  return status.ok() ? Print(builder.Build()) : std::string(ToStd(status.message()));
}

inline std::string ReadSample(const std::string& name, const std::string& suite = "") {
  return Read(Sample(name), name, suite);
}

// The first line of that.
inline std::string Count(const std::string& text) {
  const std::string read = Read(text);
  return read.substr(0, read.find('\n'));
}

}  // namespace penstock::report

#endif  // PENSTOCK_TESTS_UNIT_WORKER_REPORT_READ_JUNIT_H_
