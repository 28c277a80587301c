#include "worker/examples/report/report_files.h"

#include <gtest/gtest.h>
#include <sys/stat.h>

#include <cerrno>
#include <string>

#include "tests/unit/worker/report/temp_folder.h"

namespace penstock::report {
namespace {

TEST(FileErrorTest, CodeSaysWhetherTryingAgainHelps) {
  for (const int number : {EIO, ENOSPC, EDQUOT, EMFILE, ENOMEM, EROFS}) {
    EXPECT_EQ(FileError("writing", "/a", number).code(), absl::StatusCode::kUnavailable) << number;
  }
  for (const int number : {ENOENT, EACCES, EISDIR, ENOTDIR, ELOOP, ENAMETOOLONG}) {
    EXPECT_EQ(FileError("writing", "/a", number).code(), absl::StatusCode::kFailedPrecondition) << number;
  }
  EXPECT_EQ(FileError("writing", "/a", ENOSPC).message(), "writing /a: No space left on device");
}

TEST(InputFileTest, OnlyRegularFilesAreOpened) {
  const TempFolder folder;
  EXPECT_EQ(InputFile::Open(folder.path()).status().code(), absl::StatusCode::kFailedPrecondition);
  EXPECT_EQ(InputFile::Open(folder.path() + "/none").status().code(), absl::StatusCode::kFailedPrecondition);
  const std::string fifo = folder.path() + "/fifo";
  ASSERT_EQ(mkfifo(fifo.c_str(), 0600), 0);
  EXPECT_EQ(InputFile::Open(fifo).status().code(), absl::StatusCode::kFailedPrecondition);  // and does not wait
}

TEST(InputFileTest, ReadsPieceByPiece) {
  const TempFolder folder;
  absl::StatusOr<InputFile> file = InputFile::Open(folder.Write("a", "abcde"));
  ASSERT_TRUE(file.ok());
  EXPECT_EQ(file->size_bytes(), 5u);
  char buffer[3];
  EXPECT_EQ(*file->Read(buffer, 3), "abc");
  EXPECT_EQ(*file->Read(buffer, 3), "de");
  EXPECT_EQ(*file->Read(buffer, 3), "");
}

}  // namespace
}  // namespace penstock::report
