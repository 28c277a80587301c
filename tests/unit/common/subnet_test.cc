#include "common/subnet.h"

#include "gtest/gtest.h"

namespace penstock {
namespace {

TEST(SubnetTest, ContainsExactlyItsPrefix) {
  const auto contains = [](const char* subnet, const char* address) {
    return Subnet::Parse(subnet).value().Contains(ParseIp(address).value().host);
  };
  EXPECT_TRUE(contains("10.1.0.9/17", "10.1.127.255"));
  EXPECT_FALSE(contains("10.1.0.9/17", "10.1.128.0"));
  EXPECT_TRUE(contains("10.0.0.1", "::ffff:10.0.0.1"));
  EXPECT_FALSE(contains("0.0.0.0/0", "::1"));
  EXPECT_FALSE(contains("fd00::2", "fd00::3"));
  EXPECT_TRUE(contains("fe80::%eth0/64", "fe80::1"));
}

TEST(SubnetTest, RejectsOtherText) {
  for (const char* text :
       {"", "10", "10.1/16", "10.0.0.0/", "10.0.0.0/33", "10.0.0.0/-1", "::/129", "[::1]", "example.com"}) {
    EXPECT_FALSE(Subnet::Parse(text).has_value()) << text;
  }
}

}  // namespace
}  // namespace penstock
