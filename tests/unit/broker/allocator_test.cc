// This program is linked as the broker is: with broker/allocator.cc and jemalloc.

#include "broker/allocator.h"

#include <jemalloc/jemalloc.h>
#include <sys/mman.h>

#include <cstdint>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <string>
#include <thread>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace penstock::broker {
namespace {

using ::testing::HasSubstr;

constexpr size_t kPieceBytes = 256 << 10;
constexpr char kHugePages[] = " hg";
constexpr char kNoHugePages[] = " nh";

// What the kernel was advised of the mapping that holds the address: proc(5), "VmFlags".
std::string FlagsAt(const void* address) {
  const auto at = reinterpret_cast<uintptr_t>(address);
  std::ifstream mappings("/proc/self/smaps");
  bool is_it = false;
  for (std::string line; std::getline(mappings, line);) {
    if (is_it && line.starts_with("VmFlags:")) return line;
    uintptr_t begin = 0;
    uintptr_t end = 0;
    char dash = 0;
    std::istringstream words(line);
    if (words >> std::hex >> begin >> dash >> end && dash == '-') is_it = begin <= at && at < end;
  }
  return "no mapping";
}

bool IsResident(void* page) {
  unsigned char state = 0;
  EXPECT_EQ(mincore(page, 1, &state), 0);
  return (state & 1) != 0;
}

TEST(AllocatorTest, HugePagesEndWhereMemoryWasGivenBack) {
  if (!std::filesystem::exists("/sys/kernel/mm/transparent_hugepage")) GTEST_SKIP() << "the kernel has no huge pages";
  unsigned arenas = 0;
  size_t size = sizeof(arenas);
  ASSERT_EQ(mallctl("opt.narenas", &arenas, &size, nullptr, 0), 0);
  ASSERT_GT(arenas, 1u);
  for (unsigned arena = 0; arena < arenas; ++arena) {
    SCOPED_TRACE(arena);
    const int flags = MALLOCX_ARENA(arena) | MALLOCX_TCACHE_NONE | MALLOCX_ALIGN(64 << 10);
    std::vector<char*> pieces(128);
    for (char*& piece : pieces) {
      piece = static_cast<char*>(mallocx(kPieceBytes, flags));
      ASSERT_NE(piece, nullptr);
      std::memset(piece, 1, kPieceBytes);
    }
    char* const freed = pieces[64];
    EXPECT_THAT(FlagsAt(freed), HasSubstr(kHugePages));

    dallocx(freed, flags);
    ASSERT_EQ(mallctl(("arena." + std::to_string(arena) + ".purge").c_str(), nullptr, nullptr, nullptr, 0), 0);

    EXPECT_FALSE(IsResident(freed));
    EXPECT_THAT(FlagsAt(freed), HasSubstr(kNoHugePages));
    EXPECT_THAT(FlagsAt(pieces[96]), HasSubstr(kHugePages));
    for (char* piece : pieces) {
      if (piece == freed) continue;
      EXPECT_EQ(std::string(piece, kPieceBytes).find_first_not_of('\1'), std::string::npos);
    }
  }
}

TEST(AllocatorTest, MuchMemoryThatIsFreedAtOnceStaysForItsNextUse) {
  // In this arena nothing is given back by age while the test runs.
  unsigned arena = 0;
  size_t size = sizeof(arena);
  ASSERT_EQ(mallctl("arenas.create", &arena, &size, nullptr, 0), 0);
  ssize_t a_day = 86'400'000;
  const std::string decay = "arena." + std::to_string(arena) + ".dirty_decay_ms";
  ASSERT_EQ(mallctl(decay.c_str(), nullptr, nullptr, &a_day, sizeof(a_day)), 0);
  const int flags = MALLOCX_ARENA(arena) | MALLOCX_TCACHE_NONE | MALLOCX_ALIGN(4 << 10);
  // The pieces are cut from this range, so that they are neighbours.
  dallocx(mallocx(256 * kPieceBytes, flags), flags);
  std::vector<void*> pieces(128);
  for (void*& piece : pieces) {
    piece = mallocx(kPieceBytes, flags);
    ASSERT_NE(piece, nullptr);
    std::memset(piece, 1, kPieceBytes);
  }

  for (void* piece : pieces) dallocx(piece, flags);

  EXPECT_THAT(pieces, ::testing::Each(::testing::Truly(IsResident)));
  size_t threshold = 0;
  size = sizeof(threshold);
  ASSERT_EQ(mallctl("arena.0.oversize_threshold", &threshold, &size, nullptr, 0), 0);
  EXPECT_GT(threshold, size_t{1} << 40) << "of the arena that is made before the options count";
}

// Threads of gRPC do this. jemalloc 5.3 would wait for its own lock here, if an arena had extent hooks.
TEST(AllocatorTest, AThreadThatHasNeverAllocatedCanFree) {
  const int flags = MALLOCX_ARENA(0) | MALLOCX_TCACHE_NONE;
  std::vector<void*> pieces(16);
  for (void*& piece : pieces) piece = mallocx(kPieceBytes, flags);
  const auto allocated_pieces = [&] {
    uint64_t epoch = 0;
    size_t bytes = 0;
    size_t size = sizeof(bytes);
    EXPECT_EQ(mallctl("epoch", nullptr, nullptr, &epoch, sizeof(epoch)), 0);
    EXPECT_EQ(mallctl("stats.arenas.0.large.allocated", &bytes, &size, nullptr, 0), 0);
    return bytes / kPieceBytes;
  };
  const size_t before = allocated_pieces();

  std::thread([&] {
    for (void* piece : pieces) std::free(piece);
  }).join();

  EXPECT_EQ(allocated_pieces(), before - pieces.size());
}

TEST(AllocatorTest, ASmallMemoryLimitReturnsFreedMemorySooner) {
  const auto decay_ms = [](const char* name) {
    ssize_t value = 0;
    size_t size = sizeof(value);
    EXPECT_EQ(mallctl(name, &value, &size, nullptr, 0), 0);
    return value;
  };
  ASSERT_TRUE(FitAllocatorTo(uint64_t{512} << 20).ok());
  EXPECT_EQ(decay_ms("arena.0.dirty_decay_ms"), 2000);

  ASSERT_TRUE(FitAllocatorTo(uint64_t{256} << 20).ok());
  EXPECT_EQ(decay_ms("arena.0.dirty_decay_ms"), 200);
  EXPECT_EQ(decay_ms("arenas.dirty_decay_ms"), 200) << "for arenas that are created later";
}

}  // namespace
}  // namespace penstock::broker
