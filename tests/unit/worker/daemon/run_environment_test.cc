// What a program gets beside its payload: variables and files.

#include <stdlib.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "nlohmann/json.hpp"
#include "tests/unit/worker/daemon/command_fixture.h"
#include "worker/daemon/program.h"
#include "worker/daemon/run_files.h"

namespace penstock {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

class RunEnvironmentTest : public CommandTest {
 protected:
  // What a shell makes of `script`, run with these variables.
  std::string ResultOf(const std::string& script,
                       std::vector<std::pair<std::string, std::optional<std::string>>> environment = {}) {
    recorder_ = std::make_shared<Recorder>();
    CommandOptions options = Shell(script);
    options.environment = std::move(environment);
    return Run(options).result();
  }
};

TEST_F(RunEnvironmentTest, ConfiguredVariablesReplaceTheDaemonsAndStandOnce) {
  setenv("SECRET_OF_THE_DAEMON", "x", 1);
  setenv("TZ", "Europe/Berlin", 1);
  setenv("LANG", "C.UTF-8", 1);
  EXPECT_EQ(
      ResultOf("env | sort | grep -E '^(TZ|LANG|HOME|MINE|NONE|SECRET.*|PENSTOCK_QUEUE)='",
               {{"HOME", "/srv"}, {"LANG", std::nullopt}, {"MINE", "a=b"}, {"NONE", ""}, {"PENSTOCK_QUEUE", "x"}}),
      "HOME=/srv\nMINE=a=b\nNONE=\nPENSTOCK_QUEUE=q\nTZ=Europe/Berlin\n");
  EXPECT_EQ(ResultOf("printf %s ${EMPTY-unset}", {{"EMPTY", std::nullopt}}), "") << "nothing to take away";
  unsetenv("TZ");
  unsetenv("LANG");
}

TEST_F(RunEnvironmentTest, ProgramIsLookedUpInThePathThatItGets) {
  const std::string program = folder_ / "only-here";
  std::ofstream(program) << "#!/bin/sh\necho found\n";
  chmod(program.c_str(), 0700);
  CommandOptions options;
  options.command = {"only-here"};
  EXPECT_THAT(Run(options).error().message, HasSubstr("cannot run only-here: No such file"));
  recorder_ = std::make_shared<Recorder>();
  options.environment = {{"PATH", folder_.path()}};
  EXPECT_EQ(Run(options).result(), "found\n");
}

TEST_F(RunEnvironmentTest, HeadersAndTagsAreVariables) {
  headers_ = {{"traceparent", "00-ab-cd-01"}, {"penstock-tick", "2027-01-15T08:00:00Z"}, {"x.Tenant", "a 'b'\nc"}};
  tags_ = {"eu", "two words"};
  EXPECT_EQ(ResultOf("printf '%s|' \"$PENSTOCK_HEADER_PENSTOCK_TICK\" \"$PENSTOCK_HEADER_X_TENANT\" \"$PENSTOCK_TAGS\" "
                     "\"$TRACEPARENT\" \"$PENSTOCK_HEADER_TRACEPARENT\" \"$PENSTOCK_CREATE_TIME\""),
            "2027-01-15T08:00:00Z|a 'b'\nc|eu\ntwo words|00-ab-cd-01|00-ab-cd-01|1800000000|");
}

TEST_F(RunEnvironmentTest, TaskFileHasTextsAsTheyAre) {
  headers_ = {{"a-b", "1"}, {"a_b", "2"}, {"zero", std::string("x\0LD_PRELOAD=y", 14)}};
  tags_ = {"one\ntwo"};
  const std::string result = ResultOf("cat \"$PENSTOCK_TASK_FILE\"; env | grep LD_PRELOAD; true");
  const nlohmann::json task = nlohmann::json::parse(result, nullptr, false);
  ASSERT_TRUE(task.is_object()) << result;
  EXPECT_EQ(task["headers"], nlohmann::json(headers_));
  EXPECT_EQ(task["tags"], nlohmann::json(tags_));
  EXPECT_EQ(task["fencing_token"], "99");
  EXPECT_EQ(task["attempt"], 2);
  EXPECT_EQ(task["group"], "acme");
}

// The kernel starts no program with a variable of more than 128 KiB.
TEST_F(RunEnvironmentTest, HeadersThatNoVariableCanHoldAreInTheTaskFileAlone) {
  const size_t room = (128 << 10) - std::string("PENSTOCK_HEADER_A=").size() - 1;
  headers_ = {{"a", std::string(room, 'x')}, {"b", std::string(room + 1, 'x')}, {"baggage", std::string(200'000, 'x')}};
  EXPECT_EQ(ResultOf("echo ${#PENSTOCK_HEADER_A} ${PENSTOCK_HEADER_B-none} ${BAGGAGE-none}; wc -c <$PENSTOCK_TASK_FILE"
                     " | cut -c 1-3"),
            std::to_string(room) + " none none\n462\n");
}

TEST_F(RunEnvironmentTest, FoldersOfKilledWorkersAreRemovedAndNoOthers) {
  const char* const before = getenv("TMPDIR");
  const std::string folder_before = before != nullptr ? before : "";
  setenv("TMPDIR", folder_.path().c_str(), 1);
  {
    RunFiles running;
    ASSERT_TRUE(running.Make("page 7", "{}").ok());
    // As a worker leaves it that was killed: nobody has the lock.
    std::filesystem::create_directories(folder_ / "penstock-task-killed/deep");
    std::ofstream(folder_ / "penstock-task-killed/payload") << "secret";
    std::filesystem::create_directories(folder_ / "penstock-run-old");  // 0.1 does not lock what it uses
    std::filesystem::create_directories(folder_ / "elsewhere");
    std::filesystem::create_symlink(folder_ / "elsewhere", folder_ / "penstock-task-link");
    EXPECT_EQ(RemoveLeftRunFolders(), 1);
    EXPECT_FALSE(std::filesystem::exists(folder_ / "penstock-task-killed"));
    EXPECT_TRUE(std::filesystem::exists(running.checkpoint_path()));
    EXPECT_TRUE(std::filesystem::exists(folder_ / "penstock-run-old"));
    EXPECT_TRUE(std::filesystem::exists(folder_ / "elsewhere"));
  }
  EXPECT_EQ(RemoveLeftRunFolders(), 0);
  if (before != nullptr) {
    setenv("TMPDIR", folder_before.c_str(), 1);
  } else {
    unsetenv("TMPDIR");
  }
}

TEST(AllowProgramsTest, OpenFilesAreAllowedAsFarAsProgramsNeedThem) {
  rlimit before;
  ASSERT_EQ(getrlimit(RLIMIT_NOFILE, &before), 0);
  const rlimit low = {128, before.rlim_max};
  ASSERT_EQ(setrlimit(RLIMIT_NOFILE, &low), 0);
  rlimit now;
  EXPECT_TRUE(AllowPrograms(8));
  getrlimit(RLIMIT_NOFILE, &now);
  EXPECT_GE(now.rlim_cur, 128u + 8 * 5);
  EXPECT_EQ(now.rlim_max, before.rlim_max);
  EXPECT_EQ(AllowPrograms(1 << 30), before.rlim_max > 1 << 30) << "more than the machine allows";
  setrlimit(RLIMIT_NOFILE, &before);
}

TEST_F(RunEnvironmentTest, HeadersThatShareAVariableSetNone) {
  headers_ = {{"tenant-id", "a"}, {"tenant_id", "b"}};
  EXPECT_EQ(ResultOf("printf %s ${PENSTOCK_HEADER_TENANT_ID-none}"), "none");
}

TEST_F(RunEnvironmentTest, TheLocaleAndTheEndpointArePassedOn) {
  setenv("LC_PAPER", "C", 1);
  CommandOptions options = Shell("echo $LC_PAPER $PENSTOCK_ENDPOINT");
  options.endpoint = "localhost:1";
  EXPECT_EQ(Run(options).result(), "C localhost:1\n");
  unsetenv("LC_PAPER");
}

}  // namespace
}  // namespace penstock
