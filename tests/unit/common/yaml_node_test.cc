#include "common/config/yaml_node.h"

#include <string>

#include "absl/strings/str_replace.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace penstock {
namespace {

using ::testing::HasSubstr;
using ::testing::StartsWith;

YamlNode Parse(std::string_view text) {
  auto node = ParseYaml(text, "t.yaml");
  EXPECT_TRUE(node.ok()) << node.status();
  return node.ok() ? *std::move(node) : YamlNode();
}

std::string ErrorOf(std::string_view text) {
  auto node = ParseYaml(text, "t.yaml");
  return node.ok() ? "no error" : std::string(node.status().message());
}

TEST(YamlNodeTest, JsonMayEscapeCharactersAsSurrogatePairs) {
  EXPECT_EQ(Parse(R"("a\ud83d\ude00\u00e9\n\uD83D\uDE00")").text, "a😀é\n😀");
  EXPECT_EQ(Parse(R"("\\ud83d\\ude00")").text, R"(\ud83d\ude00)");
  EXPECT_EQ(Parse(R"('\ud83d\ude00')").text, R"(\ud83d\ude00)");
  EXPECT_THAT(ErrorOf(R"("\ud83d")"), HasSubstr("invalid unicode"));
}

TEST(YamlNodeTest, EveryNodeKnowsItsLine) {
  const YamlNode root = Parse("# top\nhandlers:\n  - type: a\n    run: [x, \"y z\"]\n  - type: b\nempty:\n");
  ASSERT_EQ(root.kind, YamlNode::Kind::kMap);
  const YamlNode* handlers = root.Find("handlers");
  ASSERT_NE(handlers, nullptr);
  ASSERT_EQ(handlers->items.size(), 2u);
  EXPECT_EQ(handlers->items[1].Find("type")->text, "b");
  EXPECT_EQ(handlers->items[1].Find("type")->Where(), "t.yaml:5");
  EXPECT_EQ(handlers->items[0].Find("run")->items[1].text, "y z");
  EXPECT_EQ(handlers->items[0].Find("run")->items[1].line, 4);
  EXPECT_EQ(root.Find("empty")->kind, YamlNode::Kind::kNull);
  EXPECT_EQ(root.Find("empty")->line, 6);
  EXPECT_EQ(root.Find("missing"), nullptr);
}

TEST(YamlNodeTest, EmptyTextIsNull) {
  EXPECT_EQ(Parse("").kind, YamlNode::Kind::kNull);
  EXPECT_EQ(Parse("# only a comment\n").kind, YamlNode::Kind::kNull);
}

TEST(YamlNodeTest, ScalarsStayText) {
  const YamlNode root = Parse("a: on\nb: 1.10\nc: 0x10\nd: 'null'\n");
  EXPECT_EQ(root.Find("a")->text, "on");
  EXPECT_EQ(root.Find("b")->text, "1.10");
  EXPECT_EQ(root.Find("c")->text, "0x10");
  EXPECT_EQ(root.Find("d")->text, "null");
}

TEST(YamlNodeTest, WhatIsNotSupportedIsRefusedWithItsLine) {
  EXPECT_EQ(ErrorOf("a: 1\nb: 2\na: 3\n"), "t.yaml:3: duplicate key 'a'; first set on line 1");
  EXPECT_THAT(ErrorOf("a: &x 1\nb: *x\n"), StartsWith("t.yaml:2: aliases are not supported"));
  EXPECT_THAT(ErrorOf("a: !!binary abc\n"), StartsWith("t.yaml:1: tags are not supported"));
  EXPECT_THAT(ErrorOf("a: 1\n---\nb: 2\n"), HasSubstr("a second YAML document starts here"));
  EXPECT_THAT(ErrorOf("[a, b]: 1\n"), StartsWith("t.yaml:1: a key must be a string"));
  EXPECT_THAT(ErrorOf("a: [1, 2\n"), StartsWith("t.yaml:"));
}

TEST(YamlNodeTest, FilesOfWindowsMeanTheSame) {
  const std::string text = "a: 1\nlist:\n  - b\n  - c\n";
  const std::string expected = EmitYaml(Parse(text), 0);
  EXPECT_EQ(EmitYaml(Parse("\xef\xbb\xbf" + text), 0), expected);
  EXPECT_EQ(EmitYaml(Parse(absl::StrReplaceAll(text, {{"\n", "\r\n"}})), 0), expected);
  EXPECT_EQ(EmitYaml(Parse(absl::StrReplaceAll(text, {{"\n", "\r"}})), 0), expected);
}

TEST(YamlNodeTest, WhatNobodySeesIsNamed) {
  EXPECT_EQ(ErrorOf("a: 1\n\tb: 2\n"), "t.yaml:2: this line is indented with a tab; YAML requires spaces");
  EXPECT_THAT(ErrorOf("a:\r\n\t- type: b\r\n"), StartsWith("t.yaml:2: this line is indented with a tab"));
  EXPECT_THAT(ErrorOf("a:\n  -\ttype: b\n    c: d\n"), StartsWith("t.yaml:2: this line is indented with a tab"));
  EXPECT_EQ(Parse("a:\t1\t# one\n").Find("a")->text, "1") << "a tab elsewhere is none";
  EXPECT_THAT(ErrorOf("a: 1\nb:\xc2\xa0"
                      "2\n"),
              StartsWith("t.yaml:2: found a non-breaking space"));
  EXPECT_THAT(ErrorOf("a:\n\xc2\xa0 b: 2\n"), StartsWith("t.yaml:2: found a non-breaking space"));
  EXPECT_EQ(Parse("a: 5\xc2\xa0km # \xc2\xa0\n").Find("a")->text, "5\xc2\xa0km");
  // A text of several lines may hold anything; its end is seen.
  const std::string note =
      "Note:\xc2\xa0"
      "see below\n";
  EXPECT_EQ(Parse("a: |\n  " + note).Find("a")->text, note);
  EXPECT_EQ(Parse("- a: >-  # folded\n\n    " + note + "  b: 1\n").items[0].Find("b")->text, "1");
  EXPECT_THAT(ErrorOf("- a: |2\n    x\n  " + note), StartsWith("t.yaml:3: found a non-breaking space"));
  EXPECT_THAT(ErrorOf("```yaml\na: 1\n```\n"), StartsWith("t.yaml:1: ``` is a Markdown code fence"));
}

TEST(YamlNodeTest, DepthKeysAndBytesAreLimited) {
  EXPECT_THAT(ErrorOf(std::string(kYamlDepthMax + 1, '[') + std::string(kYamlDepthMax + 1, ']')),
              HasSubstr("more than 32 levels of nesting"));
  EXPECT_THAT(ErrorOf(std::string(100'000, '[')), StartsWith("t.yaml:1: "));
  std::string keys;
  for (size_t i = 0; i <= kYamlEntriesMax; ++i) keys += "k" + std::to_string(i) + ": 1\n";
  EXPECT_THAT(ErrorOf(keys), HasSubstr("more than 10000 keys"));
  EXPECT_THAT(ErrorOf(std::string(kYamlBytesMax + 1, '#')), HasSubstr("larger than"));
}

TEST(YamlNodeTest, EmittedTextParsesToTheSame) {
  const YamlNode root = Parse(
      "a: {x: \"1: 2\", y: \"\", \"k#\": \"~\"}\nlist:\n- - 1\n  - b\n- c: d\n  e: [f, \" g\"]\n- \"line\\nbreak \\\\ "
      "\\\" \\u00e9\"\n"
      "none: []\nempty: {}\nnothing:\n");
  const std::string emitted = EmitYaml(root, 0);
  const YamlNode again = Parse(emitted);
  EXPECT_EQ(EmitYaml(again, 0), emitted);
  EXPECT_EQ(again.Find("a")->Find("x")->text, "1: 2");
  EXPECT_EQ(again.Find("a")->Find("k#")->text, "~");
  EXPECT_EQ(again.Find("list")->items[0].items[1].text, "b");
  EXPECT_EQ(again.Find("list")->items[1].Find("e")->items[1].text, " g");
  EXPECT_EQ(again.Find("list")->items[2].text, "line\nbreak \\ \" \xc3\xa9");
}

TEST(YamlNodeTest, MissingFileIsNamed) {
  const auto node = ReadYamlFile("/nonexistent/x.yaml");
  EXPECT_EQ(node.status().code(), absl::StatusCode::kNotFound);
  EXPECT_THAT(std::string(node.status().message()), HasSubstr("/nonexistent/x.yaml: No such file"));
  EXPECT_THAT(std::string(ReadYamlFile(::testing::TempDir()).status().message()), HasSubstr("Is a directory"));
}

}  // namespace
}  // namespace penstock
