#include <stdexcept>

#include "common/logging.h"
#include "tests/unit/worker/runtime/library_fixture.h"

namespace penstock::library_test {

using LogSinkTest = LibraryTest;

TEST_F(LogSinkTest, ReplacesStandardErrorAndHonorsTheLevel) {
  SetLogSink([&](const LogEntry& entry) {
    if (entry.component != "sample") return;
    if (entry.level == LogLevel::kError) throw std::runtime_error("broken sink");
    events_.Add((entry.level == LogLevel::kWarning ? "W " : "") + std::string(entry.message));
  });
  ::testing::internal::CaptureStderr();
  for (const LogLevel level : {LogLevel::kOff, LogLevel::kDebug, LogLevel::kWarning, LogLevel::kInfo}) {
    SetLogLevel(level);
    LogFor("sample").debug("detail");
    LogFor("sample").warn("problem");
  }
  LogFor("sample").error("thrown");
  SetLogSink(nullptr);
  LogFor("sample").info("restored");
  EXPECT_THAT(::testing::internal::GetCapturedStderr(),
              ::testing::AllOf(HasSubstr("thrown"), HasSubstr("restored"), ::testing::Not(HasSubstr("problem"))));
  EXPECT_THAT(events_.With(), ElementsAre("detail", "W problem", "W problem", "W problem"));
}

TEST_F(LogSinkTest, MayLogAndReplaceItself) {
  SetLogSink([&](const LogEntry& entry) {
    if (entry.component != "sample") return;
    LogFor("sample").info("inner");
    SetLogSink(nullptr);
    events_.Add(std::string(entry.message));
  });
  for (const char* message : {"outer", "later"}) LogFor("sample").info("{}", message);
  EXPECT_THAT(events_.With(), ElementsAre("outer"));
}

}  // namespace penstock::library_test
