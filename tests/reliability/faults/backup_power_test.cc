// The power fails after a backup or a restore of a real broker, or in the middle of one: what was acknowledged is on
// disk, with its name, and what was cut short is taken for nothing whole and harms nothing else.

#include <signal.h>

#include <filesystem>

#include "fmt/format.h"
#include "gtest/gtest.h"
#include "tests/reliability/faults/fault_points.h"
#include "tests/reliability/faults/flips.h"

namespace penstock::broker::backup_power_test {
namespace {

constexpr int kThreads = 3;
constexpr int kKilled = 128 + SIGKILL;

// What became of one point.
struct Cut {
  std::string wrong;
  uint64_t calls = 0;  // that a whole backup or restore makes
};

// The nth call that changes a file ends the process, in the middle if it is a write.
void DieAt(uint64_t nth, FaultPlanFile* plan) {
  plan->plan().classes = penstock::testing::kChanges;
  plan->plan().kind = penstock::testing::FaultKind::kTorn;
  plan->plan().last = nth;
  plan->plan().first = nth;
}

// Restores to a new folder, which must have all that `memory` was told of.
std::string RestoreAndJudge(const std::string& backups, const std::vector<std::string>& flags, const std::string& to,
                            WireMemory memory) {
  std::vector<std::string> command = {"--restore", backups + "/default", "--data-dir", to};
  command.insert(command.end(), flags.begin(), flags.end());
  const ProgramRun restore = RunBroker(command);
  if (restore.code != 0) return fmt::format("--restore ends with {}:\n{}", restore.code, restore.output);
  return JudgeFolder(to, {}, &memory);
}

// A life with two backups. The second dies at its nth call; 0: it is made. Then the power fails.
Cut CutBackup(uint64_t nth, uint64_t seed) {
  penstock::testing::TempFolder folder;
  const std::string backups = folder / "backups";
  FaultPlanFile plan(folder / "plan");
  DieAt(0, &plan);
  WireMemory memory(seed);
  FaultyBroker broker(folder / "data", {"--backup.dir", backups}, &plan, backups);
  auto failed = [&](const std::string& problems) {
    return Cut{fmt::format("{}\nthe broker says:\n{}", problems, broker.output())};
  };
  if (!broker.WaitReady()) return failed("the broker does not start");
  WireClient client(&memory, broker.port(), {[&] { return broker.ended(); }, [](const grpc::Status&) {}});
  if (!client.RunScript() || !client.Backup()) return failed(client.problems());
  const WireMemory first = memory;
  if (!client.RunScript()) return failed(client.problems());
  const uint64_t before = plan.plan().calls;
  if (nth > 0) DieAt(before + nth, &plan);
  const bool made = client.Backup();
  Cut cut;
  cut.calls = plan.plan().calls - before;
  if (!client.problems().empty() || (nth == 0 && !made)) return failed(client.problems());
  broker.Kill();
  plan.Lift();
  plan.LoseUnsynced(backups, seed);
  if (made) cut.wrong = RestoreAndJudge(backups, {}, folder / "second", memory);
  if (cut.wrong.empty()) cut.wrong = RestoreAndJudge(backups, {"--backup", "1"}, folder / "first", first);
  return cut;
}

// A restore dies at its nth call; 0: it is made. Then the power fails, also for the folder of backups.
Cut CutRestore(const FlipScenario& backup, uint64_t nth, uint64_t seed) {
  penstock::testing::TempFolder folder;
  const std::string disk = folder / "disk";
  const std::string backups = disk + "/backups";
  const std::string restored = disk + "/restored";
  std::filesystem::create_directory(disk);
  std::filesystem::copy(backup.path(), backups, std::filesystem::copy_options::recursive);
  FaultPlanFile plan(folder / "plan");
  DieAt(nth, &plan);
  const ProgramRun restore = RunBroker({"--restore", backups + "/default", "--data-dir", restored}, &plan, disk);
  Cut cut;
  cut.calls = plan.plan().calls;
  plan.Lift();
  plan.LoseUnsynced(disk, seed);
  if (restore.code != 0 && (nth == 0 || restore.code != kKilled)) {
    cut.wrong = fmt::format("--restore ends with {}:\n{}", restore.code, restore.output);
    return cut;
  }
  if (restore.code == 0 || std::filesystem::exists(restored + "/FORMAT")) {
    WireMemory memory = backup.memory();
    cut.wrong = JudgeFolder(restored, {}, &memory);
  } else if (const ProgramRun verify = RunBroker({"--data-dir", restored, "--verify"}); verify.code != 78) {
    cut.wrong = fmt::format("half a folder is taken for one, --verify ends with {}:\n{}", verify.code, verify.output);
  }
  if (cut.wrong.empty()) cut.wrong = RestoreAndJudge(backups, {}, disk + "/again", backup.memory());
  return cut;
}

// Runs points numbered from 0; a number and its seed repeat one.
template <class Run>
std::string RunAll(size_t count, Run run) {
  return RunInParallel(count, kThreads, /*keep_going=*/false, [&](size_t number) {
    const Cut cut = run(number);
    return cut.wrong.empty() ? "" : fmt::format("point {}: {}", number, cut.wrong);
  });
}

std::unique_ptr<FlipScenario> Backup() {
  std::unique_ptr<FlipScenario> scenario;
  EXPECT_EQ(FlipScenario::Make("backup", /*seed=*/1, &scenario), "");
  return scenario;
}

TEST(BackupPowerTest, PowerLossAfterOrDuringABackupLosesNothing) {
  const Cut complete = CutBackup(0, /*seed=*/1);
  ASSERT_EQ(complete.wrong, "");
  ASSERT_GT(complete.calls, 1u);
  EXPECT_EQ(CutBackup(complete.calls / 2, /*seed=*/2).wrong, "");
}

TEST(BackupPowerTest, PowerLossAfterOrDuringARestoreLosesNothing) {
  const auto backup = Backup();
  ASSERT_NE(backup, nullptr);
  const Cut complete = CutRestore(*backup, 0, /*seed=*/1);
  ASSERT_EQ(complete.wrong, "");
  ASSERT_GT(complete.calls, 1u);
  EXPECT_EQ(CutRestore(*backup, complete.calls / 2, /*seed=*/2).wrong, "");
}

TEST(BackupPowerTest, BackupIsWholeWhenThePowerFailsAfterItInDepth) {
  EXPECT_EQ(RunAll(4, [](size_t number) { return CutBackup(0, number + 1); }), "");
}

TEST(BackupPowerTest, BackupThatIsCutShortHarmsNoEarlierOneInDepth) {
  constexpr size_t kPoints = 9;
  const Cut whole = CutBackup(0, /*seed=*/1);
  ASSERT_EQ(whole.wrong, "");
  ASSERT_GT(whole.calls, kPoints);
  EXPECT_EQ(RunAll(kPoints, [&](size_t number) { return CutBackup(1 + whole.calls * number / kPoints, number + 1); }),
            "");
}

TEST(BackupPowerTest, RestoredFolderIsWholeWhenThePowerFailsAfterItInDepth) {
  const auto backup = Backup();
  ASSERT_NE(backup, nullptr);
  EXPECT_EQ(RunAll(4, [&](size_t number) { return CutRestore(*backup, 0, number + 1); }), "");
}

TEST(BackupPowerTest, RestoreThatIsCutShortIsNoDataFolderAndCanBeRepeatedInDepth) {
  constexpr size_t kPoints = 9;
  const auto backup = Backup();
  ASSERT_NE(backup, nullptr);
  const Cut whole = CutRestore(*backup, 0, /*seed=*/1);
  ASSERT_EQ(whole.wrong, "");
  ASSERT_GT(whole.calls, kPoints);
  EXPECT_EQ(RunAll(kPoints,
                   [&](size_t number) { return CutRestore(*backup, 1 + whole.calls * number / kPoints, number + 1); }),
            "");
}

}  // namespace
}  // namespace penstock::broker::backup_power_test
