#include "client/files/transfer.h"

#include <algorithm>
#include <array>
#include <deque>
#include <future>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "client/files/local.h"
#include "client/files/spec.h"
#include "common/crypto/digest.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/utf8.h"
#include "fmt/format.h"

namespace penstock::file_transfer {
namespace {

constexpr size_t kPartBytesMax = 2 << 20;
constexpr size_t kPartsInFlightMax = 8;
constexpr uint32_t kReadBytes = 1 << 20;
constexpr size_t kReadsAhead = 3;

// A request and its response. The destructor waits for the response.
struct Part {
  v1::UploadFileRequest request;
  std::future<absl::Status> sent;

  absl::Status Wait() { return sent.valid() ? sent.get() : absl::OkStatus(); }
};

// Sends everything after the first part. `header` has the upload's file_id.
absl::StatusOr<File> UploadRest(Transport& transport, const v1::UploadFileRequest& header, size_t part_bytes,
                                SourceReader& reader, Sha256Stream& hasher) {
  std::array<Part, kPartsInFlightMax> parts;
  for (Part& part : parts) part.request = header;
  for (uint64_t index = 0;; ++index) {
    Part& part = parts[index % parts.size()];
    RETURN_IF_ERROR(part.Wait());
    RETURN_IF_ERROR(transport.CheckCancelled());
    part.request.set_offset(kFirstPartBytes + index * part_bytes);
    RETURN_IF_ERROR(reader.Read(part_bytes, part.request.mutable_data()));
    hasher.Update(part.request.data());
    if (part.request.data().size() < part_bytes) {
      for (Part& earlier : parts) RETURN_IF_ERROR(earlier.Wait());
      part.request.set_sha256(hasher.FinishHex());
      ASSIGN_OR_RETURN(const v1::UploadFileResponse last, transport.Upload(part.request));
      return ToFile(last.file());
    }
    // If no thread can be started, the default policy sends the part in Wait.
    part.sent = std::async([&transport, &part] { return transport.Upload(part.request).status(); });
  }
}

}  // namespace

absl::StatusOr<File> Upload(Transport& transport, v1::UploadFileRequest header, const FileSource& source) {
  if (source.file() != nullptr) {
    v1::TaskFile renamed;
    RETURN_IF_ERROR(FillFile("name", header.name(), source, &renamed));
    return ToFile(renamed);
  }
  RETURN_IF_ERROR(CheckSource("name", header.name(), source));
  if (!IsUtf8(header.queue())) return InvalidField("queue", "must be UTF-8");
  header.set_content_type(source.content_type());
  SourceReader reader(source);
  RETURN_IF_ERROR(reader.Open());
  Sha256Stream hasher;
  v1::UploadFileRequest first = header;
  first.set_size_hint(reader.size_hint());
  RETURN_IF_ERROR(reader.Read(kFirstPartBytes, first.mutable_data()));
  hasher.Update(first.data());
  const bool complete = first.data().size() < kFirstPartBytes;
  if (complete) first.set_sha256(hasher.FinishHex());
  ASSIGN_OR_RETURN(const v1::UploadFileResponse started, transport.Upload(first));
  if (complete) return ToFile(started.file());

  header.set_file_id(started.file().file_id());
  absl::Cleanup abort_upload = [&] {
    v1::AbortUploadRequest request;
    request.set_queue(header.queue());
    request.set_file_id(header.file_id());
    transport.Abort(request).IgnoreError();  // the upload also expires by itself
  };
  const size_t part_bytes = std::clamp<size_t>(started.part_size(), kFirstPartBytes, kPartBytesMax);
  absl::StatusOr<File> file = UploadRest(transport, header, part_bytes, reader, hasher);
  if (file.ok()) std::move(abort_upload).Cancel();
  return file;
}

absl::Status Download(Transport& transport, v1::ReadFileRequest request, const FileSink& sink) {
  if (!sink) return InvalidField("sink", "is required");
  if (!IsUtf8(request.task_id())) return InvalidField("task_id", "must be UTF-8");
  if (!IsUtf8(request.name()) || !IsUtf8(request.file_id())) return InvalidField("name", "must be UTF-8");
  request.set_length(kReadBytes);
  ASSIGN_OR_RETURN(v1::ReadFileResponse part, transport.Read(request));
  const File file = ToFile(part.file());
  request.set_file_id(file.file_id);  // the name may come to mean another file

  Sha256Stream hasher;
  std::deque<std::future<absl::StatusOr<v1::ReadFileResponse>>> ahead;
  uint64_t requested = kReadBytes;
  uint64_t received = 0;
  while (true) {
    for (; requested < file.size && ahead.size() < kReadsAhead; requested += kReadBytes) {
      request.set_offset(requested);
      ahead.push_back(std::async([&transport, request] { return transport.Read(request); }));
    }
    hasher.Update(part.data());
    received += part.data().size();
    if (ahead.empty()) break;
    RETURN_IF_ERROR(sink(part.data()));
    RETURN_IF_ERROR(transport.CheckCancelled());
    ASSIGN_OR_RETURN(part, ahead.front().get());
    ahead.pop_front();
  }
  // The last part is withheld, so that a damaged file never looks complete.
  if (received != file.size || hasher.FinishHex() != file.sha256) {
    return absl::DataLossError(fmt::format("the content of file {} does not match its size and SHA-256", file.name));
  }
  return part.data().empty() ? absl::OkStatus() : sink(part.data());
}

}  // namespace penstock::file_transfer
