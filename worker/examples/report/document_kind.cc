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
    {"test-run", "a result of NUnit 3", "--result='FILE;transform=nunit3-junit.xslt'"},
    {"test-results", "a result of NUnit 2", ""},
    {"assemblies", "a result of xUnit.net", "-junit FILE"},
    {"assembly", "a result of xUnit.net", "-junit FILE"},
    {"TestRun", "a result of Visual Studio (trx)", "--logger junit, of the package JunitXml.TestLogger"},
    {"Site", "a result of CTest for CDash", "--output-junit FILE"},
    {"Catch", "a result of Catch2", "--reporter junit"},
    {"Catch2TestRun", "a result of Catch2", "--reporter junit"},
    {"doctest", "a result of doctest", "--reporters=junit"},
    {"TestLog", "a log of Boost.Test", "--log_format=JUNIT"},
    {"TestResult", "a result of Boost.Test", "--log_format=JUNIT"},
    {"testng-results", "a result of TestNG", ""},
    {"robot", "a result of Robot Framework", "--xunit FILE"},
    {"coverage", "a coverage report", ""},
    {"report", "a coverage report of JaCoCo", ""},
    {"checkstyle", "a result of Checkstyle", ""}};

}  // namespace

std::string WhatElseBeginsWith(std::string_view bytes, std::string_view text) {
  for (const auto& [mark, name] : kPacked) {
    if (bytes.starts_with(mark)) return fmt::format("this is packed by {}: unpack it first", name);
  }
  text = Trim(text);
  const std::string small = absl::AsciiStrToLower(ToAbsl(text.substr(0, 20)));
  for (const auto& [beginning, name] : kTexts) {
    if (small.starts_with(beginning)) return fmt::format("this is {}, not JUnit XML", name);
  }
  if (text.empty() || text[0] == '<') return "";
  return fmt::format("this is no XML: it begins with '{}'", CutUtf8(Trim(text.substr(0, text.find('\n'))), 40));
}

std::string WhatElseHasRoot(std::string_view root) {
  for (const Root& known : kRoots) {
    if (root != known.name) continue;
    std::string text = fmt::format("this is {}, not JUnit XML", known.what);
    if (!known.option.empty()) text += fmt::format(", which it writes by {}", known.option);
    return text;
  }
  return fmt::format("this is no JUnit XML: the root element is <{}> instead of <testsuites> or <testsuite>",
                     CutUtf8(root, 100));
}

}  // namespace penstock::report
