#include "common/percent_encoding.h"

#include "gtest/gtest.h"

namespace penstock {
namespace {

TEST(PercentEncodingTest, DecodesOnce) {
  EXPECT_TRUE(HasValidPercentEscapes("%41%fF+%2541"));
  EXPECT_EQ(PercentDecode("%41%fF+%2541"), "A\xff+%41");
}

TEST(PercentEncodingTest, InvalidEscapesAreNotDecoded) {
  for (const char* text : {"%", "a%4", "%-1", "%4g", "%%4"}) {
    EXPECT_FALSE(HasValidPercentEscapes(text)) << text;
    EXPECT_EQ(PercentDecode(text), text);
  }
}

TEST(PercentEncodingTest, APlusSignIsASpaceInForms) { EXPECT_EQ(FormDecode("a+%2B%20%"), "a + %"); }

TEST(PercentEncodingTest, EncodesAllButUnreservedCharacters) {
  EXPECT_EQ(PercentEncode("aZ9-._~ +/%\xff"), "aZ9-._~%20%2B%2F%25%FF");
  EXPECT_EQ(PercentEncode("/a b", "/"), "/a%20b");
}

}  // namespace
}  // namespace penstock
