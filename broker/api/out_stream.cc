#include "broker/api/out_stream.h"

#include <utility>

#include "broker/api/access/withhold.h"
#include "broker/api/outbound/admit.h"

namespace penstock::broker {

void OutStream::SetRecipient(Api& api, const Caller& caller) {
  recipient_api_ = &api;
  recipient_ = caller;
}

void OutStream::Begin(OpenCalls& calls, std::shared_ptr<const Pass> pass, std::string queue) {
  queue_ = std::move(queue);
  pass_ = std::move(pass);
  calls.Add(shared_from_this(), pass_);
  bool finished = false;
  {
    MutexLock lock(mu_);
    finished = finished_;
    calls_ = &calls;
  }
  // The caller may have left while its rights were looked up.
  if (finished) calls.Remove(this);
}

void OutStream::Attach(std::shared_ptr<Source> source) {
  bool finished = false;
  bool has_written = false;
  {
    MutexLock lock(mu_);
    finished = finished_;
    has_written = has_written_;
    if (!finished) source_ = source;
  }
  if (finished) return source->OnEnd();
  if (has_written) source->OnWritten();
}

void OutStream::Say(std::unique_ptr<google::protobuf::Message> message, bool last,
                    std::shared_ptr<outbound::Reservation> reserved) {
  if (const absl::Status shown = WithholdPayloads(pass_.get(), queue_, message.get()); !shown.ok()) return End(shown);
  {
    MutexLock lock(mu_);
    if (end_) return;
    ++awaiting_room_;
    if (last) end_ = absl::OkStatus();
  }
  const auto held = std::make_shared<std::unique_ptr<google::protobuf::Message>>(std::move(message));
  const auto on_room = [this, self = shared_from_this(),
                        held](const absl::StatusOr<std::shared_ptr<outbound::Reservation>>& room) {
    {
      MutexLock lock(mu_);
      --awaiting_room_;
      if (end_ && !end_->ok()) return;
      if (room.ok()) {
        next_ = std::move(*held);
        next_reservation_ = *room;
      } else {
        end_ = room.status();
      }
    }
    Go();
  };
  if (recipient_api_ == nullptr || reserved != nullptr) return on_room(std::move(reserved));
  outbound::AdmitMessage(*recipient_api_, recipient_, held->get(), on_room);
}

void OutStream::End(const absl::Status& status) {
  {
    MutexLock lock(mu_);
    if (!end_ || (end_->ok() && awaiting_room_ > 0)) end_ = status;
  }
  Go();
}

void OutStream::Written(bool ok) {
  std::shared_ptr<Source> source;
  {
    MutexLock lock(mu_);
    writing_ = false;
    write_reservation_ = nullptr;
    has_written_ = true;
    if (!ok && (!end_ || end_->ok())) end_ = CallerIsGone();
    source = source_;
  }
  Go();
  if (source != nullptr) source->OnWritten();
}

void OutStream::Go() {
  std::unique_ptr<google::protobuf::Message> message;
  std::shared_ptr<Source> source;
  absl::Status end;
  OpenCalls* calls = nullptr;
  {
    MutexLock lock(mu_);
    if (writing_ || finished_) return;
    if (next_ != nullptr && (!end_ || end_->ok())) {
      writing_ = true;
      message = std::move(next_);
      write_reservation_ = std::move(next_reservation_);
    } else if (end_ && (!end_->ok() || awaiting_room_ == 0)) {
      next_ = nullptr;
      next_reservation_ = nullptr;
      finished_ = true;
      end = *end_;
      source = std::move(source_);
      calls = calls_;
    } else {
      return;
    }
  }
  // Nobody else does either before the write is done.
  if (message != nullptr) return Write(std::move(message));
  if (source != nullptr) source->OnEnd();
  if (calls != nullptr) calls->Remove(this);
  Close(end);
}

}  // namespace penstock::broker
