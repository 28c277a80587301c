#include "common/server_url.h"

#include "fmt/format.h"
#include "gtest/gtest.h"

namespace penstock {
namespace {

TEST(ServerUrlTest, SplitsIntoParts) {
  const auto parts = [](const char* text) {
    const ServerUrl url = ServerUrl::Parse(text).value();
    return fmt::format("{}|{}|{}|{}|{}|{}|{}", url.scheme, url.user, url.password, url.host, url.port, url.path,
                       url.query.value_or("none"));
  };
  EXPECT_EQ(parts("redis://h:"), "redis|||h|0||none");
  EXPECT_EQ(parts("redis://:a@b/c@[fe80::1%lo]/2"), "redis||a@b/c|fe80::1%lo|0|2|none");
  EXPECT_EQ(parts("amqps://u%3A:p%40+@[::1]:65535/%2f"), "amqps|u:|p@+|::1|65535|%2f|none");
  EXPECT_EQ(parts("mysql://u:a:?#@h/my #db?socket=/a%26b"), "mysql|u|a:?#|h|0|my #db|socket=/a%26b");
}

TEST(ServerUrlTest, RejectsInvalidParts) {
  for (const char* text : {"h:1", "s://", "s://u@/p", "s://h:0", "s://h:65536", "s://u:secret", "s://u:%@h", "s://h/%",
                           "s://h?%", "s://a b"}) {
    EXPECT_FALSE(ServerUrl::Parse(text).has_value()) << text;
  }
}

TEST(ServerUrlTest, FindsAmbiguousCredentials) {
  for (const char* text : {"s://h/d", "s://u:p%40@h/d"}) EXPECT_FALSE(HasAmbiguousCredentials(text)) << text;
  for (const char* text : {"s://u:a@b@h", "s://h/d?a=b@c"}) EXPECT_TRUE(HasAmbiguousCredentials(text)) << text;
}

}  // namespace
}  // namespace penstock
