#include "client/examples/report_demo_pages.h"

#include <gtest/gtest.h>

#include <set>

namespace {

// "title name, ..." without the page of the whole run.
std::string Pages(const std::vector<std::string>& files) {
  std::string text;
  for (const ReportPage& page : PagesOf(files)) {
    if (!page.input.empty()) text += page.title + " " + page.name + ", ";
  }
  return text;
}

TEST(ReportDemoPagesTest, FilesOfOneNameAreToldApartByTheirFolders) {
  EXPECT_EQ(Pages({"/ci/a.xml", "/ci/b.xml"}), "a a.html, b b.html, ");
  EXPECT_EQ(Pages({"/ci/a/junit.xml", "/ci/b/junit.xml", "/ci/c.xml"}),
            "a/junit a-junit.html, b/junit b-junit.html, c c.html, ");
  EXPECT_EQ(Pages({"/1/x/junit.xml", "/2/x/junit.xml", "/junit.xml"}),
            "1/x/junit 1-x-junit.html, 2/x/junit 2-x-junit.html, junit junit.html, ");
  EXPECT_EQ(Pages({"/ci/a.xml", "/ci/a.junit"}), "a.xml a.xml.html, a.junit a.junit.html, ");
}

TEST(ReportDemoPagesTest, EachPageHasANameOfItsOwn) {
  EXPECT_EQ(Pages({"/a b.xml", "/a-b.xml", "/a#b.xml", "/\"a'%b.xml"}),
            "a b a-b.html, a-b a-b-2.html, a#b a-b-3.html, \"a'%b a-b-4.html, ");
  EXPECT_EQ(Pages({"/a.xml", "/a.xml"}), "a a.html, a a-2.html, ");
  const std::vector<ReportPage> pages = PagesOf({"/The whole run.xml", "/测试.xml"});
  EXPECT_EQ(pages[0].name, "The-whole-run-2.html");
  EXPECT_EQ(pages[1].name, "report.html");
  EXPECT_EQ(pages[2].name, "The-whole-run.html");
  EXPECT_EQ(pages[0].input, "The-whole-run-2.xml");
}

TEST(ReportDemoPagesTest, NamesThatAreNoUtf8AreTitles) {
  const std::string file =
      "/ci/gr\xF6\xDF"
      "e 100%.xml";
  EXPECT_EQ(Pages({file}), "größe 100% gr-e-100.html, ");
  EXPECT_EQ(PagesOf({file})[0].input, "gr-e-100.xml");
}

TEST(ReportDemoPagesTest, LongTitlesKeepTheirEnd) {
  const std::string title = PagesOf({"/" + std::string(130, 'a') + std::string(60, 'b') + "ä.xml",
                                     "/x/" + std::string(130, 'a') + std::string(60, 'b') + "ä.xml"})[1]
                                .title;
  EXPECT_LE(title.size(), 256u);
  EXPECT_EQ(title.substr(title.size() - 3), "bä");
}

}  // namespace
