#ifndef PENSTOCK_BROKER_CLUSTER_LOG_FILES_H_
#define PENSTOCK_BROKER_CLUSTER_LOG_FILES_H_

// A broker's log on disk: files of a folder, each named by the sequence of its first entry in 20 digits, and ".log".
//
//   file  = id crc32c:4 entry*                    id: the commit before the first entry
//   entry = size:4 id operations crc32c:4         the checksum covers the id before, so entries form a chain
//   id    = sequence:8 epoch:8 hash:8

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "broker/cluster/entry_log.h"

namespace rocksdb {
class Env;
class RandomAccessFile;
class WritableFile;
}  // namespace rocksdb

namespace penstock::broker {

// One thread uses it. Errors are those of storage/disk/storage_files.h.
class LogFiles final : public EntryLog {
 public:
  struct Options {
    std::string folder;              // it exists
    uint64_t file_bytes = 64 << 20;  // a file ends with the entry that reaches this
    rocksdb::Env* env = nullptr;     // null: the machine's files
  };

  // Keeps the entries that are connected with `applied`, the store's last commit, without a gap; they are synced. It
  // need not tell a torn end from rot: a broker that lacks a commit does not claim, and is sent the commit again.
  static absl::StatusOr<std::unique_ptr<LogFiles>> Open(Options options, const CommitId& applied);
  // For a broker whose store is unusable: keeps the newest run of entries without a gap.
  static absl::StatusOr<std::unique_ptr<LogFiles>> OpenWithoutStore(Options options);
  // The entries that OpenWithoutStore would keep. Changes no file.
  static absl::StatusOr<std::unique_ptr<const LogFiles>> OpenReadOnly(Options options);
  ~LogFiles() override;

  CommitId base() const override { return files_.front().base; }
  CommitId last() const override { return files_.back().last(); }
  CommitId At(uint64_t sequence) const override;
  std::optional<Entry> Read(uint64_t sequence) override;
  void Append(const Entry& entry) override;
  void CutAfter(uint64_t sequence) override;

  // Gives the first error of any call, for good.
  absl::Status Sync();
  // Deletes the oldest files whose entries are all up to `durable`, while more than `keep_bytes` would be left.
  // `durable`: the store has this sequence even after a power cut.
  void Drop(uint64_t durable, uint64_t keep_bytes);

  // Starts a new file if the current one has entries up to `sequence`, so that Drop can delete them. Returns the last
  // sequence of the files with such entries. REQUIRES: `sequence` is above base(), and at most last().
  uint64_t SealThrough(uint64_t sequence);
  // Makes the deletions of Drop durable.
  absl::Status SyncNames();

  // The sequence up to which Drop needs the store to be durable before it deletes anything; 0: it would not anyway.
  uint64_t DropWaitsFor(uint64_t keep_bytes) const;

  // As Sync, without syncing.
  const absl::Status& failure() const { return failure_; }
  uint64_t bytes() const;
  // What Open has not kept.
  uint64_t discarded_bytes() const { return discarded_bytes_; }

 private:
  struct File {
    struct Place {
      uint64_t epoch = 0;
      uint64_t hash = 0;
      uint64_t end = 0;
    };
    std::string path;
    CommitId base;
    std::vector<Place> entries;
    std::shared_ptr<rocksdb::RandomAccessFile> reader;  // null until an entry is read

    CommitId At(uint64_t sequence) const;
    CommitId last() const { return At(base.sequence + entries.size()); }
    uint64_t EndOf(uint64_t sequence) const;
    uint64_t bytes() const { return EndOf(base.sequence + entries.size()); }
  };

  explicit LogFiles(Options options);
  absl::Status Load(const std::optional<CommitId>& applied);
  // Fills files_ with the files to keep, and returns the paths of all.
  absl::StatusOr<std::vector<std::string>> Scan(const std::optional<CommitId>& applied);
  // Gives the whole entries at the start of a file; nullopt if its head is broken.
  static std::optional<File> Parse(std::string path, std::string_view content);
  // The place in files_ of the last file whose base is at most `sequence`.
  size_t FileOf(uint64_t sequence) const;
  absl::StatusOr<Entry> ReadStored(uint64_t sequence);
  absl::Status Write(const Entry& entry);
  absl::Status Cut(uint64_t sequence);
  absl::Status BeginFile(const CommitId& base);
  // Makes the last file end with its last entry, and opens it for more.
  absl::Status ResumeFile();

  const Options options_;
  rocksdb::Env* const env_;
  std::deque<File> files_;  // never empty
  std::unique_ptr<rocksdb::WritableFile> writer_;
  // A leader reads the newest at once, for each follower. A follower applies the one before when the newest comes.
  Entry newest_;
  Entry before_newest_;
  uint64_t discarded_bytes_ = 0;
  absl::Status failure_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CLUSTER_LOG_FILES_H_
