#include "broker/cluster/store_copy.h"

#include <filesystem>
#include <utility>
#include <vector>

#include "broker/cluster/channels.h"
#include "broker/cluster/discard.h"
#include "broker/cluster/pipe.h"
#include "broker/cluster/repair/verify_copy.h"
#include "broker/storage/disk/rocksdb_options.h"
#include "broker/storage/disk/rocksdb_store.h"
#include "broker/storage/disk/storage_files.h"
#include "broker/storage/disk/wal_scan.h"
#include "common/crc32c.h"
#include "common/status.h"
#include "common/text.h"
#include "common/units.h"
#include "fmt/format.h"
#include "penstock/internal/v1/link.grpc.pb.h"
#include "rocksdb/env.h"
#include "rocksdb/utilities/checkpoint.h"

namespace penstock::broker {
namespace {

constexpr size_t kPieceBytes = 1 << 20;

absl::Status SendFiles(const std::string& folder, ScrubPace& pace,
                       absl::FunctionRef<bool(const wire::CopyPiece&)> write) {
  rocksdb::Env& env = *rocksdb::Env::Default();
  std::vector<rocksdb::Env::FileAttributes> files;
  RETURN_IF_ERROR(ToStatus(env.GetChildrenFileAttributes(folder, &files)));
  wire::CopyPiece piece;
  for (const auto& file : files) piece.set_total_bytes(piece.total_bytes() + file.size_bytes);
  std::string buffer(kPieceBytes, '\0');
  for (const auto& file : files) {
    std::unique_ptr<rocksdb::SequentialFile> reader;
    RETURN_IF_ERROR(ToStatus(env.NewSequentialFile(folder + "/" + file.name, &reader, {})));
    piece.set_file(file.name);
    do {
      rocksdb::Slice read;
      RETURN_IF_ERROR(ToStatus(reader->Read(buffer.size(), &read, buffer.data())));
      piece.set_data(read.data(), read.size());
      piece.set_crc32c(Crc32c(piece.data()));
      if (!pace.Take(read.size()) || !write(piece)) return absl::CancelledError("the copy was aborted");
    } while (piece.data().size() == buffer.size());
  }
  return absl::OkStatus();
}

// A checkpoint's MANIFEST has only complete records. Recovery would take a corrupt end for a torn write, and drop it.
absl::Status CheckManifest(const std::string& checkpoint) {
  ASSIGN_OR_RETURN(std::string name, ReadWholeFile(checkpoint + "/CURRENT"));
  std::erase(name, '\n');
  ASSIGN_OR_RETURN(const std::string manifest, ReadWholeFile(checkpoint + "/" + name));
  const uint64_t intact = IntactLogBytes(manifest);
  if (intact == manifest.size()) return absl::OkStatus();
  return absl::DataLossError(fmt::format("{} is corrupt at byte {}", name, intact));
}

// Writes pieces into the files of a folder.
class PieceWriter {
 public:
  explicit PieceWriter(std::string folder) : folder_(std::move(folder)) {}

  absl::Status Write(const wire::CopyPiece& piece) {
    const std::string& name = piece.file();
    if (name.empty() || name[0] == '.' || name.find('/') != std::string::npos ||
        Crc32c(piece.data()) != piece.crc32c()) {
      return absl::DataLossError("received a corrupt chunk");
    }
    if (name != name_) {
      RETURN_IF_ERROR(name_.empty() ? CheckRoom(piece.total_bytes()) : EndFile());
      RETURN_IF_ERROR(ToStatus(rocksdb::Env::Default()->NewWritableFile(folder_ + "/" + name, &file_, {})));
      name_ = name;
    }
    return ToStatus(file_->Append(piece.data()));
  }

  absl::Status EndFile() {
    if (file_ == nullptr) return absl::DataLossError("no file was received");
    RETURN_IF_ERROR(ToStatus(file_->Sync()));
    return ToStatus(file_->Close());
  }

 private:
  absl::Status CheckRoom(uint64_t bytes) const {
    ASSIGN_OR_RETURN(const DiskSpace space, GetDiskSpace(folder_));
    if (space.free > bytes) return absl::OkStatus();
    return absl::ResourceExhaustedError(
        fmt::format("the store needs {}, but the disk has only {} free; free some space", FormatSize(bytes),
                    FormatSize(space.free)));
  }

  const std::string folder_;
  std::string name_;
  std::unique_ptr<rocksdb::WritableFile> file_;
};

}  // namespace

absl::Status SendStore(Store& store, const std::string& scratch, bool verify, ScrubPace& pace,
                       absl::FunctionRef<bool(const wire::CopyPiece&)> write) {
  rocksdb::Checkpoint* made = nullptr;
  RETURN_IF_ERROR(ToStatus(rocksdb::Checkpoint::Create(DatabaseOf(store), &made)));
  const std::unique_ptr<rocksdb::Checkpoint> checkpoint(made);
  absl::Status status = ToStatus(checkpoint->CreateCheckpoint(scratch));
  if (status.ok()) status = CheckManifest(scratch);
  if (status.ok() && verify) status = repair::VerifyCopy(scratch, [&] { return pace.Wait({}); }).status();
  if (status.ok()) status = SendFiles(scratch, pace, write);
  std::error_code error;
  std::filesystem::remove_all(scratch, error);
  if (error) status.Update(absl::InternalError(fmt::format("cannot remove {}: {}", scratch, error.message())));
  return status;
}

StoreFetch::StoreFetch(std::shared_ptr<grpc::Channel> leader, uint8_t partition, wire::CopyStoreRequest request,
                       uint64_t least_sequence, std::optional<wire::DiscardRequest> discard,
                       const ClusterFolder& folder, std::function<void()> on_end)
    : folder_(folder),
      least_sequence_(least_sequence),
      discard_(std::move(discard)),
      thread_([this, partition, leader = std::move(leader), request = std::move(request), on_end = std::move(on_end)] {
        context_.AddMetadata(kPartitionKey, std::to_string(partition));
        absl::Status status = Fetch(leader, request);
        if (absl::IsResourceExhausted(status)) status = FindRoom(leader, partition, status);
        {
          MutexLock lock(mu_);
          outcome_ = status;
        }
        on_end();
      }) {}

StoreFetch::~StoreFetch() {
  cancelled_ = true;
  context_.TryCancel();
  discard_context_.TryCancel();
  thread_.join();
}

absl::Status StoreFetch::Fetch(const std::shared_ptr<grpc::Channel>& leader, const wire::CopyStoreRequest& request) {
  RETURN_IF_ERROR(folder_.BeginCopy());
  PieceWriter writer(folder_.incoming_path());
  const auto reader = wire::Link::NewStub(leader)->CopyStore(&context_, request);
  absl::Status written;
  uint64_t bytes = 0;
  for (wire::CopyPiece piece; written.ok() && reader->Read(&piece);) {
    written = writer.Write(piece);
    bytes += piece.data().size();
    total_bytes_ = piece.total_bytes();
  }
  if (!written.ok()) context_.TryCancel();
  const grpc::Status ended = reader->Finish();
  if (written.ok() && !ended.ok()) {
    const bool is_refused = ended.error_code() == grpc::StatusCode::FAILED_PRECONDITION ||
                            ended.error_code() == grpc::StatusCode::RESOURCE_EXHAUSTED;
    written = is_refused ? absl::FailedPreconditionError(CauseOf(ended)) : absl::UnavailableError(CauseOf(ended));
  }
  if (written.ok() && bytes != total_bytes_) written = absl::DataLossError("the copy is incomplete");
  if (written.ok()) written = writer.EndFile();
  if (written.ok()) written = Verify();
  // A part of it would take the room of the next attempt.
  if (!written.ok()) written.Update(folder_.BeginCopy());
  return written;
}

absl::Status StoreFetch::FindRoom(const std::shared_ptr<grpc::Channel>& leader, uint8_t partition,
                                  const absl::Status& failure) {
  ASSIGN_OR_RETURN(const DiskSpace before, GetDiskSpace(folder_.path()));
  ASSIGN_OR_RETURN(const bool had_quarantine, FileExists(folder_.quarantine_path()));
  RETURN_IF_ERROR(folder_.FreeQuarantine());
  ASSIGN_OR_RETURN(const DiskSpace space, GetDiskSpace(folder_.path()));
  const bool fits_now = had_quarantine && space.free > before.free && space.free > total_bytes_;
  const uint64_t room = space.free + folder_.DiscardableBytes();
  if (fits_now || room <= total_bytes_ || !discard_) return failure;
  wire::DiscardRequest request = *discard_;
  // The disk was too full to start the copy, so only the leader knows its size.
  if (total_bytes_ == 0) request.set_room_bytes(room);
  const absl::Status approval = AskToDiscard(leader, partition, request, &discard_context_).status();
  may_discard_ = approval.ok();
  if (approval.ok()) return failure;
  return absl::ResourceExhaustedError(fmt::format("{}. This broker cannot discard its own store first, because {}",
                                                  ToStd(failure.message()), ToStd(approval.message())));
}

absl::Status StoreFetch::Verify() const {
  RETURN_IF_ERROR(CheckManifest(folder_.incoming_path()));
  ASSIGN_OR_RETURN(const Applied applied, repair::VerifyCopy(folder_.incoming_path(), [this] { return !cancelled_; }));
  if (applied.sequence >= least_sequence_) return absl::OkStatus();
  return absl::UnavailableError("the leader's store is still behind this broker's log");
}

std::optional<absl::Status> StoreFetch::outcome() const {
  MutexLock lock(mu_);
  return outcome_;
}

}  // namespace penstock::broker
