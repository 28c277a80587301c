#include "worker/examples/report/case_time.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/unit/worker/report/read_junit.h"

namespace penstock::report {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

double Seconds(std::string_view text, DecimalMark mark = DecimalMark::kUnknown) {
  const std::optional<absl::Duration> time = ParseCaseTime(text, mark);
  return time.has_value() ? absl::ToDoubleSeconds(*time) : -1;
}

TEST(ParseCaseTimeTest, ReadsTheNotationsOfTheWorld) {
  EXPECT_DOUBLE_EQ(Seconds("0.001"), 0.001);
  EXPECT_DOUBLE_EQ(Seconds("12"), 12);
  EXPECT_DOUBLE_EQ(Seconds(" 1.5\n"), 1.5);
  EXPECT_DOUBLE_EQ(Seconds("1e-3"), 0.001);
  EXPECT_DOUBLE_EQ(Seconds("9,3e-05"), 0.000093);
  EXPECT_DOUBLE_EQ(Seconds("1,234.5"), 1234.5);
  EXPECT_DOUBLE_EQ(Seconds("1.234,5"), 1234.5);
  EXPECT_DOUBLE_EQ(Seconds("1,234,567.5"), 1234567.5);
  EXPECT_DOUBLE_EQ(Seconds("1.234.567"), 1234567);
  EXPECT_DOUBLE_EQ(Seconds("1 234,5"), 1234.5);
  EXPECT_DOUBLE_EQ(Seconds("1\u202F234,5"), 1234.5);
  EXPECT_DOUBLE_EQ(Seconds("1'234.5"), 1234.5);
  EXPECT_DOUBLE_EQ(Seconds("0,234"), 0.234);
  EXPECT_DOUBLE_EQ(Seconds("1,5"), 1.5);
  EXPECT_DOUBLE_EQ(Seconds("1234,567"), 1234.567);
  EXPECT_DOUBLE_EQ(Seconds("250ms"), 0.25);
  EXPECT_DOUBLE_EQ(Seconds("3 s"), 3);
  EXPECT_DOUBLE_EQ(Seconds("00:01:02.5000000"), 62.5);
  EXPECT_DOUBLE_EQ(Seconds("1e300"), 1e9);
  EXPECT_DOUBLE_EQ(Seconds("-0.002"), 0);  // Clocks are set back.
}

TEST(ParseCaseTimeTest, WhatDoesNotTellItsMarkGoesByTheOthers) {
  EXPECT_DOUBLE_EQ(Seconds("1,234", DecimalMark::kPoint), 1234);
  EXPECT_DOUBLE_EQ(Seconds("1,234", DecimalMark::kComma), 1.234);
  EXPECT_DOUBLE_EQ(Seconds("1.234", DecimalMark::kPoint), 1.234);
  EXPECT_DOUBLE_EQ(Seconds("1.234", DecimalMark::kComma), 1234);
  EXPECT_DOUBLE_EQ(Seconds("1,234"), 1.234);
  EXPECT_DOUBLE_EQ(Seconds("0.25", DecimalMark::kComma), 0.25);  // That tells it.
}

TEST(ParseCaseTimeTest, RefusesWhatIsNoTime) {
  for (const char* text : {"", "nan", "NaN", "inf", "1.2.3", "abc", "1,2,3", ",", "0x10", "ms", "1:x", "12,34.5"}) {
    EXPECT_EQ(Seconds(text), -1) << text;
  }
}

TEST(MarkOfTest, OnlySomeTimesTellTheirMark) {
  for (const char* text : {"0.25", "12.5", "1234.567", "1,234.5", "1,234,567", "0.000", "1.5 s"}) {
    EXPECT_EQ(MarkOf(text), DecimalMark::kPoint) << text;
  }
  for (const char* text : {"0,25", "12,5", "1.234,5", "1.234.567", "0,000"}) {
    EXPECT_EQ(MarkOf(text), DecimalMark::kComma) << text;
  }
  for (const char* text : {"", "0", "12", "1,234", "1.234", "999.999", "1.2.3"}) {
    EXPECT_EQ(MarkOf(text), DecimalMark::kUnknown) << text;
  }
  EXPECT_TRUE(NeedsMark("1,234"));
  EXPECT_TRUE(NeedsMark("1.234"));
  EXPECT_FALSE(NeedsMark("1234"));
  EXPECT_FALSE(NeedsMark("0.234"));
}

// A document of one suite with a case for each time.
std::string Document(std::initializer_list<const char*> times) {
  std::string text = "<testsuite name='s'>";
  for (const std::string time : times) text += "<testcase name='t' time='" + time + "'/>";
  return text + "</testsuite>";
}

TEST(DocumentTimesTest, AnyTimeOfTheDocumentTellsTheMark) {
  EXPECT_EQ(Read(Document({"1,234", "0,25"})), Read(Document({"0,25", "1,234"})));
  EXPECT_THAT(Count(Document({"1,234", "0,25"})), HasSubstr(" 1.484 s"));
  EXPECT_THAT(Count(Document({"1,234", "12", "0.25"})), HasSubstr(" 1246.250 s"));
  EXPECT_THAT(Count(Document({"1.234", "0,25"})), HasSubstr(" 1234.250 s"));
  EXPECT_THAT(Count(Document({"1.234", "0.25"})), HasSubstr(" 1.484 s"));
  EXPECT_THAT(Read(Document({"1,234", "0,25"})), Not(HasSubstr("warning")));
  EXPECT_THAT(ReadSample("googletest-german.xml"),
              HasSubstr("suite Buchung: 4 tests, 4 passed, 0 failed, 0 errors, 0 skipped, 1236.234 s\n"));
}

TEST(DocumentTimesTest, WhatNothingTellsIsGuessedAloud) {
  EXPECT_THAT(Read(Document({"1,234", "12"})), HasSubstr("13.234 s\n"));
  EXPECT_THAT(Read(Document({"1,234", "12"})),
              HasSubstr("warning: a.xml: the comma in its durations could be a thousands or a decimal separator: 1,234 "
                        "is read as 1.234 s.\n"));
  // All the world writes 1.234 for it.
  EXPECT_THAT(Read(Document({"1.234", "12"})), Not(HasSubstr("warning")));
}

TEST(DocumentTimesTest, DocumentsJoinedFromTwoMachinesGoByTheirNeighbours) {
  const std::string read = Read(Document({"0.5", "1,234", "0,5", "1,234"}));
  EXPECT_THAT(read, HasSubstr("1236.234 s\n"));
  EXPECT_THAT(read, HasSubstr("1,234 is read as 1.234 s"));
}

TEST(DocumentTimesTest, UnreadableTimesAreCounted) {
  const std::string read = Read(Document({"NaN", "soon", "0.5"}));
  EXPECT_THAT(read, HasSubstr("3 passed, 0 failed, 0 errors, 0 skipped, 0.500 s\n"));
  EXPECT_THAT(read, HasSubstr("warning: a.xml: 2 times cannot be read, such as 'NaN'.\n"));
}

TEST(DocumentTimesTest, SuitesTimeCountsWhereItsCasesHaveNone) {
  EXPECT_THAT(Read("<testsuites time='9'><testsuite name='a' time='2,5'><testcase name='x'/><testcase name='y'/>"
                   "</testsuite><testsuite name='b' time='7'><testcase name='z' time='1'/></testsuite></testsuites>"),
              HasSubstr("3 tests, 3 passed, 0 failed, 0 errors, 0 skipped, 3.500 s\n"
                        "suite a: 2 tests, 2 passed, 0 failed, 0 errors, 0 skipped, 2.500 s\n"
                        "suite b: 1 tests, 1 passed, 0 failed, 0 errors, 0 skipped, 1.000 s\n"));
}

TEST(DocumentTimesTest, ErrorWhileLookingAheadEndsTheReading) {
  ReportBuilder builder{ReportLimits()};
  JunitReader reader({.name = "a.xml",
                      .encoding = "",
                      .suite_filter = "",
                      .look_ahead = []() -> absl::StatusOr<DecimalMark> { return absl::UnavailableError("disk"); }},
                     &builder);
  EXPECT_EQ(reader.Feed(Document({"1,234"})), absl::UnavailableError("disk"));
}

}  // namespace
}  // namespace penstock::report
