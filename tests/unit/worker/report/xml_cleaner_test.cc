#include "worker/examples/report/xml_cleaner.h"

#include <gtest/gtest.h>

#include <string>

#include "common/text.h"
#include "worker/examples/report/text_decoder.h"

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

// Decodes whole and byte by byte.
std::string Decode(const std::string& bytes, std::string* complaint = nullptr, const std::string& encoding = "") {
  std::string whole, pieces;
  TextDecoder decoder(encoding), again(encoding);
  const absl::Status status = decoder.Feed(bytes, /*complete=*/true, &whole);
  absl::Status again_status;
  for (const char byte : bytes) {
    if (again_status.ok()) again_status = again.Feed({&byte, 1}, /*complete=*/false, &pieces);
  }
  if (again_status.ok()) again_status = again.Feed("", /*complete=*/true, &pieces);
  EXPECT_EQ(status, again_status);
  if (!status.ok()) return std::string(ToStd(status.message()));
  EXPECT_EQ(whole, pieces);
  EXPECT_EQ(decoder.Complaint(), again.Complaint());
  if (complaint != nullptr) *complaint = decoder.Complaint();
  return whole;
}

std::string Utf16(const std::string& ascii, bool big) {
  std::string bytes;
  for (const char c : ascii) bytes += big ? std::string("\0", 1) + c : c + std::string("\0", 1);
  return bytes;
}

TEST(TextDecoderTest, MarksTellTheEncodingWhateverIsDeclared) {
  const std::string xml = "<?xml version='1.0' encoding='UTF-8'?><a/>";
  EXPECT_EQ(Decode("\xEF\xBB\xBF" + xml), xml);
  EXPECT_EQ(Decode("\xFF\xFE" + Utf16(xml, false)), xml);
  EXPECT_EQ(Decode("\xFE\xFF" + Utf16(xml, true)), xml);
  EXPECT_EQ(Decode(Utf16(xml, false)), xml);
  EXPECT_EQ(Decode(Utf16(xml, true)), xml);
  EXPECT_EQ(Decode("\xEF\xBB\xBF<a/>", nullptr, "UTF-8"), "<a/>");
}

TEST(TextDecoderTest, DeclaredEncodingsAreRead) {
  const auto read = [](const std::string& encoding, const std::string& bytes) {
    const std::string text = Decode("<?xml version=\"1.0\" encoding=\"" + encoding + "\"?>" + bytes);
    return text.substr(std::min(text.size(), text.find("?>") + 2));
  };
  EXPECT_EQ(read("windows-1252",
                 "Gr\xF6\xDF"
                 "e \x80"),
            "Größe €");
  EXPECT_EQ(read("ISO-8859-1",
                 "Gr\xF6\xDF"
                 "e \x80"),
            "Größe €");
  EXPECT_EQ(read("latin1", "\xE9"), "é");
  EXPECT_EQ(read("ISO-8859-2", "\xB1"), "ą");
  EXPECT_EQ(read("windows-1251", "\xD2\xE5\xF1\xF2"), "Тест");
  EXPECT_EQ(read("Shift_JIS", "\x83\x65"), "テ");
  EXPECT_EQ(read("utf8", "Größe"), "Größe");
  EXPECT_EQ(read("cp65001", "Größe"), "Größe");
  EXPECT_EQ(read("ANSI_X3.4-1968", "Gr\xF6\xDF"), "Größ");
  for (const char* wide : {"UTF-16", "UTF-16LE", "utf-16be", "UTF-32LE", "UCS-2", "ISO-10646-UCS-2"}) {
    EXPECT_EQ(read(wide, "Größe"), "Größe") << "it cannot be " << wide << ", as the declaration is read";
  }
}

TEST(TextDecoderTest, UnknownEncodingsAreRefusedByName) {
  EXPECT_EQ(Decode("<?xml version='1.0' encoding='klingon'?><a/>"),
            "unsupported encoding 'klingon'; save the file as UTF-8");
  EXPECT_EQ(Decode("<?xml version='1.0' encoding='ISO-2022-JP'?><a/>"),
            "unsupported encoding 'ISO-2022-JP'; save the file as UTF-8");
}

TEST(TextDecoderTest, ForeignBytesAreReadAsWindows1252AndTold) {
  std::string complaint;
  EXPECT_EQ(Decode("<a>Größe Gr\xF6\xDF"
                   "e \x93x\x94</a>",
                   &complaint),
            "<a>Größe Größe “x”</a>");
  EXPECT_EQ(complaint, "4 bytes are not valid UTF-8 and read as windows-1252");
  EXPECT_EQ(Decode("<a>\xC3", &complaint), "<a>Ã");  // cut within a character
  EXPECT_EQ(complaint, "1 byte is not valid UTF-8 and read as windows-1252");
  EXPECT_EQ(Decode("<a>\xED\xA0\x80</a>", &complaint), "<a>\uFFFD</a>");  // half of a pair
  EXPECT_EQ(complaint, "");
  EXPECT_EQ(Decode("\xFF\xFE" + Utf16("<a>", false) + "x", &complaint), "<a>\uFFFD");  // half a character
  EXPECT_EQ(complaint, "1 byte is not valid UTF-16LE and shown as \uFFFD");
}

TEST(TextDecoderTest, NamesOfFilesBecomeUtf8) {
  EXPECT_EQ(ToUtf8("/srv/größe.xml"), "/srv/größe.xml");
  EXPECT_EQ(ToUtf8("/srv/gr\xF6\xDF"
                   "e.xml"),
            "/srv/größe.xml");
  EXPECT_EQ(ToUtf8("\xFF\xFE"), "ÿþ");
}

}  // namespace
}  // namespace penstock::report
