#include <string>
#include <string_view>

#include "common/json/media_type.h"
#include "common/json/syntax.h"
#include "gtest/gtest.h"

namespace penstock::api_json {
namespace {

TEST(JsonSyntaxTest, OnlyTheGrammarLimitsValues) {
  for (const char* text :
       {R"("\ud83d")", R"({"\udc00":1e999})", "-123456789012345678901234567890", R"({"a":1,"a":2})"}) {
    EXPECT_TRUE(IsValid(text) && CheckSyntax(text).ok()) << text;
  }
  EXPECT_TRUE(IsValid(std::string(100'000, '[') + std::string(100'000, ']')));
  for (const char* text : {"", "01", "[1,]", "NaN", "1 2", R"("\ud83d\u12")", "\"\xFF\"", "\xEF\xBB\xBF{}"}) {
    EXPECT_FALSE(IsValid(text) || CheckSyntax(text).ok()) << text;
  }
  EXPECT_FALSE(IsValid(std::string("{}") + '\0'));
}

TEST(JsonSyntaxTest, ErrorsCountLinesAndCharacters) {
  EXPECT_EQ(CheckSyntax("[\n\"é\" 1]", 7).message(), "invalid JSON at line 8, column 5: expected ',' or ']'");
  EXPECT_EQ(CheckSyntax("\n\"é\xFF\"").message(), "invalid JSON at line 2, column 3: the input is not UTF-8");
}

TEST(JsonSyntaxTest, FindsUnpairedSurrogates) {
  EXPECT_FALSE(HasUnpairedSurrogate(R"("\ud83d\ude00 \\ud83d \n")"));
  for (const char* text : {R"("\n\uD83D")", R"("\ude00\ud83d")", R"("\ud83d\u0041")", R"(["\ud83d","\ude00"])"}) {
    EXPECT_TRUE(HasUnpairedSurrogate(text)) << text;
  }
}

TEST(JsonSyntaxTest, QuotesWithTheShortestEscapes) {
  EXPECT_EQ(Quote("\"\\/\b\f\n\r\t\x01\x1F é"), R"("\"\\/\b\f\n\r\t\u0001\u001f é")");
  EXPECT_EQ(QuoteLossy("é\xC3"), R"("é?")");
  EXPECT_EQ(EscapeNonAscii(Quote("~\x7F é\U0001F600")), R"("~\u007f \u00e9\ud83d\ude00")");
}

TEST(JsonSyntaxTest, SplitsWithoutChangingValues) {
  std::string_view text = R"( {"a": 1, "b" : [1e999, "]\""], "\u0061":null} )";
  EXPECT_EQ(JoinObject(SplitObject(text)), R"({"a":null,"b":[1e999, "]\""]})");
  std::string tokens;
  while (!text.empty()) tokens.append(TakeToken(&text)).append("|");
  EXPECT_EQ(tokens, R"({|"a"|1|"b"|[|1e999|"]\""|]|"\u0061"|null|}||)");
}

TEST(MediaTypeTest, IgnoresCaseAndParameters) {
  EXPECT_TRUE(IsJsonMediaType(" Text/JSON ; charset=utf-8"));
  EXPECT_FALSE(IsTextMediaType("text/json"));
  EXPECT_TRUE(IsTextMediaType("Text/Plain; was=application/json"));
  EXPECT_FALSE(IsJsonMediaType("application/x-ndjson"));
  EXPECT_TRUE(MentionsJson("application/X-NDJSON"));
}

}  // namespace
}  // namespace penstock::api_json
