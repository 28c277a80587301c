// Hundreds of power cuts: nothing acknowledged is lost, nothing appears from nowhere, no start is refused wrongly.
//
// PENSTOCK_POWER_LIVES=N runs at least N lives; penstock-powerloss runs for hours.

#include <cstdlib>

#include "gtest/gtest.h"
#include "tests/reliability/faults/power_loss_life.h"

namespace penstock::broker {
namespace {

constexpr int kCutsALife = 12;
constexpr uint64_t kDefaultLives = 50;

uint64_t WantedLives() {
  const char* const wanted = std::getenv("PENSTOCK_POWER_LIVES");
  return wanted == nullptr ? kDefaultLives : std::strtoull(wanted, nullptr, 10);
}

TEST(PowerLossTest, NothingAcknowledgedIsLostAndNoStartIsRefused) {
  const uint64_t lives = WantedLives();
  PowerLossCounts counts;
  // Background threads affect where a cut lands, so a short run continues until it has covered every kind.
  const auto covered = [&] {
    return counts.tails_cut > lives / 2 && counts.manifests_cut > 0 && counts.cuts_while_opening > 0;
  };
  for (uint64_t seed = 1; seed <= lives || (seed <= kDefaultLives && !covered()); ++seed) {
    ASSERT_EQ(PowerLossLife(seed, /*lying_disk=*/false).Run(kCutsALife, &counts), "")
        << "repeat with penstock-powerloss --seed " << seed << " --lives 1";
  }
  // The workload reached what it is for.
  EXPECT_GT(counts.tasks, lives * 50);
  EXPECT_GT(counts.outcomes, lives * 10);
  EXPECT_GT(counts.tails_cut, lives / 2);
  EXPECT_GT(counts.manifests_cut, 0u);
  EXPECT_GT(counts.cuts_while_opening, 0u);
  RecordProperty("cuts", static_cast<int>(counts.cuts));
}

TEST(PowerLossTest, WorkflowsKeepTheirStepsAndSignalsAndEnqueueEachChildOnce) {
  PowerLossCounts counts;
  for (uint64_t seed = 1; seed <= WantedLives(); ++seed) {
    ASSERT_EQ(PowerLossLife(seed, /*lying_disk=*/false, PowerLossLife::Load::kWorkflows).Run(kCutsALife, &counts), "")
        << "repeat with penstock-powerloss --workflows --seed " << seed << " --lives 1";
  }
  EXPECT_GT(counts.recovered_graphs, counts.lives);
  EXPECT_GT(counts.recovered_steps, counts.lives);
  EXPECT_GT(counts.recovered_signals, counts.lives);
}

TEST(PowerLossTest, DiskThatLiesAboutSyncsIsFoundOut) {
  PowerLossCounts counts;
  EXPECT_NE(PowerLossLife(/*seed=*/1, /*lying_disk=*/true).Run(kCutsALife, &counts), "");
}

TEST(PowerLossTest, DiskThatLiesAboutSyncsIsFoundOutInDepth) {
  int found = 0;
  for (uint64_t seed = 1; seed <= 5; ++seed) {
    PowerLossCounts counts;
    if (!PowerLossLife(seed, /*lying_disk=*/true).Run(kCutsALife, &counts).empty()) ++found;
  }
  EXPECT_EQ(found, 5);
}

}  // namespace
}  // namespace penstock::broker
