#include "broker/web/files/uploads.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "broker/api/access/guard.h"
#include "broker/api/own_call.h"
#include "broker/web/connect_error.h"
#include "broker/web/files/retried_call.h"
#include "broker/web/json_codec.h"
#include "common/crypto/digest.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/text.h"
#include "common/utf8.h"
#include "penstock/v1/file_service.pb.h"

namespace penstock::broker::web::files {
namespace {

// All uploads share the large parts. While none is free, an upload sends one small part at a time. Memory is thus
// bounded, and slow senders cannot block others.
constexpr size_t kSmallPartBytes = 64 << 10;
constexpr size_t kLargePartBytes = 1 << 20;
constexpr int kMaxLargeParts = 32;
constexpr int kMaxPartsInFlight = 4;  // of one upload
constexpr absl::Duration kAbortTimeout = absl::Seconds(10);

// Owned by its exchange while the body arrives, and by its calls.
class Upload final : public std::enable_shared_from_this<Upload> {
 public:
  Upload(Api& api, Caller caller, std::shared_ptr<Exchange> exchange, v1::UploadFileRequest fields,
         std::weak_ptr<void> large_part_permit)
      : api_(api),
        caller_(std::move(caller)),
        exchange_(std::move(exchange)),
        fields_(std::move(fields)),
        large_part_permit_(std::move(large_part_permit)) {}

  // The first call has no data, so that the permissions and limits are checked before the caller sends any.
  void Start() {
    const auto request = std::make_shared<v1::UploadFileRequest>(fields_);
    const auto response = std::make_shared<v1::UploadFileResponse>();
    CallWithRetries(api_, caller_, exchange_, request, response,
                    [self = shared_from_this(), response](const absl::Status& status, const auto&) {
                      status.ok() ? self->OnStarted(*response) : self->Fail(status);
                    });
    fields_.clear_size_hint();
    caller_.dashboard = false;  // a person's upload gets one entry in the audit log
  }

 private:
  void OnStarted(const v1::UploadFileResponse& response) {
    fields_.set_file_id(response.file().file_id());
    large_part_bytes_ = std::clamp<size_t>(response.part_size(), kSmallPartBytes, kLargePartBytes);
    const std::shared_ptr<Upload> self = shared_from_this();
    exchange_->ReadBody({[self](std::string_view bytes) { return self->OnBytes(bytes); },
                         [self](bool complete) { complete ? self->OnBodyEnded() : self->Abort(); }});
  }

  bool OnBytes(std::string_view bytes) {
    checksum_.Update(bytes);
    pending_.append(bytes);
    return SendParts();
  }

  void OnBodyEnded() {
    body_ended_ = true;
    exchange_->OnGone([self = shared_from_this()] { self->Abort(); });
    SendParts();
  }

  // Sends what it can. Returns whether there is room for more of the body.
  bool SendParts() {
    if (ended_) return false;
    while (pending_.size() >= kSmallPartBytes) {
      // Uploads holds one more copy.
      if (permit_ == nullptr && large_part_permit_.use_count() <= kMaxLargeParts) {
        permit_ = large_part_permit_.lock();
        pending_.reserve(large_part_bytes_ + kSmallPartBytes);
      }
      const size_t size = permit_ == nullptr ? kSmallPartBytes : large_part_bytes_;
      if (pending_.size() < size) break;
      if (in_flight_ >= (permit_ == nullptr ? 1 : kMaxPartsInFlight)) return false;
      Send(size, /*last=*/false);
    }
    if (body_ended_ && in_flight_ == 0) Send(pending_.size(), /*last=*/true);
    return true;
  }

  void Send(size_t size, bool last) {
    const auto request = std::make_shared<v1::UploadFileRequest>(fields_);
    const auto response = std::make_shared<v1::UploadFileResponse>();
    request->set_offset(offset_);
    offset_ += size;
    request->mutable_data()->swap(pending_);
    pending_ = request->data().substr(size);
    request->mutable_data()->resize(size);
    if (last) request->set_sha256(checksum_.FinishHex());
    ++in_flight_;
    CallWithRetries(api_, caller_, exchange_, request, response,
                    [self = shared_from_this(), response, last, permit = std::move(permit_)](const absl::Status& status,
                                                                                             const auto&) {
                      status.ok() && last ? self->Respond(response->file()) : self->OnPartEnded(status);
                    });
  }

  void OnPartEnded(const absl::Status& status) {
    --in_flight_;
    if (!status.ok()) return Fail(status);
    if (SendParts()) exchange_->ResumeBody();
  }

  void Respond(const v1::TaskFile& file) {
    const absl::StatusOr<std::string> json = WriteJson(file, /*plain_bytes=*/false);
    if (!json.ok()) return Fail(json.status());
    ended_ = true;
    exchange_->SetHeader("Content-Type", "application/json");
    exchange_->Answer(200, *json + "\n");
  }

  void Fail(const absl::Status& status) {
    if (ended_) return;
    Abort();
    AnswerError(*exchange_, status, LimitOf(status) == "limits.file" ? 413 : 0);
  }

  // If this call fails, the upload expires instead.
  void Abort() {
    if (std::exchange(ended_, true) || fields_.file_id().empty()) return;
    std::string().swap(pending_);
    permit_ = nullptr;
    const auto request = std::make_shared<v1::AbortUploadRequest>();
    const auto response = std::make_shared<v1::AbortUploadResponse>();
    request->set_queue(fields_.queue());
    request->set_file_id(fields_.file_id());
    const auto keep_messages = [request, response](const absl::Status&) {};
    Run(MethodFor(*request), api_, *request, response.get(), *new OwnCall(caller_, kAbortTimeout, keep_messages));
  }

  Api& api_;
  Caller caller_;
  const std::shared_ptr<Exchange> exchange_;
  v1::UploadFileRequest fields_;  // those that every call has
  const std::weak_ptr<void> large_part_permit_;
  size_t large_part_bytes_ = kSmallPartBytes;
  Sha256Stream checksum_;
  std::string pending_;           // received, but not sent
  std::shared_ptr<void> permit_;  // lets `pending_` grow to a large part
  uint64_t offset_ = 0;           // of `pending_`
  int in_flight_ = 0;
  bool body_ended_ = false;
  bool ended_ = false;
};

// Rejects a body that is not the file itself.
absl::Status CheckUploadEncoding(const HttpRequest& http) {
  const std::string encoding = absl::AsciiStrToLower(http.JoinedHeader("content-encoding"));
  if (!encoding.empty() && encoding != "identity") {
    return InvalidField("Content-Encoding", "is not supported for uploads; send the file unchanged");
  }
  if (absl::AsciiStrToLower(ToAbsl(http.Header("content-type"))).starts_with("multipart/form-data")) {
    return InvalidField("Content-Type",
                        "forms are not supported; send the file as the body, as curl --data-binary does");
  }
  return absl::OkStatus();
}

absl::StatusOr<v1::UploadFileRequest> ReadUploadFields(const QueryFields& query_fields, const HttpRequest& http) {
  v1::UploadFileRequest fields;
  RETURN_IF_ERROR(query_fields.Apply(http, "", /*has_side_effects=*/true, &fields));
  if (!fields.file_id().empty() || fields.offset() != 0 || !fields.data().empty() || !fields.sha256().empty() ||
      fields.size_hint() != 0 || fields.has_keep_for() || !fields.content_type().empty()) {
    return absl::InvalidArgumentError("the query parameters of an upload are queue, name, taskId and fencingToken");
  }
  const std::string_view type = http.Header("content-type");
  if (!IsUtf8(type)) return InvalidField("Content-Type", "must be valid UTF-8");
  // curl and urllib send this type by default.
  if (type != "application/x-www-form-urlencoded") fields.set_content_type(std::string(type));
  if (uint64_t length = 0; absl::SimpleAtoi(ToAbsl(http.Header("content-length")), &length)) {
    fields.set_size_hint(length);
  }
  return fields;
}

}  // namespace

Uploads::Uploads(Api& api) : api_(api) { query_fields_.AddType(*v1::UploadFileRequest::descriptor()); }

void Uploads::Serve(Caller caller, const std::shared_ptr<Exchange>& exchange) const {
  const HttpRequest& http = exchange->request;
  if (http.method != "POST") {
    exchange->SetHeader("Allow", "POST");
    return exchange->AnswerText(405, "405: method not allowed; use POST");
  }
  if (const absl::Status status = CheckUploadEncoding(http); !status.ok()) return AnswerError(*exchange, status, 415);
  absl::StatusOr<v1::UploadFileRequest> fields = ReadUploadFields(query_fields_, http);
  if (!fields.ok()) return AnswerError(*exchange, fields.status());
  std::make_shared<Upload>(api_, std::move(caller), exchange, *std::move(fields), large_part_permit_)->Start();
}

}  // namespace penstock::broker::web::files
