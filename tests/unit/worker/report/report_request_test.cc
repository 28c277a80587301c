#include "worker/examples/report/report_request.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "common/text.h"

namespace penstock::report {
namespace {

using ::testing::HasSubstr;
using ::testing::StartsWith;

std::string Refusal(std::string_view text) {
  const absl::StatusOr<ReportRequest> request = ParseReportRequest(text);
  EXPECT_EQ(request.status().code(), absl::StatusCode::kInvalidArgument) << text;
  return std::string(ToStd(request.status().message()));
}

TEST(ReportRequestTest, ReadsEveryField) {
  const absl::StatusOr<ReportRequest> request =
      ParseReportRequest(R"({"title":"T","files":["a.xml","b.xml"],"inline":["<x/>"],"suite":"S","output":"r.html"})");
  ASSERT_TRUE(request.ok()) << request.status();
  EXPECT_EQ(request->title, "T");
  EXPECT_EQ(request->files, (std::vector<std::string>{"a.xml", "b.xml"}));
  EXPECT_EQ(request->inline_documents, (std::vector<std::string>{"<x/>"}));
  EXPECT_EQ(request->suite, "S");
  EXPECT_EQ(request->output, "r.html");
}

TEST(ReportRequestTest, WrongFieldsAreNamed) {
  EXPECT_THAT(Refusal("{\"title\":\xff}"), StartsWith("payload: is not valid JSON: "));
  EXPECT_EQ(Refusal("[]"), "payload: must be a JSON object, not array");
  EXPECT_EQ(Refusal(R"({"tite":1})"),
            "tite: unknown field; expected one of title, files, inline, suite, output, links");
  EXPECT_EQ(Refusal(R"({"title":1})"), "title: must be a string, not number");
  EXPECT_EQ(Refusal(R"({"title":")" + std::string(257, 'x') + "\"}"), "title: must be at most 256 bytes");
  EXPECT_EQ(Refusal(R"({"files":"/a"})"), "files: must be a list of strings, not string");
  EXPECT_EQ(Refusal(R"({"files":["/a",7]})"), "files[1]: must be a string, not number");
}

TEST(ReportRequestTest, PathsAreRejectedWithTheirReplacement) {
  for (const std::string path : {"/srv/a.xml", "file:///srv/a.xml", "../a", "..", "", "a\\u0000b"}) {
    EXPECT_THAT(Refusal(R"({"files":[")" + path + "\"]}"), HasSubstr("penstock enqueue --attach PATH"));
    EXPECT_THAT(Refusal(R"({"output":")" + path + "\"}"), HasSubstr("penstock task download"));
  }
}

TEST(ReportRequestTest, LinksNameFilesBesideThePage) {
  const auto links = [](const std::string& text) { return R"({"links":)" + text + "}"; };
  const absl::StatusOr<ReportRequest> request =
      ParseReportRequest(links(R"([{"title":"A","page":"a.html"},{"page":"b.html"}])"));
  ASSERT_TRUE(request.ok()) << request.status();
  ASSERT_EQ(request->links.size(), 2u);
  EXPECT_EQ(request->links[0].title, "A");
  EXPECT_EQ(request->links[1].title, "b.html");
  EXPECT_EQ(Refusal(links("{}")), "links: must be a list, not object");
  EXPECT_EQ(Refusal(links("[7]")), "links[0]: must be a JSON object, not number");
  EXPECT_EQ(Refusal(links(R"([{"title":7}])")), "links[0]: title: must be a string, not number");
  EXPECT_EQ(Refusal(links(R"([{"page":"../b.html"}])")),
            "links[0]: page: must be the name of a file in the report's directory");
}

TEST(ReportRequestTest, EveryFieldHasADefault) {
  EXPECT_EQ(ParseReportRequest(R"({"suite":"S"})")->title, "S");
  EXPECT_EQ(ParseReportRequest("")->title, "Test report");
  EXPECT_EQ(ParseReportRequest("")->output, "report.html");
}

}  // namespace
}  // namespace penstock::report
