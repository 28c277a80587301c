// Patterns, the access file, tokens as people save them, and what ends with time.

#include <random>
#include <regex>
#include <string>

#include "absl/strings/str_replace.h"
#include "broker/api/access/gate.h"
#include "broker/api/access/hourly_counts.h"
#include "broker/server/access_watch.h"
#include "common/access/access_file.h"
#include "common/grpc/token.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace penstock::broker {
namespace {

using ::testing::HasSubstr;

constexpr absl::Time kNoon = absl::FromUnixSeconds(1'800'000'000);

std::shared_ptr<const AccessPolicy> PolicyOf(const std::string& rules, absl::Time ends = kNoon + absl::Hours(1)) {
  const std::string text = WithToken("rules:\n" + rules, "f", {"ann", HashOfToken("t"), ends}).value();
  return std::make_shared<const AccessPolicy>(ParseAccessFile(text, "f").value());
}

TEST(AccessTest, PatternsFitAsRegularExpressionsDo) {
  std::mt19937 random(19);
  const auto draw = [&](std::string_view letters) {
    std::string text(random() % 7, ' ');
    for (char& c : text) c = letters[random() % letters.size()];
    return text;
  };
  for (int i = 0; i < 300; ++i) {
    const std::string pattern = draw("ab**");
    const std::regex expression(absl::StrReplaceAll(pattern, {{"*", ".*"}}));
    for (int j = 0; j < 10; ++j) {
      const std::string name = draw("aab*");
      EXPECT_EQ(FitsPattern(pattern, name), std::regex_match(name, expression)) << pattern << " " << name;
    }
  }
}

TEST(AccessTest, WhatIsWrongInAFileIsNamedWithItsLine) {
  const std::string hash(64, 'a');
  for (const auto& [text, cause] : std::vector<std::pair<std::string, std::string>>{
           {"", "is empty"},
           {"rule: []", "f:1: unknown key 'rule'"},
           {"rules:\n  who: ann", "f:2: rules must be a list"},
           {"rules:\n- {who: ann, rights: read}", "f:2: a rule requires the key 'queues'"},
           {"rules:\n- {who: ann, rights: read, queues: []}", "one or more"},
           {"rules:\n- {who: ann, rights: read, queues: 'a?'}", "invalid queue pattern"},
           {"rules:\n- {who: '*', rights: read, queues: a}", "invalid principal name"},
           {"tokens:\n- {who: anonymous, sha256: " + hash + ", ends: 2030-01-01}", "choose another name"},
           {"tokens:\n- {who: ann, sha256: pst_secret, ends: 2030-01-01}", "not the token"},
           {"tokens:\n- {who: ann, sha256: " + hash + ", ends: infinite-future}", "invalid time"},
           {"tokens:\n- {who: ann, sha256: " + hash + ", ends: 31.12.2030}", "invalid time"}}) {
    const std::string message(ParseAccessFile(text, "f").status().message());
    EXPECT_THAT(message, HasSubstr(cause)) << text;
    EXPECT_THAT(message, ::testing::Not(HasSubstr("pst_secret")));
  }
}

TEST(AccessTest, ATokenIsAddedHoweverTheFileIsWritten) {
  const std::string old = "{who: bob, sha256: " + std::string(64, 'b') + ", ends: 2030-01-01}";
  for (const std::string& text : std::vector<std::string>{
           "", "rules: []", "tokens: []  # none yet\nrules: []\n", "\xEF\xBB\xBFtokens:\r\n- " + old + "\r\n",
           "# tokens: below\ntokens:\n\n  # Bob's\n    - " + old + "\nrules:\n"}) {
    const absl::StatusOr<std::string> longer = WithToken(text, "f", {"@ann", HashOfToken("t"), kNoon});
    ASSERT_TRUE(longer.ok()) << text << longer.status();
    EXPECT_EQ(ParseAccessFile(*longer, "f")->Admit({HashOfToken("t"), {}}, kNoon - absl::Seconds(1))->name, "@ann");
  }
  EXPECT_FALSE(WithToken("{tokens: [" + old + "]}", "f", {"ann", HashOfToken("t"), kNoon}).ok());
}

TEST(AccessTest, APassHoldsUntilItsTokenEndsOrItsOwnRightsChange) {
  const std::string own = "- {who: ann, queues: a, rights: Read Payloads}\n";
  Gate gate(PolicyOf(own));
  const std::shared_ptr<const Pass> pass = gate.Admit({HashOfToken("t"), {}}, kNoon).value();
  EXPECT_TRUE(pass->grant.Allows(Right::kRead, "a"));
  EXPECT_FALSE(gate.StillHolds(*pass, kNoon + absl::Hours(1)));
  gate.SetPolicy(PolicyOf("- {who: bob, queues: a, rights: all}\n" + own));
  EXPECT_TRUE(gate.StillHolds(*pass, kNoon));
  gate.SetPolicy(PolicyOf(own, kNoon + absl::Minutes(1)));
  EXPECT_FALSE(gate.StillHolds(*pass, kNoon));
  gate.SetPolicy(PolicyOf("- {who: ann, queues: a, rights: read}\n"));
  EXPECT_FALSE(gate.StillHolds(*pass, kNoon));
}

TEST(AccessTest, AuditCountsResetAnHourAfterTheFirstChange) {
  HourlyCounts counts;
  EXPECT_EQ(counts.Increment("a", absl::Minutes(30)), 1U);
  EXPECT_EQ(counts.Increment("b", absl::Minutes(40)), 1U);
  EXPECT_EQ(counts.Increment("a", absl::Minutes(89)), 2U);
  EXPECT_EQ(counts.Increment("a", absl::Minutes(90)), 1U);
}

TEST(AccessTest, ALastTokenThatEndsSoonIsNoticed) {
  EXPECT_THAT(AccessWatch::NoticeOf(*PolicyOf(""), kNoon), HasSubstr("the last token of ann expires on 2027-01-15"));
  EXPECT_EQ(AccessWatch::NoticeOf(*PolicyOf(""), kNoon - absl::Hours(7 * 24)), "");
  EXPECT_EQ(AccessWatch::NoticeOf({{}, {{"ann", "1", kNoon + absl::Hours(1)}, {"ann", "2", kNoon + absl::Hours(999)}}},
                                  kNoon),
            "");
}

TEST(AccessTest, TokensAreReadAsSystemsSaveThem) {
  using std::string_literals::operator""s;
  for (const std::string& text : {"ab"s, " ab\r\n"s, "\xEF\xBB\xBF"s + "ab\n"}) {
    EXPECT_EQ(ParseToken(text).value_or("refused"), "ab");
  }
  for (const std::string& text :
       {"\n"s, "a b"s, "a\nb"s, "\xC3\xA4"s, "\xFF\xFE"s + "a\0b\0"s, std::string(14'337, 'a')})
    EXPECT_FALSE(ParseToken(text).ok());
}

}  // namespace
}  // namespace penstock::broker
