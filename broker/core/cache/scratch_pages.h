#ifndef PENSTOCK_BROKER_CORE_CACHE_SCRATCH_PAGES_H_
#define PENSTOCK_BROKER_CORE_CACHE_SCRATCH_PAGES_H_

#include <array>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "broker/storage/store.h"

namespace penstock::broker {

// A scratch file whose pages stay in memory for a while once they were read: a system call costs more than all else
// that a small task needs. Engine's thread only.
class ScratchPages {
 public:
  static constexpr size_t kPageBytes = 4 << 10;

  // `scratch` may be null. It takes about `memory` bytes from its first read on.
  ScratchPages(std::shared_ptr<Scratch> scratch, size_t memory) : scratch_(std::move(scratch)), memory_(memory) {}

  bool exists() const { return scratch_ != nullptr; }
  size_t memory_bytes() const { return sets_.empty() ? 0 : memory_; }

  // As in Scratch; ReadPast is its Read, past the pages. Write REQUIRES: whole pages.
  bool Write(uint64_t place, std::string_view bytes);
  void Expect(uint64_t place, uint64_t size) { scratch_->Expect(place, size); }
  bool ReadPast(uint64_t place, size_t size, char* out) const { return scratch_->Read(place, size, out); }
  void Free(uint64_t place, uint64_t size) { scratch_->Free(place, size); }
  // The bytes are valid until the next call. Empty: they cannot be read.
  std::string_view Read(uint64_t place, size_t size);
  void FreeMemory();

 private:
  static constexpr uint64_t kNone = UINT64_MAX;
  static constexpr size_t kWays = 4;
  // The pages of one hash, the most recently used first.
  struct alignas(64) Set {
    struct Way {
      uint64_t page = kNone;
      std::unique_ptr<char[]> bytes;
    };
    std::array<Way, kWays> ways;
  };

  Set& SetOf(uint64_t page);
  // Null: it cannot be read.
  const char* Load(uint64_t page);

  const std::shared_ptr<Scratch> scratch_;
  const size_t memory_;
  std::vector<Set> sets_;
  std::string joined_;  // what stands on several pages
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_CACHE_SCRATCH_PAGES_H_
