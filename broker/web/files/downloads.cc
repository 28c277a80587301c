#include "broker/web/files/downloads.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "broker/api/files/links.h"
#include "broker/web/connect_error.h"
#include "broker/web/files/retried_call.h"
#include "broker/web/resources.h"
#include "broker/web/results.h"
#include "broker/web/task_request.h"
#include "common/percent_encoding.h"
#include "common/status_details.h"
#include "common/utf8.h"
#include "fmt/format.h"
#include "penstock/v1/file_service.pb.h"

namespace penstock::broker::web::files {
namespace {

// The socket's buffer serves as the read-ahead.
constexpr size_t kReadPartBytes = 256 << 10;

// RFC 6266. Clients without support for `filename*`, such as curl, use the ASCII form.
std::string ContentDispositionOf(std::string_view name) {
  const auto unsafe = [](char c) {
    return !absl::ascii_isalnum(static_cast<unsigned char>(c)) &&
           std::string_view(" ()+-._").find(c) == std::string_view::npos;
  };
  std::string ascii(name);
  std::replace_if(ascii.begin(), ascii.end(), unsafe, '_');
  return fmt::format(R"(attachment; filename="{}"; filename*=UTF-8''{})", ascii, PercentEncode(name));
}

bool HasInput(const v1::Task& task, std::string_view name) {
  return std::any_of(task.spec().files().begin(), task.spec().files().end(),
                     [name](const v1::TaskFile& file) { return file.name() == name; });
}

// Owned by its current call or write.
class Download final : public std::enable_shared_from_this<Download> {
 public:
  Download(TaskRequest http, v1::ReadFileRequest read) : http_(std::move(http)), read_(std::move(read)) {}

  // `found` is absent for a worker, which need not have the permission to get the task.
  void Start(std::optional<FoundTask> found) {
    http_.exchange->reservation = nullptr;  // that of the result, which is not sent
    found_ = std::move(found);
    if (found_) read_.set_task_id(found_->task.task_id());  // so that a uid is resolved only once
    Read(0, 0, &Download::OnFile);
  }

 private:
  using OnRead = void (Download::*)(const absl::Status& status, v1::ReadFileResponse& response);

  void Read(uint64_t offset, size_t length, OnRead on_read) {
    const auto request = std::make_shared<v1::ReadFileRequest>(read_);
    const auto response = std::make_shared<v1::ReadFileResponse>();
    request->set_offset(offset);
    request->set_length(static_cast<uint32_t>(length));
    CallWithRetries(
        *http_.api, http_.caller, http_.exchange, request, response,
        [self = shared_from_this(), response, on_read](const absl::Status& status, std::shared_ptr<void> reservation) {
          self->reservation_ = std::move(reservation);
          ((*self).*on_read)(status, *response);
        });
  }

  void OnFile(const absl::Status& status, v1::ReadFileResponse& response) {
    if (!status.ok()) return RespondWithoutFile(status);
    Exchange& exchange = *http_.exchange;
    const v1::TaskFile& file = response.file();
    error_headers_ = exchange.headers;
    // Until the task completes, its input may be deleted at any time.
    if (found_ && found_->task.state() == v1::TASK_STATE_COMPLETED) {
      exchange.SetHeader("Cache-Control", CacheControlFor(found_->cacheable_for, http_.link.has_value()));
    }
    found_.reset();
    if (!http_.link) exchange.SetHeader("Vary", "Authorization, Cookie, Origin");
    // The file ID must stay secret, so the ETag is the checksum.
    selected_ = SelectBytes(exchange, fmt::format("\"{}\"", PercentEncode(file.sha256())), file.size());
    if (selected_.status >= 400) return exchange.Answer(selected_.status, "");
    exchange.SetHeader("Content-Security-Policy", "sandbox");
    exchange.SetHeader("Content-Type",
                       IsSafeContentType(file.content_type()) ? file.content_type() : "application/octet-stream");
    exchange.SetHeader("Content-Disposition", ContentDispositionOf(read_.name()));
    exchange.SetStreamHead(selected_.status, selected_.end - selected_.begin);
    if (exchange.request.method == "HEAD" || selected_.status == 304 || file.size() == 0) return exchange.WriteLast("");
    read_.clear_name();
    read_.set_file_id(file.file_id());
    position_ = selected_.begin;
    ReadNextPart();
  }

  void RespondWithoutFile(const absl::Status& status) const {
    const bool missing = absl::IsNotFound(status) || absl::IsFailedPrecondition(status);
    if (!missing) return http_.Fail(status);
    if (found_ && !read_.input()) {
      const std::string_view hint = HasInput(found_->task, read_.name()) ? "; to get its input, add ?input=true" : "";
      if (!found_->finished) return http_.AnswerUnfinished(found_->task, hint);
      if (found_->task.state() != v1::TASK_STATE_COMPLETED) return http_.RejectIncomplete(found_->task);
    }
    http_.Fail(absl::NotFoundError(status.message()));
  }

  // Parts after the first are aligned, so that no stored chunk is read twice.
  size_t NextPartBytes() const {
    return std::min(selected_.end - position_, kReadPartBytes - position_ % kReadPartBytes);
  }

  void ReadNextPart() { Read(position_, NextPartBytes(), &Download::OnPart); }

  void OnPart(const absl::Status& status, v1::ReadFileResponse& response) {
    if (!status.ok()) return Fail(status);
    if (response.data().size() != NextPartBytes()) return Fail(absl::DataLossError("the stored file is incomplete"));
    position_ += response.data().size();
    if (position_ == selected_.end) {
      http_.exchange->reservation = std::move(reservation_);
      return http_.exchange->WriteLast(std::move(*response.mutable_data()));
    }
    http_.exchange->Write(std::move(*response.mutable_data()), [self = shared_from_this()](bool ok) {
      self->reservation_ = nullptr;
      if (ok) self->ReadNextPart();
    });
  }

  void Fail(const absl::Status& status) {
    // After the first part, only the closed connection can tell the client.
    if (position_ > selected_.begin) return http_.exchange->WriteLast("");
    http_.exchange->headers = std::move(error_headers_);
    http_.Fail(status);
  }

  const TaskRequest http_;
  v1::ReadFileRequest read_;
  std::optional<FoundTask> found_;
  HttpHeaders error_headers_;  // without those that describe the file
  SelectedBytes selected_;
  size_t position_ = 0;
  std::shared_ptr<void> reservation_;  // of the current part
};

bool BeginFile(Exchange& exchange) {
  if (!BeginTaskContent(exchange)) return false;
  // The page for an unfinished task starts the download when it refreshes.
  exchange.SetHeader("Content-Security-Policy", "sandbox allow-downloads");
  return true;
}

void StartDownload(TaskRequest http, v1::ReadFileRequest read) {
  read.set_task_id(http.task_id);
  if (read.fencing_token() != 0)
    return std::make_shared<Download>(std::move(http), std::move(read))->Start(std::nullopt);
  AwaitTask(std::move(http), [read = std::move(read)](const TaskRequest& request, FoundTask found) {
    // The relay has not enqueued this outbox row.
    if (!found.finished && !found.task.has_create_time()) return request.AnswerUnfinished(found.task);
    std::string().swap(*found.task.mutable_result());
    std::make_shared<Download>(request, read)->Start(std::move(found));
  });
}

absl::Status ReadDownloadParameters(const HttpRequest& http, v1::ReadFileRequest* read) {
  for (const auto& [name, value] : http.query) {
    if (name == "input") {
      if (!value.empty() && value != "true" && value != "false") return InvalidField(name, "expected true or false");
      read->set_input(value != "false");
    } else if (name == "fencingToken" || name == "fencing_token") {
      uint64_t token = 0;
      if (!absl::SimpleAtoi(value, &token)) return InvalidField(name, "expected the number from the task's lease");
      read->set_fencing_token(token);
    }
  }
  return absl::OkStatus();
}

}  // namespace

void ServeFile(Api& api, std::string_view task_id, std::string_view name, Caller caller,
               const std::shared_ptr<Exchange>& exchange) {
  if (!BeginFile(*exchange)) return;
  if (!IsUtf8(task_id) || !IsUtf8(name)) {
    return AnswerError(*exchange, absl::InvalidArgumentError("the URL's path is not valid UTF-8"));
  }
  v1::ReadFileRequest read;
  read.set_name(std::string(name));
  const absl::Status status = ReadDownloadParameters(exchange->request, &read);
  if (!status.ok()) return AnswerError(*exchange, status);
  StartDownload({&api, std::move(caller), exchange, "file", std::string(task_id)}, std::move(read));
}

void ServeFileLink(Api& front, std::string_view token, const std::shared_ptr<Exchange>& exchange) {
  if (!BeginFile(*exchange)) return;
  const std::optional<TaskRequest> request = RequestOfLink(front, kFileLink, token, "file", exchange);
  if (!request || !request->link) return;
  const LinkedFile file = FileOfLink(*request->link);
  v1::ReadFileRequest read;
  read.set_name(file.name);
  read.set_input(file.input);
  StartDownload(*request, std::move(read));
}

}  // namespace penstock::broker::web::files
