#include "client/cli/table.h"

#include <set>

#include "absl/strings/str_split.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace penstock::cli {
namespace {

using ::testing::ElementsAre;

Table TwoRows() {
  Table table({{.title = "NAME", .shrink_to = 4}, {.title = "COUNT", .right = true}, {.title = "NOTE", .optional = 1}});
  table.AddRow({"mail", "1,204", "paused"});
  table.AddRow({"a very long name", "7", ""});
  return table;
}

TEST(TableTest, ColumnsAreAlignedAndLinesHaveNoBlanksAtTheirEnds) {
  EXPECT_EQ(TwoRows().Render({}),
            "NAME              COUNT  NOTE\n"
            "mail              1,204  paused\n"
            "a very long name      7\n");
}

TEST(TableTest, ColumnsShrinkToTheTerminal) {
  EXPECT_EQ(TwoRows().Render({.columns = 24}),
            "NAME       COUNT  NOTE\n"
            "mail       1,204  paused\n"
            "a very l\xe2\x80\xa6      7\n");
}

TEST(TableTest, OptionalColumnsGoWhenShrinkingDoesNotSuffice) {
  EXPECT_EQ(TwoRows().Render({.columns = 12}),
            "NAME   COUNT\n"
            "mail   1,204\n"
            "a ve\xe2\x80\xa6      7\n");
}

TEST(TableTest, OptionalColumnsGoInTheirOrder) {
  Table table({{.title = "A", .optional = 2}, {.title = "B", .optional = 1}, {.title = "C", .optional = 1}});
  table.AddRow({"a", "b", "c"});
  EXPECT_EQ(table.Render({.columns = 7, .headers = false}), "a  b  c\n");
  EXPECT_EQ(table.Render({.columns = 6, .headers = false}), "a  b\n");
  EXPECT_EQ(table.Render({.columns = 3, .headers = false}), "a\n");
}

TEST(TableTest, LinesNeverExceedTheTerminal) {
  EXPECT_EQ(TwoRows().Render({.columns = 6, .headers = false}), "mail \xe2\x80\xa6\na v\xe2\x80\xa6 \xe2\x80\xa6\n");
}

// The names of a table with one other column, 20 columns wide.
std::vector<std::string> CutNames(const std::vector<std::string>& names) {
  Table table({{.title = "NAME", .shrink_to = 4}, {.title = "COUNT"}});
  for (const std::string& name : names) table.AddRow({name, "12345"});
  std::vector<std::string> cut;
  for (const absl::string_view line : absl::StrSplit(table.Render({.columns = 20, .headers = false}), '\n'))
    cut.emplace_back(line.substr(0, line.find("  ")));
  cut.pop_back();
  return cut;
}

TEST(TableTest, NamesThatAreCutStayDifferent) {
  EXPECT_THAT(CutNames({"mail", "production-billing-invoices", "production-billing-receipts"}),
              ElementsAre("mail", "producti\u2026ices", "producti\u2026ipts"));
  // Where they differ says how much of either end is shown.
  for (const std::vector<std::string>& names :
       {std::vector<std::string>{"production-eu-billing-mail", "production-us-billing-mail"},
        {"eu-production-billing-mail", "us-production-billing-mail"},
        {"production-billing-mail-1", "production-billing-mail-2", "production-billing-mail-3"},
        {"aa-production-billing", "ab-production-billing", "aa-production-shipping"}}) {
    const std::vector<std::string> cut = CutNames(names);
    EXPECT_EQ(std::set<std::string>(cut.begin(), cut.end()).size(), names.size()) << cut[0];
  }
}

TEST(TableTest, OtherColumnsGiveWayToNamesThatWouldLookAlike) {
  Table table({{.title = "NAME", .shrink_to = 4}, {.title = "COUNT", .optional = 1}});
  table.AddRow({"aaaaaaaaaaaaaaaaaaa-1-bbbbbbbbbbbbbb-1-c", "12345"});
  table.AddRow({"aaaaaaaaaaaaaaaaaaa-1-bbbbbbbbbbbbbb-2-c", "12345"});
  table.AddRow({"aaaaaaaaaaaaaaaaaaa-2-bbbbbbbbbbbbbb-1-c", "12345"});
  EXPECT_EQ(table.Render({.columns = 24}),
            "NAME\n"
            "aaa\u20261-bbbbbbbbbbbbbb-1-c\n"
            "aaa\u20261-bbbbbbbbbbbbbb-2-c\n"
            "aaa\u20262-bbbbbbbbbbbbbb-1-c\n");
}

TEST(TableTest, WideCharactersAndAccentsKeepTheColumnsInLine) {
  Table table({{.title = "NAME", .shrink_to = 6}, {.title = "COUNT", .right = true}});
  table.AddRow({"\u8acb\u6c42\u66f8", "1"});        // three wide ones
  table.AddRow({"Gro\u0308\u00dfe", "22"});         // an accent of its own
  table.AddRow({"\U0001f4e8 x", "333"});            // an emoji
  table.AddRow({"\uff8a\uff9d\uff76\uff78", "4"});  // narrow ones of East Asia
  EXPECT_EQ(table.Render({}),
            "NAME    COUNT\n"
            "\u8acb\u6c42\u66f8      1\n"
            "Gro\u0308\u00dfe      22\n"
            "\U0001f4e8 x      333\n"
            "\uff8a\uff9d\uff76\uff78        4\n");
  EXPECT_EQ(Cut("\u8acb\u6c42\u66f8", 5), "\u8acb\u6c42\u2026");
  EXPECT_EQ(Cut("\u8acb\u6c42\u66f8", 4), "\u8acb\u2026") << "half a character is none";
  EXPECT_EQ(CutLines("\u8acb\u6c42\u66f8\nab\n", 4), "\u8acb\u2026\nab\n");
}

TEST(TableTest, AGraphemeClusterIsMeasuredAndCutAsAWhole) {
  for (const std::string wide : {
           "\u1112\u1161\u11ab",                          // decomposed Korean
           "\U0001f468\u200d\U0001f469\u200d\U0001f467",  // joined emoji
           "\U0001f44d\U0001f3fd",                        // a skin tone
           "\u2764\ufe0f",                                // emoji presentation
           "1\ufe0f\u20e3",                               // a keycap
           "\U0001f1f3\U0001f1f1",                        // a flag
           "\u0e01\u0e33",                                // a Thai vowel with its own column
       }) {
    std::string five;
    for (int i = 0; i < 5; ++i) five += wide;
    EXPECT_EQ(WidthOf(Paint(five, Style::kRed, true)), 10) << wide;
    const std::string cut = wide + "\u2026";
    EXPECT_EQ(Cut(five, 4), cut);
    Table table({{.title = "NAME", .shrink_to = 4}});
    table.AddRow({five});
    EXPECT_EQ(table.Render({.columns = 7, .headers = false}), std::string(wide).append(cut).append(wide) + "\n");
  }
  EXPECT_EQ(WidthOf("a\xff\xffz"), 4);
}

TEST(TableTest, ColoursTakeNoColumns) {
  Table table({{.title = "A"}, {.title = "B"}});
  table.AddRow({Cell("x", Style::kRed), "y"});
  EXPECT_EQ(table.Render({.color = true, .headers = false}), "\x1b[31mx\x1b[0m  y\n");
}

TEST(TableTest, CellsShowWhatATerminalWouldObey) {
  Table table({{.title = "A"}});
  table.AddRow({"\x1b[2J\nsecond"});
  EXPECT_EQ(table.Render({.headers = false}), "\\x1b[2J second\n");
}

TEST(PrintableTest, KeepsTextAndEscapesTheRest) {
  EXPECT_EQ(Printable("gr\xc3\xbc\xc3\x9f Gott"), "gr\xc3\xbc\xc3\x9f Gott");
  EXPECT_EQ(Printable("\xff\xc0\x80"), "\\xff\\xc0\\x80");
  EXPECT_EQ(Printable("\xc2\x9b"
                      "31m"),
            "\\xc2\\x9b31m");  // C1: some terminals take it for an escape sequence
  EXPECT_EQ(Printable("a\u202e"
                      "b"),
            "a\\xe2\\x80\\xaeb")
      << "it would turn the rest of the line round";
  EXPECT_EQ(Printable("a\r\nb"), "a  b");
  EXPECT_EQ(Printable("a\r\nb", /*lines=*/true), "a\nb");
}

TEST(IsTextTest, RefusesControlCharactersAndBrokenUtf8) {
  EXPECT_TRUE(IsText("line\n\ttab \xe2\x82\xac\n"));
  EXPECT_TRUE(IsText(""));
  EXPECT_FALSE(IsText(std::string_view("a\0b", 3)));
  EXPECT_FALSE(IsText("\x1b[2J"));
  EXPECT_FALSE(IsText("\xe2\x82"));
}

TEST(WrapTest, BreaksLinesAtBlanks) {
  EXPECT_EQ(Wrap("  ! one two three", 0, 4), "  ! one two three");
  EXPECT_EQ(Wrap("  ! one two three", 17, 4), "  ! one two three");
  EXPECT_EQ(Wrap("  ! one two three", 12, 4), "  ! one two\n    three");
  EXPECT_EQ(Wrap("averylongword and more", 8, 2), "averylongword\n  and\n  more");
}

TEST(CutTest, CountsCharactersNotBytes) {
  EXPECT_EQ(Cut("\xc3\xa4\xc3\xb6\xc3\xbc", 3), "\xc3\xa4\xc3\xb6\xc3\xbc");
  EXPECT_EQ(Cut("\xc3\xa4\xc3\xb6\xc3\xbc", 2), "\xc3\xa4\xe2\x80\xa6");
  EXPECT_EQ(CutLines("abc\n\x1b[1mdefgh\x1b[0m\n", 3), "abc\n\x1b[1mde\xe2\x80\xa6\x1b[0m\n");
  EXPECT_EQ(CutLines("abc\n", 0), "abc\n");
}

}  // namespace
}  // namespace penstock::cli
