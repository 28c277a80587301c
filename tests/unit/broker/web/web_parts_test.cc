#include <string>

#include "broker/options/options.h"
#include "broker/web/gzip.h"
#include "broker/web/resources.h"
#include "broker/web/results.h"
#include "broker/web/web_options.h"
#include "fmt/format.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace penstock::broker {
namespace {

TEST(WebPartsTest, Ranges) {
  const auto of = [](const char* header, size_t size = 10) {
    const ByteRange range = ParseRange(header, size);
    if (range.kind == ByteRange::Kind::kPart) return fmt::format("{}..{}", range.begin, range.end);
    return std::string(range.kind == ByteRange::Kind::kWhole ? "whole" : "outside");
  };
  EXPECT_EQ(of("bytes=0-0"), "0..1");
  EXPECT_EQ(of("Bytes=7-"), "7..10");
  EXPECT_EQ(of("bytes=-3"), "7..10");
  EXPECT_EQ(of("bytes=-30"), "0..10");
  EXPECT_EQ(of("bytes=5-99999999999999999999999"), "5..10");
  for (const char* header : {"bytes=10-", "bytes=-0"}) EXPECT_EQ(of(header), "outside") << header;
  EXPECT_EQ(of("bytes=0-", 0), "outside");
  for (const char* header : {"", "bytes=-", "bytes=3-2", "bytes=0-1,3-4", "lines=0-1"})
    EXPECT_EQ(of(header), "whole") << header;
}

TEST(WebPartsTest, NoCacheMayKeepALinkBeyondItsEnd) {
  EXPECT_EQ(CacheControlFor(absl::Seconds(3), true), "no-store");
  EXPECT_EQ(CacheControlFor(absl::Seconds(-3), false), "no-store");
  EXPECT_EQ(CacheControlFor(absl::Seconds(62.9), false), "private, max-age=60");
  EXPECT_EQ(CacheControlFor(absl::Seconds(63), true),
            "public, max-age=30, stale-while-revalidate=31, stale-if-error=31");
  EXPECT_EQ(CacheControlFor(absl::Hours(24), true),
            "public, max-age=3600, stale-while-revalidate=82798, stale-if-error=82798");
}

TEST(WebPartsTest, Gzip) {
  for (const char* header : {"gzip", "br, GZIP;q=0.5", " gzip ; q=1"}) EXPECT_TRUE(AcceptsGzip(header)) << header;
  for (const char* header : {"", "br", "gzip;q=0", "gzipped"}) EXPECT_FALSE(AcceptsGzip(header)) << header;
  const std::string packed = Gzip("ab", GzipEffort::kFast);
  EXPECT_EQ(Gunzip(packed + packed, 4).value_or(""), "abab");
  EXPECT_TRUE(absl::IsOutOfRange(Gunzip(packed + packed, 3).status()));
  EXPECT_TRUE(absl::IsInvalidArgument(Gunzip(packed.substr(0, packed.size() - 1), 4).status()));
}

TEST(WebPartsTest, ASecondBrokerOfAMachineLeavesTheUsualPortAlone) {
  BrokerOptions options;
  EXPECT_EQ(options.WebAddress(), "127.0.0.1:7423");
  options.http.address = "127.0.0.1:7423";
  EXPECT_EQ(options.WebAddress(), "");
  options.http.address = "";
  options.grpc.address = "127.0.0.1:7430";
  EXPECT_EQ(options.WebAddress(), "");
}

TEST(WebPartsTest, OptionsThatAreWrongAreNamed) {
  BrokerOptions options;
  options.web = {.address = "0.0.0.0:7423",
                 .url = "example.com/x",
                 .hosts = {"a*"},
                 .origins = {"https://a/b"},
                 .dashboard_dir = "/none"};
  const std::string errors = options.Validate().ToString();
  for (const char* option : {"web.address", "web.url", "web.hosts", "web.origins", "web.dashboard_dir"}) {
    EXPECT_THAT(errors, ::testing::HasSubstr(option));
  }
}

}  // namespace
}  // namespace penstock::broker
