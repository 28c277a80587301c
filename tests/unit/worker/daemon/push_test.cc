// The pure parts of HTTP push. Nothing here opens a socket.

#include <string>
#include <utility>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "worker/daemon/push/address.h"
#include "worker/daemon/push/options.h"
#include "worker/daemon/push/response.h"
#include "worker/daemon/push/url.h"

namespace penstock::push {
namespace {

HostBytes AddressOf(const char* text) { return Subnet::Parse(text).value().address; }

bool Allows(const char* pattern, const char* text) {
  const absl::StatusOr<Url> url = Url::Parse(text);
  return url.ok() && UrlPattern::Parse(pattern).value().Matches(*url);
}

TEST(PushAddressTest, OnlyPublicAddressesAreAllowedByDefault) {
  for (const char* text : {"0.0.0.0",
                           "10.1.2.3",
                           "100.127.255.255",
                           "127.0.0.1",
                           "169.254.1.1",
                           "172.16.0.0",
                           "172.31.255.255",
                           "192.168.0.1",
                           "224.0.0.1",
                           "255.255.255.255",
                           "::",
                           "::1",
                           "::10.0.0.1",
                           "::ffff:127.0.0.1",
                           "64:ff9b::10.0.0.1",
                           "64:ff9b:1::1",
                           "2001::1",
                           "2002:a00:1::",
                           "fd00::1",
                           "fe80::1",
                           "ff02::1"}) {
    EXPECT_FALSE(MayDial(AddressOf(text), {})) << text;
  }
  for (const char* text : {"11.0.0.0", "100.128.0.0", "172.15.255.255", "172.32.0.0", "223.255.255.255",
                           "64:ff9b::11.0.0.1", "2001:200::1", "2a00::1"}) {
    EXPECT_TRUE(MayDial(AddressOf(text), {})) << text;
  }
}

TEST(PushAddressTest, AllowedNetworksAddOnlyTheirAddresses) {
  const std::vector<Subnet> allowed = {Subnet::Parse("10.1.0.0/17").value(), Subnet::Parse("fd00::1").value()};
  EXPECT_TRUE(MayDial(AddressOf("10.1.127.255"), allowed));
  EXPECT_FALSE(MayDial(AddressOf("10.1.128.0"), allowed));
  EXPECT_TRUE(MayDial(AddressOf("fd00::1"), allowed));
  EXPECT_FALSE(MayDial(AddressOf("fd00::2"), allowed));
}

TEST(PushUrlTest, PatternsCompareParsedParts) {
  const char* const pattern = "https://*.example.com/hooks";
  for (const char* url : {"https://a.example.com/hooks", "HTTPS://A.b.Example.com:443/hooks/1?next=/../x",
                          "https://a.example.com/other/../hooks/a%2Fb", "https://a.example.com/hooks/100%25"}) {
    EXPECT_TRUE(Allows(pattern, url)) << url;
  }
  for (const char* url : {"",
                          "a.example.com/hooks",
                          "http://a.example.com:443/hooks",
                          "https://a.example.com:8443/hooks",
                          "https://example.com/hooks",
                          "https://badexample.com/hooks",
                          "https://a.example.com.test/hooks",
                          "https://a.example.com@other.test/hooks",
                          "https://user@a.example.com/hooks",
                          "https://other.test#.example.com/hooks",
                          "https://other.test\\.example.com/hooks",
                          "https://other.test%2f.example.com/hooks",
                          "https://a.example.com/hooks-admin",
                          "https://a.example.com/hooks/../admin",
                          "https://a.example.com/hooks/%2E%2e/admin",
                          "https://a.example.com/hooks/%252e%252e/admin",
                          "https://a.example.com/hooks/%25%32%65%25%32%65/admin",
                          "https://a.example.com/hooks/%2525252525252e./admin",
                          "https://a.example.com/hooks/a%5c..%5c..%5cadmin",
                          "https://a.example.com/hooks/a%2f..%2f..%2fadmin",
                          "https://a.example.com/hooks/..;/admin",
                          "https://a.example.com/hooks/\r\nX:y",
                          "file:///hooks"}) {
    EXPECT_FALSE(Allows(pattern, url)) << url;
  }
  EXPECT_TRUE(Allows("https://*", "https://any.test/path"));
  EXPECT_FALSE(Allows("https://example.com", "https://a.example.com/"));
}

TEST(PushUrlTest, TheAuthorityOmitsOnlyTheDefaultPort) {
  EXPECT_EQ(Url::Parse("https://A.test:443/").value().Authority(), "a.test");
  EXPECT_EQ(Url::Parse("http://a.test:443/").value().Authority(), "a.test:443");
  EXPECT_EQ(Url::Parse("http://[fd00::1]:81/").value().Authority(), "[fd00::1]:81");
}

TEST(PushResponseTest, RetryAfterIsSecondsOrADate) {
  const absl::Time now = absl::FromUnixSeconds(1'800'000'000);
  EXPECT_EQ(ParseRetryAfter("120", now), absl::Minutes(2));
  EXPECT_EQ(ParseRetryAfter("Fri, 15 Jan 2027 08:05:00 GMT", now), absl::Minutes(5));
  EXPECT_EQ(ParseRetryAfter("99999999999999999999999", now), absl::Hours(24));
  for (const char* text : {"", "0", "-5", "nan", "soon", "Fri, 15 Jan 2027 07:00:00 GMT"}) {
    EXPECT_FALSE(ParseRetryAfter(text, now).has_value()) << text;
  }
}

TEST(PushOptionsTest, AFixedUrlHasNoTimeoutOfItsOwnByDefault) {
  const auto timeout_of = [](const char* yaml) {
    ConfigErrors errors;
    const Options options = ReadOptions(ParseYaml(yaml, "worker.yaml").value(), "http", &errors);
    EXPECT_EQ(errors.ToString(), "");
    return options.timeout;
  };
  EXPECT_EQ(timeout_of("{url: 'http://a.test'}"), absl::ZeroDuration());
  EXPECT_EQ(timeout_of("{url: 'http://a.test', timeout: 30s}"), absl::Seconds(30));
  EXPECT_EQ(timeout_of("{allow: ['https://a.test/']}"), absl::Seconds(30));
}

TEST(PushOptionsTest, InvalidAndIneffectiveOptionsAreErrors) {
  const std::pair<std::string, std::string> cases[] = {
      {"timeout: 1s", "set either url"},
      {"url: 'ftp://a.test'", "url must start with http"},
      {"allow: ['https://*a.test']", "first label"},
      {"allow: ['https://a.test/*']", "first label"},
      {"allow: ['https://*'], token_file: t", "any host"},
      {"allow: ['https://*'], allow_networks: [10.0.0.0/8], proxy: p", "through a proxy"},
      {"url: 'http://a.test', allow_networks: [10.0.0.0/8]", "only to allow"},
      {"url: 'http://a.test', reject_statuses: [200]", "300 to 599"},
      {"url: 'http://a.test', forward_headers: [Host]", "reserved"},
      {"url: 'http://a.test', forward_headers: [authorization], token_file: t", "set twice"},
      {R"(url: 'http://a.test', headers: {a: "b\nc: d"})", "one line"},
      {"url: 'http://a.test', token_ttl: 1m", "requires token_command"},
      {"url: 'http://a.test', aws: {region: eu-west-1}", "requires credentials"},
      {"url: 'http://a.test', aws: {region: r}, token_file: t, forward_headers: [x-amz-date]", "set twice"},
      {"url: 'http://a.test', forward_headers: [Baggage]", "reserved"},
      {"url: 'http://a.test', callback: 10ms", "at least 1s"},
  };
  for (const auto& [yaml, problem] : cases) {
    ConfigErrors errors;
    ReadOptions(ParseYaml("{" + yaml + "}", "worker.yaml").value(), "http", &errors);
    EXPECT_THAT(errors.ToString(), ::testing::HasSubstr(problem)) << yaml;
  }
}

}  // namespace
}  // namespace penstock::push
