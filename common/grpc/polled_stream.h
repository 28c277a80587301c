#ifndef PENSTOCK_COMMON_GRPC_POLLED_STREAM_H_
#define PENSTOCK_COMMON_GRPC_POLLED_STREAM_H_

#include <array>
#include <cstdint>
#include <memory>
#include <string>
#include <thread>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "common/mutex.h"
#include "google/protobuf/message_lite.h"
#include "grpcpp/alarm.h"
#include "grpcpp/channel.h"
#include "grpcpp/client_context.h"
#include "grpcpp/completion_queue.h"
#include "grpcpp/impl/codegen/proto_utils.h"
#include "grpcpp/support/async_stream.h"

namespace penstock {

class Way;

// Runs bidirectional calls, one after the other, on a completion queue.
//
// A background thread normally polls the queue. While one thread alternates between writing and waiting, the owner can
// pause the background thread and let that thread poll. This saves the thread switches and half of the packets: gRPC
// 1.51 sends a separate window update for each read, unless a write has come between it and the previous message.
//
// Only the first two streams of a process work this way. Further ones share a queue and its threads, and never pause.
//
// The owner's mutex guards all state. It must be held for every method except Shutdown and the destructor.
class PolledStream {
 public:
  // Called with the mutex held. OnRead and OnDone may release it temporarily, and never overlap.
  class Handler {
   public:
    virtual void OnInitialMetadata() = 0;
    virtual void OnRead() = 0;
    virtual void OnWriteDone(bool ok) = 0;
    // The call's last event. Its context may be destroyed, and the next call started.
    virtual void OnDone(const grpc::Status& status) = 0;

   protected:
    ~Handler() = default;
  };

  using Message = google::protobuf::MessageLite;

  // Each message is parsed into `response`, which is valid during OnRead.
  PolledStream(Mutex& mu, Handler& handler, Message& response, absl::Duration max_unattended);
  ~PolledStream();

  // If the way's protocol is not checked yet, the first write waits for that check, and its error ends the call. `way`
  // must outlive the call. Unavailable: no thread can be started. The handler is then not called.
  absl::Status Start(Way& way, const std::string& method, grpc::ClientContext& context);
  bool writable() const { return call_ != nullptr && !ended_; }
  // One write at a time. `request` must stay unchanged until OnWriteDone.
  void Write(const Message& request);
  // REQUIRES: a write has completed, and none is in flight.
  void WritesDone();

  // Only from OnRead. Leaves polling to callers of Poll until Resume, the end of the call, or until no thread has
  // polled for `max_unattended`.
  void Pause() { paused_ = !shared_; }
  // Threads in Poll return without another call of OnRead or OnDone.
  void Resume();
  bool paused() const { return paused_; }
  // Releases the mutex until this thread has handled a message or the end of the call. Returns false instead if the
  // stream is not paused, or is resumed meanwhile.
  bool Poll() ABSL_NO_THREAD_SAFETY_ANALYSIS;
  // Without waiting, handles the events other than messages that a pause or a slow OnRead has held up. Returns whether
  // it has called OnDone.
  bool CatchUp();

  // Waits for the end of the call, which the owner must cause, and for all polling threads. Idempotent.
  void Shutdown();

 private:
  enum class Event : uint8_t { kStarted, kChecked, kMetadata, kRead, kWritten, kHalfClosed, kFinished, kWoken };
  struct Tag {
    PolledStream* stream = nullptr;
    Event event = Event::kStarted;
  };

  struct ProtocolCheck;

  void OnChecked();
  // Once the call has started and the check has ended.
  void WriteFirstRequest();

  // These start the threads of the queue, and throw std::system_error if they cannot.
  grpc::CompletionQueue& ChooseQueue();
  static grpc::CompletionQueue& SharedQueue();
  void OnSharedEvent(void* tag, bool ok);
  // The tag of the read to start, or null.
  void* BeginRead();

  // Counts an operation of the call, and returns its tag.
  void* Begin(Event event);
  void Record(void* tag, bool ok);
  // Releases the mutex until there is an event.
  void AwaitEvent() ABSL_NO_THREAD_SAFETY_ANALYSIS;
  void Wake();
  bool done() const { return call_ != nullptr && operations_ == 0; }
  // Calls OnRead or OnDone if one is due.
  bool Dispatch();
  void StopPolling();
  void RunBackground();

  Mutex& mu_;
  Handler& handler_;
  Message& response_;
  const absl::Duration max_unattended_;
  grpc::CompletionQueue queue_;
  grpc::Alarm alarm_;
  bool shared_ = false;  // uses SharedQueue instead
  std::array<Tag, static_cast<size_t>(Event::kWoken) + 1> tags_;

  std::unique_ptr<grpc::ClientAsyncReaderWriter<Message, Message>> call_;
  grpc::Status status_;
  int operations_ = 0;
  bool started_ = false;
  std::unique_ptr<ProtocolCheck> check_;    // null: none is in flight
  grpc::Status check_status_;               // if it is an error, it replaces status_
  const Message* first_request_ = nullptr;  // waits for the call to start, and for the check
  bool reading_ = false;
  bool received_ = false;  // OnRead is due
  bool ended_ = false;     // no more reads or writes

  bool polling_ = false;   // a thread has the exclusive right to call AwaitEvent and Dispatch
  bool awaiting_ = false;  // that thread is in AwaitEvent
  bool waking_ = false;    // the alarm is set
  absl::Duration polled_at_;
  bool paused_ = false;
  uint64_t resumes_ = 0;
  int callers_ = 0;      // threads in Poll
  bool parked_ = false;  // the background thread waits for StopPolling
  bool shutting_down_ = false;
  CondVar background_due_;
  CondVar caller_due_;
  std::thread background_;
};

}  // namespace penstock

#endif  // PENSTOCK_COMMON_GRPC_POLLED_STREAM_H_
