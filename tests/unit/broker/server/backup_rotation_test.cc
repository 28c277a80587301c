#include <atomic>
#include <future>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "broker/backup/backup_keeper.h"
#include "broker/backup/listing.h"
#include "broker/storage/disk/data_dir.h"
#include "broker/storage/disk/rocksdb_store.h"
#include "gtest/gtest.h"
#include "tests/support/chained_commits.h"
#include "tests/support/temp_folder.h"

namespace penstock::broker::backup {
namespace {

// A broker with one backup, which has this commit as its id.
Listing ListingWith(const std::string& broker, uint32_t commit, std::optional<Worth> worth) {
  PeerResponse response;
  v1::Backup& backup = *response.mutable_list()->add_backups();
  backup.set_backup_id(commit);
  backup.set_commit_sequence(commit);
  backup.mutable_create_time()->set_seconds(commit);
  backup.set_name("complete");
  backup.set_broker(broker);
  if (worth) (*response.mutable_worths())[commit] = std::to_underlying(*worth);
  return {broker, response};
}

// Three brokers have one backup each, of which two are kept.
std::vector<uint32_t> ExpiredIds(std::optional<Worth> oldest, std::optional<Worth> middle) {
  const std::vector listings = {ListingWith("a", 1, oldest), ListingWith("b", 2, middle),
                                ListingWith("c", 3, Worth::kComplete)};
  const auto expired = FindExpired(listings, listings.back().response->list().backups(0), 2);
  EXPECT_TRUE(expired.ok()) << expired.status();
  std::vector<uint32_t> ids;
  for (const v1::Backup& backup : expired.value_or(std::vector<v1::Backup>())) ids.push_back(backup.backup_id());
  return ids;
}

TEST(BackupRotationTest, CorruptBackupExpiresBeforeAnOlderGoodOne) {
  EXPECT_EQ(ExpiredIds(Worth::kComplete, Worth::kComplete), std::vector<uint32_t>{1});
  EXPECT_EQ(ExpiredIds(Worth::kComplete, Worth::kSpare), std::vector<uint32_t>{2});
}

TEST(BackupRotationTest, BackupOfUnknownWorthNeitherCountsNorExpires) {
  EXPECT_TRUE(ExpiredIds(Worth::kComplete, std::nullopt).empty());
  EXPECT_TRUE(ExpiredIds(std::nullopt, Worth::kComplete).empty());
}

TEST(BackupRotationTest, BackupOfAStoreThatTurnsOutCorruptDisplacesNone) {
  const penstock::testing::TempFolder folder;
  const auto data = DataDir::Open(folder / "data");
  ASSERT_TRUE(data.ok()) << data.status();
  RocksDbStoreOptions store_options;
  store_options.path = (*data)->db_path();
  const auto store = OpenRocksDbStore(store_options, nullptr);
  ASSERT_TRUE(store.ok()) << store.status();
  ChainedCommits().Put(**store, Family::kBlocks, NumberKey(1), "value");

  BrokerOptions options;
  options.backup.dir = folder / "backups";
  options.cluster.etcd = {"unused"};
  std::atomic<bool> is_corrupt = false;
  std::atomic<int> cluster_rotations = 0;
  BackupKeeper keeper(
      options, **data, 0, [] {}, [&] { return is_corrupt.load(); });
  keeper.SetStore(store->get());
  keeper.SetClusterRotation([&](const auto&, const auto&, const auto& done) {
    ++cluster_rotations;
    done(uint64_t{0});
  });
  const auto create = [&](BackupKeeper::Progress progress) {
    const auto outcome = std::make_shared<std::promise<absl::Status>>();
    std::future<absl::Status> status = outcome->get_future();
    keeper.Create("", "", /*keep=*/1, std::move(progress),
                  [outcome](const auto& created) { outcome->set_value(created.status()); });
    return status.get();
  };

  ASSERT_EQ(create([](uint64_t, bool) {}), absl::OkStatus());
  EXPECT_EQ(cluster_rotations, 1);
  ASSERT_EQ(create([&](uint64_t, bool) { is_corrupt = true; }), absl::OkStatus());
  EXPECT_EQ(cluster_rotations, 1);
  EXPECT_EQ(keeper.ReadCatalog("").value().backups_size(), 2);
}

}  // namespace
}  // namespace penstock::broker::backup
