#include "worker/examples/report/document_kind.h"

#include <utility>

#include "absl/strings/ascii.h"
#include "common/text.h"
#include "fmt/format.h"
#include "worker/examples/report/junit_elements.h"
#include "worker/examples/report/report_model.h"

namespace penstock::report {
namespace {

using Kind = std::pair<std::string_view, std::string_view>;  // what tells it, and what it is

constexpr Kind kPacked[] = {
    {"\x1F\x8B", "gzip"}, {"PK\x03\x04", "zip"}, {"BZh", "bzip2"}, {"\x28\xB5\x2F\xFD", "zstd"}, {"\xFD\x37zXZ", "xz"}};

constexpr Kind kTexts[] = {{"{", "JSON"},
                           {"[{", "JSON"},
                           {"[\n", "JSON"},
                           {"[\r", "JSON"},
                           {"<!doctype html", "an HTML page"},
                           {"<html", "an HTML page"},
                           {"tap version", "TAP, the output of a test program"},
                           {"1..", "TAP, the output of a test program"},
                           {"ok ", "TAP, the output of a test program"},
                           {"not ok ", "TAP, the output of a test program"},
                           {"%pdf", "a PDF"}};

struct Root {
  std::string_view name;
  std::string_view what;
  std::string_view option;  // by which the same tool writes JUnit XML
};

constexpr Root kRoots[] = {
    {"html", "an HTML page", ""},
    {"test-run", "NUnit 3 output", "--result='FILE;transform=nunit3-junit.xslt'"},
    {"test-results", "NUnit 2 output", ""},
    {"assemblies", "xUnit.net output", "-junit FILE"},
    {"assembly", "xUnit.net output", "-junit FILE"},
    {"TestRun", "Visual Studio (trx) output", "--logger junit, from the JunitXml.TestLogger package"},
    {"Site", "CTest output for CDash", "--output-junit FILE"},
    {"Catch", "Catch2 output", "--reporter junit"},
    {"Catch2TestRun", "Catch2 output", "--reporter junit"},
    {"doctest", "doctest output", "--reporters=junit"},
    {"TestLog", "a Boost.Test log", "--log_format=JUNIT"},
    {"TestResult", "a Boost.Test report", "--log_format=JUNIT"},
    {"testng-results", "TestNG output", ""},
    {"robot", "Robot Framework output", "--xunit FILE"},
    {"coverage", "a coverage report", ""},
    {"report", "a JaCoCo coverage report", ""},
    {"checkstyle", "Checkstyle output", ""}};

}  // namespace

std::string WhatElseBeginsWith(std::string_view bytes, std::string_view text) {
  for (const auto& [mark, name] : kPacked) {
    if (bytes.starts_with(mark)) return fmt::format("this file is compressed with {}; decompress it first", name);
  }
  text = Trim(text);
  const std::string small = absl::AsciiStrToLower(ToAbsl(text.substr(0, 20)));
  for (const auto& [beginning, name] : kTexts) {
    if (small.starts_with(beginning)) return fmt::format("this is {}, not JUnit XML", name);
  }
  if (text.empty() || text[0] == '<') return "";
  return fmt::format("this is not XML: it begins with '{}'", CutUtf8(Trim(text.substr(0, text.find('\n'))), 40));
}

std::string WhatElseHasRoot(std::string_view root) {
  for (const Root& known : kRoots) {
    if (root != known.name) continue;
    std::string text = fmt::format("this is {}, not JUnit XML", known.what);
    if (!known.option.empty()) text += fmt::format("; generate JUnit XML with {}", known.option);
    return text;
  }
  return fmt::format("this is not JUnit XML: the root element is <{}> instead of <testsuites> or <testsuite>",
                     CutUtf8(root, 100));
}

}  // namespace penstock::report
