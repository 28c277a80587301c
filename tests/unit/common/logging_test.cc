#include "common/logging.h"

#include <unistd.h>

#include <cstdio>
#include <fstream>
#include <sstream>
#include <string>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace penstock {
namespace {

using ::testing::EndsWith;
using ::testing::HasSubstr;
using ::testing::Not;

class LoggingTest : public ::testing::Test {
 protected:
  ~LoggingTest() override {
    EXPECT_TRUE(SetUpLogging({}).ok());
    std::remove(path_.c_str());
  }
  // Sets up logging to a file of the test's own.
  absl::Status SetUpTo(std::string format, std::string level) {
    return SetUpLogging({.level = std::move(level), .format = std::move(format), .file = path_});
  }
  std::string Written() const {
    std::ostringstream text;
    text << std::ifstream(path_).rdbuf();
    return text.str();
  }

  const std::string path_ = ::testing::TempDir() + "/penstock_logging_" + std::to_string(getpid()) + ".log";
};

TEST_F(LoggingTest, TextCannotForgeALine) {
  ASSERT_TRUE(SetUpTo("text", "info").ok());
  LogFor("engine").info("task failed error={}", "a\n2026-01-01T00:00:00.000Z info engine: forged\x1b[2J");
  const std::string written = Written();
  EXPECT_EQ(std::count(written.begin(), written.end(), '\n'), 1);
  EXPECT_THAT(written, HasSubstr("engine: task failed error=a\\x0a2026"));
  EXPECT_THAT(written, HasSubstr("\\x1b[2J"));
}

TEST_F(LoggingTest, JsonEscapesQuotesAndControls) {
  ASSERT_TRUE(SetUpTo("json", "info").ok());
  LogFor("engine").info("a \"quoted\" \\ text\nand\tmore");
  EXPECT_THAT(Written(), EndsWith(R"("component":"engine","message":"a \"quoted\" \\ text\nand\tmore"})"
                                  "\n"));
}

TEST_F(LoggingTest, JsonFieldsComeFromTheFormatOnly) {
  ASSERT_TRUE(SetUpTo("json", "info").ok());
  LogFor("engine").info("{} error=\"{} x={{}}\" id=w{:03}; a.b={} level={} id={}", "a=1", "\" b=\xff", 7, 1, "x", "");
  EXPECT_THAT(Written(), EndsWith(R"("message":"a=1 error=\"\" b=? x={}\" id=w007; a.b=1 level=x id=",)"
                                  R"("error":"\" b=? x={}","id":"w007","level_":"x","id_":""})"
                                  "\n"));
}

TEST(LogMessageTest, PositionalAndNestedArgumentsAreFormatted) {
  EXPECT_EQ(FormatLogMessage("a={1} b={0}", 1, 2).text, "a=2 b=1");
  EXPECT_EQ(FormatLogMessage("a={} b={:0{}}", 1, 2, 3).text, "a=1 b=002");
}

TEST_F(LoggingTest, ComponentHasItsOwnLevel) {
  ASSERT_TRUE(SetUpTo("text", "warn,engine=debug").ok());
  LogFor("engine").debug("shown");
  LogFor("rpc").info("hidden");
  LogFor("engine").flush();
  EXPECT_THAT(Written(), HasSubstr("shown"));
  EXPECT_THAT(Written(), Not(HasSubstr("hidden")));
}

TEST_F(LoggingTest, LevelsAreReadInTheFormsInWhichTheyArePrinted) {
  ASSERT_TRUE(SetUpTo("text", "Warning, engine=DEBUG").ok());
  LogFor("engine").debug("shown");
  LogFor("rpc").info("hidden");
  LogFor("engine").flush();
  EXPECT_THAT(Written(), HasSubstr("shown"));
  EXPECT_THAT(Written(), Not(HasSubstr("hidden")));
}

TEST_F(LoggingTest, WrongLevelAndFormatAreNamed) {
  EXPECT_THAT(std::string(SetUpTo("xml", "info").message()), HasSubstr("'xml' is not one of text, json"));
  EXPECT_THAT(std::string(SetUpTo("text", "loud").message()), HasSubstr("'loud' is not one of trace"));
  for (const char* level : {"info,engine=debug", "INFO", "Warning", "critical", "info, engine=DEBUG"}) {
    EXPECT_TRUE(ValidateLogLevel(level).ok()) << level;
  }
  EXPECT_FALSE(ValidateLogLevel("info,engine=loud").ok());
}

}  // namespace
}  // namespace penstock
