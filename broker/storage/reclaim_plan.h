#ifndef PENSTOCK_BROKER_STORAGE_RECLAIM_PLAN_H_
#define PENSTOCK_BROKER_STORAGE_RECLAIM_PLAN_H_

// Decides when the space of deleted data is taken back. To RocksDB a deletion is one more entry, in memory at first:
// what it deletes stays on disk until a compaction reads both, and only more traffic brings one about. So a drained
// queue would keep its space for ever. The reclaimer (storage/disk/reclaimer.h) does what is decided here from figures
// and time alone.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/time/time.h"

namespace penstock::broker {

struct DiskState {
  uint64_t free_bytes = UINT64_MAX;
  // Space is needed soon: deleted data go at once, at any reasonable price.
  bool is_short = false;
  // The ballast, which is given up when a write finds no room.
  uint64_t reserve_bytes = 0;
};

// What is not written out to table files yet: memtables, and the logs that are kept for their sake.
struct BufferedData {
  uint64_t deletions = 0;     // in the memtables
  uint64_t frees = 0;         // about so many bytes on disk, once they are written out
  uint64_t memory_bytes = 0;  // of the memtables: at most so much is written
  absl::Duration waited;      // since the oldest of them came, or was looked at first
};

// Whether the memtables are to be written out, so that their deletions can take effect and the logs can go.
bool IsTimeToFlush(const BufferedData& buffered, const DiskState& disk);

struct TableFile {
  int level = 0;
  uint64_t bytes = 0;
  uint64_t entries = 0;    // deletions included
  uint64_t deletions = 0;  // of a key, or of a range
  std::string smallest;    // keys
  std::string largest;
  bool busy = false;  // a compaction reads it
};

// A family's table files.
struct FamilyFiles {
  std::vector<TableFile> files;
  // Of a family that is deleted in ranges from its beginning on: the first key that lives, empty if there is none.
  // Absent for families whose keys are deleted one by one.
  std::optional<std::string> first_living;
  // RocksDB makes its files so large, merged ones too.
  uint64_t file_bytes = uint64_t{64} << 20;
  // It keeps a family of up to this size in one level beside level 0.
  uint64_t level_bytes = uint64_t{256} << 20;
};

// An estimate of what compactions will free: those for which there is room.
uint64_t DeadBytes(const FamilyFiles& family, const DiskState& disk = {});
// The same for `deletions` that are not in the files yet.
uint64_t BytesDeletedBy(const FamilyFiles& family, uint64_t deletions);

// A range of keys whose files are to be written anew.
struct Rewrite {
  std::string begin;
  std::string end;            // included
  bool merges = false;        // the files of the last level, too, to have fewer of them
  bool only_level_0 = false;  // goes down; the bytes are those of the rewrites that follow
  uint64_t reads_bytes = 0;   // what is read; without what is freed it is written again
  uint64_t frees_bytes = 0;
};

// The rewrite that frees most for what it costs. Nothing: no file holds deletions of what another one holds, or there
// is no room to write them anew.
std::optional<Rewrite> FindDeadData(const FamilyFiles& family, const DiskState& disk = {});
// Whether it should be done now, `waited` after the family's last one.
bool IsWorthIt(const Rewrite& rewrite, absl::Duration waited, const DiskState& disk);
// How much of that wait it uses up. The rest counts for the family's next one.
absl::Duration WaitUsedBy(const Rewrite& rewrite);

// Neighbours on the last level that are small: RocksDB moves files there as they are when their keys only grow, and
// never merges them. Each byte is merged twice or three times before its file is large enough.
std::optional<Rewrite> FindSmallNeighbours(const FamilyFiles& family);

// Whether enqueues may be taken: `dead_bytes` of our own are about to be freed, so half of the watermark will do.
bool HasRoom(uint64_t free_bytes, uint64_t watermark, uint64_t dead_bytes);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_STORAGE_RECLAIM_PLAN_H_
