#ifndef PENSTOCK_BROKER_STORAGE_DISK_SCRATCH_FILE_H_
#define PENSTOCK_BROKER_STORAGE_DISK_SCRATCH_FILE_H_

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <cstdlib>
#include <memory>
#include <string>

#include "broker/storage/store.h"

namespace penstock::broker {

// A file without a name: it is gone with the process. It leaves `spares` bytes of its disk to others.
class ScratchFile final : public Scratch {
 public:
  // Null: the folder takes no such file.
  static std::shared_ptr<ScratchFile> Open(const std::string& folder, uint64_t spares) {
    int fd = open(folder.c_str(), O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    if (fd < 0) {  // not every file system has files without a name
      std::string path = folder + "/scratch.XXXXXX";
      fd = mkostemp(path.data(), O_CLOEXEC);
      if (fd >= 0) unlink(path.c_str());
    }
    return fd < 0 ? nullptr : std::shared_ptr<ScratchFile>(new ScratchFile(fd, spares));
  }
  ~ScratchFile() override { close(fd_); }

  // A file on a disk takes and gives all at once, unless the disk is full or the file ends.
  bool Write(uint64_t place, std::string_view bytes) override {
    if (unsent_bytes_ >= kSendBytes) SendToDisk();
    unsent_bytes_ += bytes.size();
    return HasRoom() &&
           pwrite(fd_, bytes.data(), bytes.size(), static_cast<off_t>(place)) == static_cast<ssize_t>(bytes.size());
  }
  bool Read(uint64_t place, size_t size, char* out) const override {
    return pread(fd_, out, size, static_cast<off_t>(place)) == static_cast<ssize_t>(size);
  }
  // It is only a hint: without it each piece is a read of the disk.
  void Expect(uint64_t place, uint64_t size) override {
    (void)posix_fadvise(fd_, static_cast<off_t>(place), static_cast<off_t>(size), POSIX_FADV_WILLNEED);
  }
  // Where holes cannot be made, the file's end gives the space back.
  void Free(uint64_t place, uint64_t size) override {
    (void)fallocate(fd_, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, static_cast<off_t>(place),
                    static_cast<off_t>(size));
  }

  // Gives everything up if others need the disk. Any thread, now and then.
  void LeaveRoom() const {
    struct stat file;
    if (fstat(fd_, &file) == 0 && file.st_size > 0 && !HasRoom()) (void)!ftruncate(fd_, 0);
  }

 private:
  static constexpr size_t kSendBytes = 2 << 20;
  // A smaller file may be gone before the kernel writes it.
  static constexpr int64_t kSmallBytes = 32 << 20;

  ScratchFile(int fd, uint64_t spares) : fd_(fd), spares_(spares) {}
  bool HasRoom() const {
    struct statvfs disk;
    return fstatvfs(fd_, &disk) == 0 && uint64_t{disk.f_bavail} * disk.f_frsize >= spares_;
  }
  // The kernel would collect GiB and write them at once, while every commit's sync waits behind them. This is only a
  // hint, and does not wait for the disk.
  void SendToDisk() {
    unsent_bytes_ = 0;
    struct stat file;
    if (fstat(fd_, &file) == 0 && file.st_blocks * S_BLKSIZE < kSmallBytes) return;
    (void)sync_file_range(fd_, 0, 0, SYNC_FILE_RANGE_WRITE);
  }

  const int fd_;
  const uint64_t spares_;
  size_t unsent_bytes_ = 0;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_STORAGE_DISK_SCRATCH_FILE_H_
