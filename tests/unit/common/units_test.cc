#include "common/units.h"

#include <random>
#include <string>
#include <utility>

#include "common/written_values.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace penstock {
namespace {

using ::testing::HasSubstr;

TEST(UnitsTest, DurationsAreRead) {
  const std::pair<const char*, absl::Duration> cases[] = {{"0", absl::ZeroDuration()},
                                                          {"250ms", absl::Milliseconds(250)},
                                                          {"30s", absl::Seconds(30)},
                                                          {"1h30m", absl::Minutes(90)},
                                                          {"7d", absl::Hours(168)},
                                                          {"1d12h", absl::Hours(36)},
                                                          {"1.5s", absl::Milliseconds(1'500)},
                                                          // as people and other tools write them
                                                          {"1h 30m", absl::Minutes(90)},
                                                          {"5 min", absl::Minutes(5)},
                                                          {"1.5 h", absl::Minutes(90)},
                                                          {"0.50000000000000000000h", absl::Minutes(30)},
                                                          {"2 days", absl::Hours(48)},
                                                          {"30 s", absl::Seconds(30)},
                                                          {"90S", absl::Seconds(90)},
                                                          {"1 hour 5 minutes", absl::Minutes(65)},
                                                          {"2w", absl::Hours(336)},
                                                          {" 10s ", absl::Seconds(10)},
                                                          {"250 msec", absl::Milliseconds(250)},
                                                          {"+5s", absl::Seconds(5)},
                                                          {".5s", absl::Milliseconds(500)},
                                                          {"36525d", absl::Hours(24 * 36'525)}};
  for (const auto& [text, duration] : cases) {
    const auto parsed = ParseDuration(text);
    ASSERT_TRUE(parsed.ok()) << text;
    EXPECT_EQ(*parsed, duration) << text;
  }
}

TEST(UnitsTest, WhatIsNoDurationIsRefusedWithExamples) {
  for (const char* text : {"", " ", "abc", "30", "-5s", "-1d", "d", "1d2", "inf", "99999999d", "99999999999999999999d",
                           "9999999999h", "1x", "1,5 h", "5M", "1:30", ".s", "1..5s", "h1"}) {
    const auto parsed = ParseDuration(text);
    ASSERT_FALSE(parsed.ok()) << text;
    EXPECT_THAT(std::string(parsed.status().message()), HasSubstr("1h30m")) << text;
  }
}

TEST(UnitsTest, SizesAreRead) {
  const std::pair<const char*, uint64_t> cases[] = {{"0", 0},
                                                    {"4096", 4096},
                                                    {"17 B", 17},
                                                    {"64KiB", 65'536},
                                                    {"1 MiB", 1'048'576},
                                                    {"2GiB", uint64_t{2} << 30},
                                                    {"1GB", 1'000'000'000},
                                                    {"1 TiB", uint64_t{1} << 40},
                                                    // as people and other tools write them
                                                    {"1.5 MiB", 1'572'864},
                                                    {"1.5MiB", 1'572'864},
                                                    {"64 MB", 64'000'000},
                                                    {"64mb", 64'000'000},
                                                    {"64M", 64 << 20},
                                                    {"4k", 4'096},
                                                    {"1  mib", 1'048'576},
                                                    {"1,073,741,824", uint64_t{1} << 30},
                                                    {"12 bytes", 12},
                                                    {"18446744073709551615 B", UINT64_MAX}};
  for (const auto& [text, size] : cases) {
    const auto parsed = ParseSize(text);
    ASSERT_TRUE(parsed.ok()) << text;
    EXPECT_EQ(*parsed, size) << text;
  }
}

TEST(UnitsTest, WhatIsNoSizeIsRefusedWithExamples) {
  for (const char* text : {"", "MiB", "-1", "1.5", "0.5 B", "1,5 MiB", "1,500 MiB", "1 x", "1 MiB 5",
                           "99999999999999999999", "16 EiB", "18446744073709551615 KiB"}) {
    const auto parsed = ParseSize(text);
    ASSERT_FALSE(parsed.ok()) << text;
    EXPECT_THAT(std::string(parsed.status().message()), HasSubstr("64KiB")) << text;
  }
}

TEST(UnitsTest, PeopleReadTwoUnitsAndThreeDigits) {
  EXPECT_EQ(penstock::FormatDuration(absl::ZeroDuration()), "0s");
  EXPECT_EQ(penstock::FormatDuration(absl::Milliseconds(350)), "350ms");
  EXPECT_EQ(penstock::FormatDuration(absl::Milliseconds(1'500)), "1.5s");
  EXPECT_EQ(penstock::FormatDuration(absl::Seconds(125)), "2m 5s");
  EXPECT_EQ(penstock::FormatDuration(absl::Hours(27)), "1d 3h");
  EXPECT_EQ(penstock::FormatDuration(-absl::Seconds(30)), "-30s");
  EXPECT_EQ(penstock::FormatDuration(absl::Hours(24 * 36'525)), "36525d");
  EXPECT_EQ(penstock::FormatDuration(absl::InfiniteDuration()), "forever");
  EXPECT_EQ(FormatSize(17), "17 B");
  EXPECT_EQ(FormatSize(65'536), "64 KiB");
  EXPECT_EQ(FormatSize(1'268'777), "1.21 MiB");
  EXPECT_EQ(FormatCount(0), "0");
  EXPECT_EQ(FormatCount(999), "999");
  EXPECT_EQ(FormatCount(1'234'567), "1,234,567");
  EXPECT_EQ(FormatSize(1'023'590), "0.976 MiB") << "and not 1e+03 KiB";
}

TEST(UnitsTest, CountsAreReadAsTheyArePrinted) {
  for (const char* text : {"1234567", "1,234,567", " 1,234,567", "+1234567"})
    EXPECT_EQ(ParseCount(text).value_or(0), 1'234'567u);
  for (const char* text :
       {"", "-1", "1,5", "1,2345", "12,34,567", ",123", "1234,567", "1.5", "x", "1 2", "+-1", "++1"}) {
    EXPECT_FALSE(ParseCount(text).ok()) << text;
  }
}

// What is printed for people is rounded, and read as what was printed.
TEST(UnitsTest, WhatIsPrintedIsRead) {
  std::mt19937_64 random(20'261'222);
  for (int i = 0; i < 2'000; ++i) {
    const uint64_t number = random() >> (random() % 64);
    EXPECT_EQ(ParseCount(FormatCount(number)).value_or(0), number);
    const uint64_t size = number >> 4;
    const auto read_size = ParseSize(FormatSize(size));
    ASSERT_TRUE(read_size.ok()) << read_size.status();
    ASSERT_NEAR(static_cast<double>(*read_size), static_cast<double>(size), 0.006 * static_cast<double>(size)) << size;
    const absl::Duration duration = absl::Microseconds(number % (uint64_t{3'000'000'000} << 20));
    const auto read_duration = ParseDuration(penstock::FormatDuration(duration));
    ASSERT_TRUE(read_duration.ok()) << read_duration.status();
    ASSERT_EQ(penstock::FormatDuration(*read_duration), penstock::FormatDuration(duration));
    const absl::Time time = absl::UnixEpoch() + duration;
    for (const char* format : {"%Y-%m-%dT%H:%M:%E*SZ", "%Y-%m-%d %H:%M:%E*S %Ez", "%Y-%m-%dT%H:%M:%E*S%z"}) {
      const auto read_time = ParseTime(absl::FormatTime(format, time, absl::UTCTimeZone()));
      ASSERT_TRUE(read_time.ok()) << read_time.status();
      ASSERT_EQ(*read_time, time);
    }
  }
}

TEST(UnitsTest, TimesAreReadInTheFormsOfIso8601) {
  const absl::Time time = absl::FromUnixSeconds(1'795'359'845);
  for (const char* text :
       {"2026-11-22T15:04:05Z", "2026-11-22T15:04:05+00:00", "2026-11-22 15:04:05+00:00", "2026-11-22 16:04:05+01:00",
        "2026-11-22T16:04:05+0100", "2026-11-22 16:04:05 +0100", "2026-11-22T16:04:05+01", "2026-11-22t15:04:05z",
        "2026-11-22 15:04:05 UTC", "2026-11-22T10:34:05-04:30", "2026-11-22T15:04:05,000000000+00:00",
        " 2026-11-22T15:04:05.000Z "}) {
    const auto read = ParseTime(text);
    ASSERT_TRUE(read.ok()) << read.status();
    EXPECT_EQ(*read, time) << text;
  }
  EXPECT_EQ(ParseTime("2026-11-22T15:04Z").value_or(time), time - absl::Seconds(5));
  EXPECT_EQ(ParseTime("2026-11-22T15+00:00").value_or(time), time - absl::Seconds(245));
}

TEST(UnitsTest, TimesThatMayMeanSeveralAreRefusedWithTheRightForm) {
  EXPECT_EQ(
      ParseTime("2026-11-22 15:04").status().message(),
      "'2026-11-22 15:04' has no time zone; use 2026-11-22T15:04Z for UTC, or add an offset: 2026-11-22T15:04+01:00");
  EXPECT_THAT(std::string(ParseTime("2026-11-22").status().message()), HasSubstr("use 2026-11-22T00:00Z for UTC"));
  for (const char* text : {"", "noon", "01/02/2027", "22.11.2026 15:04", "2026-13-01T00:00:00Z", "2026-11-22T25:00:00Z",
                           "2026-11-22T15:04:05 CST", "infinite-future", "2026-11-22T15:04:05Zulu", "1795359845"}) {
    EXPECT_THAT(std::string(ParseTime(text).status().message()), HasSubstr("2026-11-22T15:04:05+01:00")) << text;
  }
}

}  // namespace
}  // namespace penstock
