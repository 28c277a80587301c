#include "worker/examples/report/xml_cleaner.h"

#include <gtest/gtest.h>

#include <string>

namespace penstock::report {
namespace {

// Cleans a text whole, and checks that pieces of every size give the same.
std::string Clean(const std::string& text) {
  std::string whole;
  XmlCleaner cleaner;
  cleaner.Feed(text, /*complete=*/true, &whole);
  for (size_t size = 1; size < text.size(); ++size) {
    std::string pieces;
    XmlCleaner again;
    for (size_t at = 0; at < text.size(); at += size) again.Feed(text.substr(at, size), /*complete=*/false, &pieces);
    again.Feed("", /*complete=*/true, &pieces);
    EXPECT_EQ(pieces, whole) << "in pieces of " << size;
  }
  return whole;
}

TEST(XmlCleanerTest, OrdinaryXmlStaysAsItIs) {
  const std::string xml =
      "<?xml version=\"1.0\"?>\r\n<a b='&lt;&#65;&#x41;'>\t]]&gt; Grüße 测试 \uFFFD<![CDATA[a ]] b ]]></a>\n";
  EXPECT_EQ(Clean(xml), xml);
}

TEST(XmlCleanerTest, ColourCodesAreLeftOut) {
  EXPECT_EQ(Clean("<a>\x1b[31mred\x1b[0m \x1b[1;38;5;9mbright\x1b(B\x1b[m</a>"), "<a>red bright</a>");
  EXPECT_EQ(Clean("<a b='&#27;[31mred&#x1B;[0m'>&#x1b;[2K</a>"), "<a b='red'></a>");
  EXPECT_EQ(Clean("<a><![CDATA[\x1b[31mred\x1b[0m]]></a>"), "<a><![CDATA[red]]></a>");
}

TEST(XmlCleanerTest, OtherForbiddenCharactersAreShownByNumber) {
  EXPECT_EQ(Clean("<a>" + std::string(1, '\0') + " \x07 \x1b \x1b[<b/></a>"),
            "<a>[U+0000] [U+0007] [U+001B] [U+001B][<b/></a>");
  EXPECT_EQ(Clean("<a>&#0;&#7;&#xD800;&#xFFFF;&#x110000; \uFFFE\uFFFF</a>"),
            "<a>[U+0000][U+0007][U+D800][U+FFFF][U+110000] [U+FFFE][U+FFFF]</a>");
  EXPECT_EQ(Clean("<a>\x1b[" + std::string(50, '1') + "m</a>"), "<a>[U+001B][" + std::string(50, '1') + "m</a>");
  EXPECT_EQ(Clean("<a>\x1b"), "<a>[U+001B]");
}

TEST(XmlCleanerTest, ReferencesInCdataAreText) {
  EXPECT_EQ(Clean("<a><![CDATA[&#27;[31m]]>&#27;[31m</a>"), "<a><![CDATA[&#27;[31m]]></a>");
  EXPECT_EQ(Clean("<a><!-- <![CDATA[ -->&#7;</a>"), "<a>[U+0007]</a>");
}

TEST(XmlCleanerTest, OtherReferencesAreLeftToTheParser) {
  for (const char* xml : {"<a>&amp; &#; &#x; &#65 &#12a; & &#99999999999999;</a>", "<a>&", "<a>&#", "<a>&#x1"}) {
    EXPECT_EQ(Clean(xml), xml);
  }
}

TEST(XmlCleanerTest, CommentsAreLeftOutButForTheirLines) {
  EXPECT_EQ(Clean("<a><!-- fail 1 -- 2\n\x07 --->\n</a><!---->"), "<a>\n\n</a>");
  EXPECT_EQ(Clean("<a><!-- never closed --"), "<a>");
  EXPECT_EQ(Clean("<a><!- <!"), "<a><!- <!");
}

TEST(XmlCleanerTest, BlanksInFrontAreLeftOutAndTheirLinesCounted) {
  std::string clean;
  XmlCleaner cleaner;
  cleaner.Feed("\r\n \n", /*complete=*/false, &clean);
  cleaner.Feed("\t<?xml version='1.0'?>\n", /*complete=*/false, &clean);
  EXPECT_EQ(clean, "<?xml version='1.0'?>\n");
  EXPECT_EQ(cleaner.lines_left_out(), 2u);
}

}  // namespace
}  // namespace penstock::report
