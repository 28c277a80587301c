#include "broker/storage/disk/tolerant_scan.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <cstdint>
#include <cstdio>
#include <memory>
#include <optional>
#include <string>

#include "broker/storage/disk/rocksdb_options.h"

namespace penstock::broker {
namespace {

// Reads through blocks whose checksums are wrong. RocksDB ends the process at a key that makes no sense, so a child
// reads and hands over what it gets.
class UnverifiedReader {
 public:
  // Begins behind the key `last`; empty: at the first one.
  UnverifiedReader(std::unique_ptr<rocksdb::Iterator> from, const std::string& last) {
    int ends[2];
    if (pipe2(ends, O_CLOEXEC) != 0) return;
    child_ = fork();
    if (child_ == 0) {
      close(ends[0]);
      HandOver(from.get(), last, fdopen(ends[1], "w"));
    }
    close(ends[1]);
    pipe_ = fdopen(ends[0], "r");
  }
  ~UnverifiedReader() {
    if (pipe_ != nullptr) fclose(pipe_);
    if (child_ <= 0) return;
    kill(child_, SIGKILL);
    while (waitpid(child_, nullptr, 0) < 0 && errno == EINTR) {
    }
  }
  UnverifiedReader(const UnverifiedReader&) = delete;
  UnverifiedReader& operator=(const UnverifiedReader&) = delete;

  // False: there is no more, or it cannot be read.
  bool Next(std::string* key, std::string* value) { return ReadText(key) && ReadText(value); }
  // After the last Next: all there is was read.
  bool at_end() const { return at_end_; }

 private:
  // Before each text stands its size; this is none: the end was reached.
  static constexpr uint64_t kEnd = UINT64_MAX;
  // A size of damaged bytes would be larger than any value.
  static constexpr uint64_t kTextMax = uint64_t{1} << 30;

  // Of the child, which must not run what the parent's other threads may have begun.
  [[noreturn]] static void HandOver(rocksdb::Iterator* from, const std::string& last, FILE* to) {
    for (const int fatal : {SIGABRT, SIGSEGV, SIGPIPE}) signal(fatal, SIG_DFL);  // SIGPIPE: the parent has read enough
    if (const int nowhere = open("/dev/null", O_WRONLY | O_CLOEXEC); nowhere >= 0) dup2(nowhere, STDERR_FILENO);
    setvbuf(to, nullptr, _IONBF, 0);  // what was read goes out before the next may end the process
    const auto write = [to](const rocksdb::Slice& text) {
      const uint64_t size = text.size();
      return fwrite(&size, sizeof(size), 1, to) == 1 && fwrite(text.data(), 1, size, to) == size;
    };
    last.empty() ? from->SeekToFirst() : from->Seek(last + '\0');
    bool told = true;
    for (; told && from->Valid(); from->Next()) told = write(from->key()) && write(from->value());
    if (told && from->status().ok()) (void)!fwrite(&kEnd, sizeof(kEnd), 1, to);
    _exit(0);
  }

  bool ReadText(std::string* text) {
    uint64_t size = 0;
    if (pipe_ == nullptr || fread(&size, sizeof(size), 1, pipe_) != 1) return false;
    at_end_ = size == kEnd;
    if (at_end_ || size > kTextMax) return false;
    text->resize(size);
    return fread(text->data(), 1, size, pipe_) == size;
  }

  FILE* pipe_ = nullptr;
  pid_t child_ = -1;
  bool at_end_ = false;
};

// Keys are compared as fractions of this many bytes: longer than all but unique keys.
constexpr size_t kKeyBytes = 24;

// The key as a number of kKeyBytes bytes; what is longer is cut.
std::string Padded(std::string_view key) {
  std::string number(key.substr(0, kKeyBytes));
  number.resize(kKeyBytes, '\0');
  return number;
}

// number + 2^bit; nullopt: beyond the last.
std::optional<std::string> Plus(std::string number, int bit) {
  size_t index = kKeyBytes - 1 - static_cast<size_t>(bit) / 8;
  unsigned carry = 1u << bit % 8;
  while (true) {
    carry += static_cast<unsigned char>(number[index]);
    number[index] = static_cast<char>(carry & 0xff);
    carry >>= 8;
    if (carry == 0) return number;
    if (index-- == 0) return std::nullopt;
  }
}

class Scan {
 public:
  Scan(rocksdb::DB& db, rocksdb::ColumnFamilyHandle* family, OnEntry on_entry, OnDamage on_damage)
      : db_(db), family_(family), on_entry_(on_entry), on_damage_(on_damage) {}

  void Run() {
    std::unique_ptr<rocksdb::Iterator> it = NewIterator(/*verify=*/true);
    it->SeekToFirst();
    while (true) {
      for (; it->Valid(); it->Next()) Visit(ToView(it->key()), ToView(it->value()), /*checked=*/true);
      if (it->status().ok()) return;
      const absl::Status error = ToStatus(it->status());
      it = ReadDamaged(error);
      if (it == nullptr) return;
    }
  }

 private:
  // Blocks that were not verified must not be found in the cache by those who verify.
  std::unique_ptr<rocksdb::Iterator> NewIterator(bool verify) {
    rocksdb::ReadOptions options;
    options.verify_checksums = verify;
    options.fill_cache = false;
    return std::unique_ptr<rocksdb::Iterator>(db_.NewIterator(options, family_));
  }

  void Visit(std::string_view key, std::string_view value, bool checked) {
    last_ = key;
    on_entry_(last_, value, checked);
  }

  // An iterator at `target`, or behind it, that stands in a whole block, or at the end; null: there is damage.
  std::unique_ptr<rocksdb::Iterator> WholeAt(const std::string& target) {
    std::unique_ptr<rocksdb::Iterator> it = NewIterator(true);
    it->Seek(target);
    return it->status().ok() ? std::move(it) : nullptr;
  }

  // Reads the damaged block behind last_ without its checksum; then an iterator that stands behind the damage. Null:
  // the end.
  std::unique_ptr<rocksdb::Iterator> ReadDamaged(const absl::Status& error) {
    const std::string before = last_;
    bool told = false;
    UnverifiedReader damaged(NewIterator(/*verify=*/false), last_);
    std::string key, value;
    while (damaged.Next(&key, &value)) {
      if (!last_.empty() && key <= last_) break;  // not even the keys can be trusted
      if (auto whole = WholeAt(key)) {
        if (told) return whole;
        break;  // this is behind the damage already: nothing of it could be read
      }
      if (!told) on_damage_(before, "", /*readable=*/true, error);
      told = true;
      Visit(key, value, /*checked=*/false);
    }
    if (told && damaged.at_end()) return nullptr;
    return Behind(error);
  }

  // Looks for the first key behind last_ from which on the family can be read again: in growing steps, then by halves.
  std::unique_ptr<rocksdb::Iterator> Behind(const absl::Status& error) {
    const std::string start = Padded(last_);
    std::unique_ptr<rocksdb::Iterator> found;
    int found_bit = 0;
    for (int bit = 0; bit < static_cast<int>(kKeyBytes * 8) && found == nullptr; ++bit) {
      const std::optional<std::string> target = Plus(start, bit);
      if (!target) break;
      found = WholeAt(*target);
      found_bit = bit;
    }
    // What is known to be bad grows bit by bit.
    std::string bad = start;
    for (int bit = found_bit - 1; found != nullptr && bit >= 0; --bit) {
      const std::optional<std::string> target = Plus(bad, bit);
      if (!target) continue;
      if (auto whole = WholeAt(*target)) {
        found = std::move(whole);
      } else {
        bad = *target;
      }
    }
    // A key that was cut to kKeyBytes may lead back to where the scan has been.
    while (found != nullptr && found->Valid() && ToView(found->key()) <= last_) found->Next();
    const std::string next = found != nullptr && found->Valid() ? found->key().ToString() : "";
    on_damage_(last_, next, /*readable=*/false, error);
    return next.empty() ? nullptr : std::move(found);
  }

  rocksdb::DB& db_;
  rocksdb::ColumnFamilyHandle* const family_;
  const OnEntry on_entry_;
  const OnDamage on_damage_;
  std::string last_;  // the key of the last entry that was visited; empty: none was
};

}  // namespace

void TolerantScan(rocksdb::DB& db, rocksdb::ColumnFamilyHandle* family, OnEntry on_entry, OnDamage on_damage) {
  if (family != nullptr) Scan(db, family, on_entry, on_damage).Run();
}

}  // namespace penstock::broker
