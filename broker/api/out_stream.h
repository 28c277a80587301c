#ifndef PENSTOCK_BROKER_API_OUT_STREAM_H_
#define PENSTOCK_BROKER_API_OUT_STREAM_H_

#include <memory>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "broker/api/access/gate.h"
#include "broker/api/open_calls.h"
#include "common/mutex.h"
#include "google/protobuf/message.h"

namespace penstock::broker {

class Api;
namespace outbound {
class Reservation;
}  // namespace outbound

// One call that is answered by a stream of messages; each transport has a class of it that writes them. What is said
// while another message is being written waits, and replaces what waited: a slow reader sees the newest. Any thread.
class OutStream : public OpenCall, public std::enable_shared_from_this<OutStream> {
 public:
  // What says the messages. Both are called without a lock held.
  class Source {
   public:
    virtual ~Source() = default;
    virtual void OnWritten() {}
    // Nothing is written any more.
    virtual void OnEnd() {}
  };

  // Counts messages against the memory budget (outbound/README.md). Call it before Begin.
  void SetRecipient(Api& api, const Caller& caller);
  // The caller was let in; `queue` as for WithholdPayloads. Before anything is said.
  void Begin(OpenCalls& calls, std::shared_ptr<const Pass> pass, std::string queue);
  const std::shared_ptr<const Pass>& pass() const { return pass_; }
  const std::string& queue() const { return queue_; }
  const Caller& recipient() const { return recipient_; }
  // Owns a source that has started, until the end, and tells it what it has missed.
  void Attach(std::shared_ptr<Source> source);

  // Nothing after an end. `last`: the stream ends with it. `reserved`: the source has already counted it.
  void Say(std::unique_ptr<google::protobuf::Message> message, bool last = false,
           std::shared_ptr<outbound::Reservation> reserved = nullptr);
  // The first end counts; it comes after what is being written.
  void End(const absl::Status& status);
  void Stop(const absl::Status& why) override { End(why); }

 protected:
  // To be called once for each Write. False: the caller is gone.
  void Written(bool ok);

 private:
  virtual void Write(std::unique_ptr<google::protobuf::Message> message) = 0;
  // Once, when nothing is being written.
  virtual void Close(const absl::Status& status) = 0;
  // Writes what was said last, if nothing is being written, or ends the call.
  void Go();

  // Constant after Begin.
  std::shared_ptr<const Pass> pass_;
  std::string queue_;
  Api* recipient_api_ = nullptr;
  Caller recipient_;

  Mutex mu_;
  OpenCalls* calls_ ABSL_GUARDED_BY(mu_) = nullptr;  // that it is among
  std::shared_ptr<Source> source_ ABSL_GUARDED_BY(mu_);
  std::unique_ptr<google::protobuf::Message> next_ ABSL_GUARDED_BY(mu_);
  std::shared_ptr<outbound::Reservation> next_reservation_ ABSL_GUARDED_BY(mu_);
  std::shared_ptr<outbound::Reservation> write_reservation_ ABSL_GUARDED_BY(mu_);
  int awaiting_room_ ABSL_GUARDED_BY(mu_) = 0;  // messages that a successful end must wait for
  bool writing_ ABSL_GUARDED_BY(mu_) = false;
  bool has_written_ ABSL_GUARDED_BY(mu_) = false;
  std::optional<absl::Status> end_ ABSL_GUARDED_BY(mu_);
  bool finished_ ABSL_GUARDED_BY(mu_) = false;
};

inline absl::Status CallerIsGone() { return absl::CancelledError("the caller disconnected"); }

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_OUT_STREAM_H_
