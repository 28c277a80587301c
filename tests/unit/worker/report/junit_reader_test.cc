#include "worker/examples/report/junit_reader.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <string>
#include <thread>

#include "common/text.h"
#include "fmt/format.h"
#include "tests/unit/worker/report/read_junit.h"
#include "worker/examples/report/report_model.h"

namespace penstock::report {
namespace {

using ::testing::EndsWith;
using ::testing::HasSubstr;
using ::testing::StartsWith;

// The error of a document that is broken.
std::string Broken(const std::string& text) {
  ReportBuilder builder{ReportLimits()};
  const absl::Status status = ReadInto(&builder, "a.xml", text, 1 << 16);
  EXPECT_EQ(status.code(), absl::StatusCode::kInvalidArgument) << text.substr(0, 200);
  return std::string(ToStd(status.message()));
}

TEST(JunitReaderTest, NestedSuitesAreNamedFromTheOutermost) {
  EXPECT_EQ(ReadSample("nested.xml"),
            "4 tests, 3 passed, 0 failed, 1 errors, 0 skipped, 1.750 s\n"
            "suite Rechnung / Steuer: 1 tests, 1 passed, 0 failed, 0 errors, 0 skipped, 0.250 s\n"
            "suite Rechnung / Steuer / EU: 1 tests, 1 passed, 0 failed, 0 errors, 0 skipped, 0.500 s\n"
            "suite Rechnung: 1 tests, 1 passed, 0 failed, 0 errors, 0 skipped, 1.000 s\n"
            "suite Lager: 1 tests, 0 passed, 0 failed, 1 errors, 0 skipped, 0.000 s\n"
            "error (suite) []  (SetupError): no connection -- could not set the suite up\n");
}

TEST(JunitReaderTest, Latin1BecomesUtf8) {
  ReportBuilder builder{ReportLimits()};
  ASSERT_TRUE(ReadInto(&builder, "n", Sample("nested.xml"), 3).ok());
  const Report report = builder.Build();
  ASSERT_EQ(report.slowest.size(), 3u);
  EXPECT_EQ(report.slowest[2].name, "rundet kaufm\u00e4nnisch");
}

std::string Utf16(std::u16string_view text, bool big_endian) {
  std::string bytes;
  for (const char16_t unit : text) {
    bytes += static_cast<char>(big_endian ? unit / 256 : unit % 256);
    bytes += static_cast<char>(big_endian ? unit % 256 : unit / 256);
  }
  return bytes;
}

std::string Declaring(const std::string& encoding) { return "<?xml version='1.0' encoding='" + encoding + "'?>"; }

TEST(JunitReaderTest, AByteOrderMarkSelectsTheEncoding) {
  const std::u16string_view wide = u"\uFEFF<testsuite name='Тест'><testcase name='a'/></testsuite>";
  for (const std::string& bytes : {Utf16(wide, false), Utf16(wide, true),
                                   std::string("\uFEFF<testsuite name='Тест'><testcase name='a'/></testsuite>")}) {
    for (const size_t piece : {1, 1'000}) {
      ReportBuilder builder{ReportLimits()};
      ASSERT_EQ(ReadInto(&builder, "a.xml", bytes, piece), absl::OkStatus());
      EXPECT_THAT(Print(builder.Build()), HasSubstr("suite Тест: 1 tests, 1 passed"));
    }
  }
}

// In UTF-8, the byte 0xEF would begin a character of three bytes.
TEST(JunitReaderTest, AColorCodeMayFollowAnyLatin1Letter) {
  const std::string bytes =
      Declaring("ISO-8859-1") + "<testsuite name='Hawa\xEF\x1B[0m'><testcase name='a'/></testsuite>";
  ReportBuilder builder{ReportLimits()};
  ASSERT_EQ(ReadInto(&builder, "a.xml", bytes, 1'000), absl::OkStatus());
  EXPECT_THAT(Print(builder.Build()), HasSubstr("suite Hawaï: 1 tests, 1 passed"));
}

TEST(JunitReaderTest, UnreadableBytesAreAnErrorThatNamesTheEncoding) {
  const std::string latin1 = "<testsuite name='Gr\xF6\xDF'/>";
  EXPECT_THAT(Broken(latin1), StartsWith("a.xml:1:20: not well-formed (invalid token); expected XML in UTF-8"));
  EXPECT_THAT(Broken(Declaring("US-ASCII") + latin1), EndsWith("expected XML in US-ASCII"));
  EXPECT_THAT(Broken(Declaring("windows-1252") + latin1), HasSubstr("unsupported encoding 'windows-1252'"));
  EXPECT_THAT(Broken(Declaring("UTF-16") + "<testsuite/>"),
              HasSubstr("declares the encoding 'UTF-16', but has another"));
  EXPECT_THAT(Broken(Utf16(u"\uFEFF<?xml version='1.0' encoding='UTF-8'?><testsuite/>", false)),
              HasSubstr("declares the encoding 'UTF-8', but has another"));
  EXPECT_THAT(Broken(Utf16(u"\uFEFF<testsuite name='\xDC00'/>", false)), HasSubstr("expected XML in UTF-16"));
  for (const bool big_endian : {false, true}) {
    EXPECT_THAT(Broken(Utf16(u"<testsuite/>", big_endian)), EndsWith("UTF-16 with a byte order mark"));
    EXPECT_THAT(Broken(Utf16(u"\uFEFF<testsuite name='\x1B[0m'/>", big_endian)), HasSubstr("without color codes"));
  }
}

TEST(JunitReaderTest, TheDeclarationMustMatchAUtf8ByteOrderMark) {
  for (const size_t piece : {1, 1'000}) {
    const auto read = [piece](const std::string& encoding) {
      ReportBuilder builder{ReportLimits()};
      return ReadInto(&builder, "a.xml", "\uFEFF" + Declaring(encoding) + "<testsuite name='café'/>", piece);
    };
    EXPECT_EQ(read("utf-8"), absl::OkStatus());
    for (const std::string wrong : {"ISO-8859-1", "US-ASCII", "windows-1252"}) {
      EXPECT_THAT(read(wrong).ToString(), HasSubstr("declares the encoding '" + wrong + "', but has another"));
    }
  }
}

TEST(JunitReaderTest, FilterTakesASuiteWithAllInIt) {
  EXPECT_THAT(ReadSample("nested.xml", "Steuer"), StartsWith("2 tests, 2 passed"));
  EXPECT_THAT(ReadSample("nested.xml", "Rechnung / Steuer"), StartsWith("1 tests, 1 passed"));
  EXPECT_THAT(ReadSample("googletest.xml", "LeaseTest"), StartsWith("3 tests, 1 passed, 1 failed"));
  EXPECT_THAT(ReadSample("pytest.xml", "test_mail.TestGroup"), StartsWith("2 tests, 2 passed"));
  EXPECT_THAT(ReadSample("pytest.xml", "pytest"), StartsWith("8 tests"));
  EXPECT_THAT(ReadSample("pytest.xml", "nothing"), StartsWith("0 tests"));
}

TEST(JunitReaderTest, PiecesMayBeCutAnywhere) {
  for (const char* name : {"googletest.xml", "googletest-german.xml", "googletest-setup.xml", "ctest.xml", "pytest.xml",
                           "pytest-teardown.xml", "surefire.xml", "catch2.xml", "boost.xml", "node.xml", "bats.xml",
                           "nested.xml", "hostile.xml"}) {
    ReportBuilder whole{ReportLimits()}, bytes{ReportLimits()};
    ASSERT_TRUE(ReadInto(&whole, name, Sample(name), SIZE_MAX / 2).ok());
    ASSERT_TRUE(ReadInto(&bytes, name, Sample(name), 1).ok());
    EXPECT_EQ(Print(whole.Build()), Print(bytes.Build())) << name;
  }
}

TEST(JunitReaderTest, BrokenXmlIsToldWithThePosition) {
  EXPECT_EQ(Broken("<testsuites>\n  <testsuite>\n  </testcase>\n"), "a.xml:3:5: mismatched tag");
  EXPECT_THAT(Broken("tests: 4\n"), StartsWith("a.xml:1:1: syntax error; expected XML in UTF-8"));
  EXPECT_EQ(
      Broken("<testsuites/>\n<testsuites/>"),
      "a.xml:2:1: unexpected content after the end of the document; pass concatenated documents as separate files");
  EXPECT_EQ(Broken("<testsuites a='1' a='2'/>"), "a.xml:1:19: duplicate attribute");
  EXPECT_THAT(Broken("<testsuite>a & b</testsuite>"),
              StartsWith("a.xml:1:15: not well-formed (invalid token); expected XML in UTF-8"));
  EXPECT_EQ(Broken("\n\n<testsuite>&bomb;</testsuite>"), "a.xml:3:12: undefined entity");
}

TEST(JunitReaderTest, EmptyAndCutOffFilesAreNamed) {
  EXPECT_EQ(Broken(""), "a.xml:1:1: the file is empty");
  EXPECT_EQ(Broken(" \n\n"), "a.xml:3:1: the file is empty");
  EXPECT_EQ(Broken("<testsuites>\n"), "a.xml:2:1: the file is truncated: it ends before its last element is closed");
  for (const char* text :
       {"<?xml version='1.0'?>", "<?xml vers", "<testsuites>\n <testsuite name=\"a\"", "<testsuite><testcase name='a'>",
        "<testsuite><testcase><failure><![CDATA[a", "<testsuite><!-- a", "<testsuite>&am", "<testsuite>&#1",
        "<testsuit", "<testsuite></testsui"}) {
    EXPECT_THAT(Broken(text), EndsWith("it ends before its last element is closed")) << text;
  }
}

TEST(JunitReaderTest, OtherXmlIsRefused) {
  EXPECT_EQ(Broken("<tests><body/></tests>"),
            "a.xml:1:1: this is not JUnit XML: the root element is <tests> instead of <testsuites> or <testsuite>");
  EXPECT_THAT(Broken("<testcase name='a'/>"), HasSubstr("not JUnit XML"));
  EXPECT_THAT(Broken("<testsuite><testcase><testcase/></testcase></testsuite>"),
              HasSubstr("inside another <testcase>"));
}

TEST(JunitReaderTest, DoctypeIsRefusedSoThatEntitiesCannotMultiply) {
  EXPECT_EQ(Broken("<?xml version='1.0'?>\n<!DOCTYPE testsuites [<!ENTITY a 'aaaa'><!ENTITY b '&a;&a;&a;'>]>\n"
                   "<testsuites>&b;</testsuites>"),
            "a.xml:2:22: a DOCTYPE is not allowed in JUnit XML");
  EXPECT_THAT(Broken("<!DOCTYPE t [<!ENTITY x SYSTEM 'file:///etc/passwd'>]><testsuite>&x;</testsuite>"),
              HasSubstr("a DOCTYPE is not allowed"));
}

TEST(JunitReaderTest, DepthIsLimited) {
  std::string text;
  for (int i = 0; i < JunitReader::kDepthMax; ++i) text += "<testsuite>";
  std::string closed = text;
  for (int i = 0; i < JunitReader::kDepthMax; ++i) closed += "</testsuite>";
  ReportBuilder builder{ReportLimits()};
  EXPECT_TRUE(ReadInto(&builder, "a", closed, 4096).ok());
  EXPECT_THAT(Broken(text + "<testsuite>"), EndsWith("elements are nested deeper than 100"));
}

TEST(JunitReaderTest, EndlessTagIsRefusedWithoutKeepingIt) {
  ReportBuilder builder{ReportLimits()};
  JunitReader reader({.name = "a.xml", .encoding = "", .suite_filter = ""}, &builder);
  ASSERT_TRUE(reader.Feed("<testsuite><testcase name=\"").ok());
  const std::string piece(1 << 20, 'x');
  absl::Status status;
  size_t fed = 0;
  while (status.ok() && fed < 4 * JunitReader::kTagBytesMax) {
    status = reader.Feed(piece);
    fed += piece.size();
  }
  EXPECT_EQ(status.code(), absl::StatusCode::kInvalidArgument);
  EXPECT_THAT(std::string(ToStd(status.message())), HasSubstr("a tag is longer than 8 MiB"));
  EXPECT_LE(fed, 2 * JunitReader::kTagBytesMax + piece.size());
}

TEST(JunitReaderTest, LongTagIsRead) {
  ReportBuilder builder{ReportLimits()};
  const std::string text = "<testsuite name='s'><testcase name='t'><failure message='" +
                           std::string(JunitReader::kTagBytesMax - 100, 'x') + "'/></testcase></testsuite>";
  ASSERT_TRUE(ReadInto(&builder, "a.xml", text, 64 << 10).ok());
  const Report report = builder.Build();
  ASSERT_EQ(report.failures.size(), 1u);
  EXPECT_LE(report.failures[0].message.size(), builder.limits().message_bytes + 64);
}

TEST(JunitReaderTest, LongTextsAreReadWithoutLimitAndKeptInPart) {
  ReportBuilder builder{ReportLimits()};
  JunitReader reader({.name = "a.xml", .encoding = "", .suite_filter = ""}, &builder);
  ASSERT_TRUE(reader.Feed("<testsuite name='s'><testcase name='t'><failure>begin ").ok());
  const std::string piece(1 << 20, 'x');
  for (int i = 0; i < 32; ++i) ASSERT_TRUE(reader.Feed(piece).ok());
  ASSERT_TRUE(reader.Feed(" end</failure></testcase></testsuite>").ok());
  ASSERT_TRUE(reader.Finish().ok());
  const Report report = builder.Build();
  ASSERT_EQ(report.failures.size(), 1u);
  EXPECT_LE(report.failures[0].detail.size(), builder.limits().detail_bytes + 64);
  EXPECT_THAT(report.failures[0].detail, StartsWith("begin xxx"));
  EXPECT_THAT(report.failures[0].detail, HasSubstr(" bytes omitted "));
  EXPECT_THAT(report.failures[0].detail, EndsWith("xxx end"));
}

// 200,000 test cases through a pipe: what is kept does not depend on how many passed.
TEST(JunitReaderTest, HugeDocumentIsStreamed) {
  constexpr int kSuites = 2'000, kCases = 100;
  int ends[2];
  ASSERT_EQ(pipe(ends), 0);
  std::thread writer([&] {
    const auto put = [&](std::string_view text) {
      while (!text.empty()) {
        const ssize_t written = write(ends[1], text.data(), text.size());
        if (written <= 0) break;
        text.remove_prefix(static_cast<size_t>(written));
      }
    };
    put("<testsuites>");
    for (int s = 0; s < kSuites; ++s) {
      std::string text = fmt::format("<testsuite name=\"Suite{}\">", s);
      for (int c = 0; c < kCases; ++c) {
        text += fmt::format("<testcase name=\"case{}\" time=\"0.{:03}\">", c, (s + c) % 1000);
        if (c == 7) text += "<failure message=\"wrong\">at line 1</failure>";
        if (c == 8) text += "<skipped/>";
        text += "<system-out>some output of the test</system-out></testcase>\n";
      }
      put(text + "</testsuite>");
    }
    put("</testsuites>");
    close(ends[1]);
  });
  ReportBuilder builder{ReportLimits()};
  JunitReader reader({.name = "pipe", .encoding = "", .suite_filter = ""}, &builder);
  absl::Status status;
  std::string buffer(64 << 10, '\0');
  ssize_t size;
  while ((size = read(ends[0], buffer.data(), buffer.size())) > 0) {
    if (status.ok()) status = reader.Feed(std::string_view(buffer).substr(0, static_cast<size_t>(size)));
  }
  writer.join();
  close(ends[0]);
  ASSERT_TRUE(status.ok()) << status;
  ASSERT_TRUE(reader.Finish().ok());

  const Report report = builder.Build();
  const ReportLimits limits;
  EXPECT_EQ(report.totals.tests, 200'000u);
  EXPECT_EQ(report.totals.failures, 2'000u);
  EXPECT_EQ(report.totals.skipped, 2'000u);
  EXPECT_EQ(report.totals.passed, 196'000u);
  EXPECT_EQ(report.suites.size(), limits.suites);
  EXPECT_EQ(report.suites_left_out, kSuites - limits.suites);
  EXPECT_EQ(report.left_out_totals.tests, 100'000u);
  EXPECT_EQ(report.failures.size(), limits.failures);
  EXPECT_EQ(report.skipped.size(), limits.skipped);
  ASSERT_EQ(report.slowest.size(), limits.slowest);
  EXPECT_EQ(report.slowest[0].time, absl::Milliseconds(999));
  EXPECT_EQ(report.slowest[0].suite, "Suite900");  // The first of equal ones.
}

}  // namespace
}  // namespace penstock::report
