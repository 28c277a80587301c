#include "broker/storage/disk/scratch_file.h"

#include <filesystem>
#include <string>

#include "gtest/gtest.h"
#include "tests/support/temp_folder.h"

namespace penstock::broker {
namespace {

std::string ReadBack(const Scratch& scratch, uint64_t place, size_t size) {
  std::string bytes(size, '\0');
  return scratch.Read(place, size, bytes.data()) ? bytes : "gone";
}

TEST(ScratchFileTest, KeepsWhatIsWrittenAndHasNoName) {
  const testing::TempFolder folder;
  const auto scratch = ScratchFile::Open(folder.path(), 0);
  ASSERT_NE(scratch, nullptr);
  EXPECT_TRUE(std::filesystem::is_empty(folder.path()));
  ASSERT_TRUE(scratch->Write(0, "one"));
  ASSERT_TRUE(scratch->Write(1 << 20, "two"));
  EXPECT_EQ(ReadBack(*scratch, 0, 3), "one");
  EXPECT_EQ(ReadBack(*scratch, 1 << 20, 3), "two");
  EXPECT_EQ(ReadBack(*scratch, 1 << 20, 4), "gone") << "it ends there";
  scratch->Free(0, 4'096);
  EXPECT_EQ(ReadBack(*scratch, 1 << 20, 3), "two");
  scratch->LeaveRoom();
  EXPECT_EQ(ReadBack(*scratch, 1 << 20, 3), "two") << "there is room enough";
}

TEST(ScratchFileTest, TakesNothingWhereOthersNeedTheDisk) {
  const testing::TempFolder folder;
  const auto scratch = ScratchFile::Open(folder.path(), UINT64_MAX);
  ASSERT_NE(scratch, nullptr);
  EXPECT_FALSE(scratch->Write(0, "one"));
  EXPECT_EQ(ScratchFile::Open(folder.path() + "/none", 0), nullptr);
}

}  // namespace
}  // namespace penstock::broker
