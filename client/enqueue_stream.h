#ifndef PENSTOCK_CLIENT_ENQUEUE_STREAM_H_
#define PENSTOCK_CLIENT_ENQUEUE_STREAM_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <limits>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <thread>
#include <unordered_map>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "client/backoff.h"
#include "client/client_options.h"
#include "client/task.h"
#include "common/grpc/polled_stream.h"
#include "common/grpc/route.h"
#include "common/mutex.h"
#include "common/placement.h"
#include "grpcpp/channel.h"
#include "penstock/v1/task_service.grpc.pb.h"

namespace penstock {

// Brings enqueues to the broker, many to a message, without anybody having to wait for company: whatever callers handed
// over while the last write was under way goes in the next frame. A frame keeps its number until it is answered; after
// a cut it is sent again under the same number, and the broker, which remembers, answers with the same tasks. So an
// enqueue happens once. The broker does not remember for ever: a frame that it may have forgotten is given up.
//
// A frame is all or nothing at the broker. When one that carries several calls is refused, each call is sent again in a
// frame of its own.
//
// A message that is larger than the broker takes ends the whole stream (RESOURCE_EXHAUSTED). What was in flight is then
// sent again, but for what is too large, which is refused. gRPC's message tells the limit; should it not, those in
// flight are suspects: each travels alone, and one that ends the stream alone again and again is refused.
//
// A broker that is busy refuses frames for a while. They are sent again when it said, plus a pause that grows and is
// drawn, and within the budget of repetitions.
//
// A frame waits for earlier frames with one of its FIFO keys, so that a quota's rejection cannot reorder them. After
// such a rejection, each queue of the frame gets a lane: frames of its own, which are sent one at a time.
//
// A stream shows the token with which it began. If a frame is denied and there is another token by now, the stream is
// closed once all its frames are answered, and that frame goes on the next.
//
// A stream is for one partition, at first for partition 0. When a broker tells of others
// (docs/operations/partitions.md), that first one makes a stream for each, and hands calls on to them in their order.
//
// One mutex for everything, that of the first stream. Callbacks run on the polling thread or the keeper's, or on that
// of Add or Stop, without the mutex and in a CallbackScope.
class EnqueueStream final : private PolledStream::Handler {
 public:
  using Done = std::function<void(absl::StatusOr<std::vector<EnqueueResult>>)>;

  // What only tests change.
  struct Bounds {
    // How long after it was sent first a frame may be sent again. The broker remembers for 10 minutes.
    absl::Duration send_again = absl::Minutes(9);
  };

  EnqueueStream(const ClientOptions& options, std::shared_ptr<Route> route, const Bounds& bounds)
      : EnqueueStream(options, std::move(route), bounds, nullptr, 0) {}
  ~EnqueueStream() { Stop(); }

  // One call: tasks that are stored together or not at all. Blocks while too much is on its way, until the deadline (by
  // ElapsedNow, like all moments here); in a CallbackScope never. `done` is called once.
  // `blocking`: the caller will wait for `done`, which runs no application code. Add may then read the response itself.
  void Add(std::vector<v1::TaskSpec> tasks, absl::Duration deadline, Done done, bool blocking = false);
  // Fails what is under way, and what comes later, with Cancelled; waits for callbacks under way. Safe twice.
  void Stop();

 private:
  struct Call {
    int tasks = 0;
    size_t bytes = 0;  // in a frame
    absl::Duration deadline;
    Done done;  // null: answered
  };
  struct Frame {
    v1::EnqueueStreamRequest request;
    std::vector<Call> calls;
    size_t bytes = 0;                                       // of the calls
    absl::Duration not_before = -absl::InfiniteDuration();  // the broker asked for patience
    absl::Duration first_sent = absl::InfiniteDuration();   // the first time that may have brought it to the broker
    bool written = false;                                   // on this stream, as far as gRPC knows
    absl::Status refusal;                                   // of the broker's, that asked to send the frame again
    int refusals = 0;                                       // in a row
    bool perhaps_stored = false;                            // sent without an answer that says what became of it
    bool suspect = false;                                   // was in flight when a stream ended over one of its frames
    int ended_alone = 0;                                    // streams that ended with nothing but this in flight
    bool sent = false;                                      // at least once
    std::string lane;                                       // the queue, if it belongs to a lane
    std::set<uint64_t> after;                               // earlier frames with one of its FIFO keys
  };
  struct Lane {
    uint64_t tail = 0;     // the frame that takes further calls
    absl::Status refusal;  // the latest
  };
  using Frames = std::map<uint64_t, std::shared_ptr<Frame>>;  // by their numbers
  using Answer = std::pair<Done, absl::StatusOr<std::vector<EnqueueResult>>>;
  using Answers = std::vector<Answer>;

  // `first` null: this is the first.
  EnqueueStream(const ClientOptions& options, std::shared_ptr<Route> route, const Bounds& bounds, EnqueueStream* first,
                uint8_t partition);

  // The stream for these tasks. InvalidArgument: they are of two partitions. Of the first stream, under the mutex.
  absl::StatusOr<EnqueueStream*> StreamFor(const std::vector<v1::TaskSpec>& tasks) ABSL_NO_THREAD_SAFETY_ANALYSIS;
  // Handles an unnoticed end of the stream, so that it does not fail the next call. True: the mutex was released.
  bool EndedWhilePaused() ABSL_NO_THREAD_SAFETY_ANALYSIS;
  // Why the call is not taken now, or OK. Absent: it has to wait for room. Under the mutex, as the next two.
  std::optional<absl::Status> Judge(const Call& call) ABSL_NO_THREAD_SAFETY_ANALYSIS;
  void Take(std::vector<v1::TaskSpec> tasks, Call call, bool blocking = false) ABSL_NO_THREAD_SAFETY_ANALYSIS;
  // Hands on the calls that are another stream's, of frames that are not under way.
  void HandOn(Answers* answers) ABSL_NO_THREAD_SAFETY_ANALYSIS;
  // False: it is no news.
  bool LearnPlacement(const absl::Status& status) ABSL_NO_THREAD_SAFETY_ANALYSIS;

  void Append(std::vector<v1::TaskSpec> tasks, Call call) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  // Like Append, but uses the lane of the call's queue if there is one.
  void Place(std::vector<v1::TaskSpec> tasks, Call call) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  bool Fits(const Frame& frame, const Call& call) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void AddTo(Frame& frame, uint64_t number, std::vector<v1::TaskSpec> tasks, Call call)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  // Empties a frame that is not stored, and returns its unanswered calls.
  std::vector<std::pair<std::vector<v1::TaskSpec>, Call>> Unpack(Frame& frame) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void NoteKey(const v1::TaskSpec& task, uint64_t number, Frame& frame) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  bool WaitsForKey(const Frame& frame) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  // Moves a rejected frame's calls into lanes, ahead of all unsent calls.
  void Regroup(Frame& rejected) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  // Removes the frames that were never sent, and forgets their keys.
  Frames TakeUnsent() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  // Like RefuseOrSplit, but the calls stay ahead of all unsent calls.
  void SplitInOrder(Frame& rejected, const absl::Status& why, Answers* answers) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void ForgetIdleKeysAndLanes() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void Seal() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  bool HasFrames() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_) {
    return filling_ != nullptr || !waiting_.empty() || !in_flight_.empty();
  }
  // The frame being filled is not worth a message yet.
  bool MayGrow() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  // Starts the next write if the stream is free and there is one.
  void WriteNext() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  // The frame to write next, of those that wait; the end: none. `wait`: nothing else may be written either.
  Frames::iterator NextSealed(bool* wait) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  bool MayBeSentAgain(const Frame& frame, absl::Duration now) const {
    return now < frame.first_sent + bounds_.send_again;
  }

  void OnInitialMetadata() override ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void OnRead() override ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void OnWriteDone(bool ok) override ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void OnDone(const grpc::Status& result) override ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void Answered(const std::shared_ptr<Frame>& frame, const v1::EnqueueStreamResponse& response, Answers* answers)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  // The stream ended because a message was too large, or so it seems.
  void OnRefused(const absl::Status& status, Answers* answers) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  // The stream ended because the broker does not let this client in, or is too old for it.
  void OnDenied(const absl::Status& status, Answers* answers) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  // The stream was cancelled because its connection is retired. Its frames are sent again at once, even with fail-fast.
  void OnRetired() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  // The stream ended for any other reason.
  void OnCut(const absl::Status& status, Answers* answers) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  // What becomes of a frame that was refused and is taken out already. A frame of one call: it fails. Otherwise
  // each call is sent again in a frame of its own.
  void RefuseOrSplit(Frame& frame, const absl::Status& why, Answers* answers) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void FailCalls(Frame& frame, const absl::Status& status, Answers* answers) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);

  bool MayHaveNewToken() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void Connect() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  // Connects if there is no stream, something to send, and no pause.
  void MaybeConnect() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void FailAll(const absl::Status& status, Answers* answers) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  // Fails the calls whose time is up, those whose time will be up before the frame may be sent again, and those of
  // frames that may not be sent again.
  void FailOverdue(absl::Duration now, Answers* answers) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  // Connects again, sends what was to wait, fails calls whose time is up.
  void Keep();
  // Logs a callback that seems to wait for its own enqueue, whose response cannot be read until it returns.
  void LogIfBlocked();
  // Without the lock. Calls that wait for room look again.
  void Deliver(Answers& answers);

  const ClientOptions options_;
  const Bounds bounds_;
  const std::shared_ptr<Route> route_;
  const std::string producer_id_;
  v1::EnqueueStreamResponse response_;  // being read

  EnqueueStream& first_;
  const uint8_t partition_;
  Mutex own_mu_;
  Mutex& mu_;
  CondVar room_;     // bytes_ fell
  CondVar changed_;  // the stream's end, work for the keeper
  uint64_t next_number_ ABSL_GUARDED_BY(mu_) = 1;
  std::shared_ptr<Frame> filling_ ABSL_GUARDED_BY(mu_);
  Frames waiting_ ABSL_GUARDED_BY(mu_);    // sealed, and not sent on this stream
  Frames in_flight_ ABSL_GUARDED_BY(mu_);  // sent on this stream, and not answered
  std::map<std::string, Lane> lanes_ ABSL_GUARDED_BY(mu_);
  std::unordered_map<size_t, uint64_t> last_with_key_ ABSL_GUARDED_BY(mu_);  // frame numbers by hash of queue and key
  size_t bytes_ ABSL_GUARDED_BY(mu_) = 0;
  // The largest message that the broker takes, once it has refused one; forgotten with the connection.
  size_t message_max_ ABSL_GUARDED_BY(mu_) = std::numeric_limits<size_t>::max();
  Route::Attempt attempt_ ABSL_GUARDED_BY(mu_);                     // of the last stream
  std::unique_ptr<MonitoredContext> context_ ABSL_GUARDED_BY(mu_);  // of the stream; null: there is none
  bool lone_call_ ABSL_GUARDED_BY(mu_) = false;  // the last call was blocking, and overlapped no other
  std::shared_ptr<Frame> writing_ ABSL_GUARDED_BY(mu_);
  bool connected_ ABSL_GUARDED_BY(mu_) = false;  // the stream has answered
  std::string token_ ABSL_GUARDED_BY(mu_);       // that it shows
  absl::Duration connected_at_ ABSL_GUARDED_BY(mu_);
  enum class Closing { kNo, kWanted, kDone } closing_ ABSL_GUARDED_BY(mu_) = Closing::kNo;  // for another token
  int failures_ ABSL_GUARDED_BY(mu_) = 0;
  absl::Duration reconnect_at_ ABSL_GUARDED_BY(mu_) = -absl::InfiniteDuration();
  RetryBudget budget_ ABSL_GUARDED_BY(mu_);
  absl::Status last_error_ ABSL_GUARDED_BY(mu_);
  bool stopping_ ABSL_GUARDED_BY(mu_) = false;
  std::atomic<std::thread::id> reader_;  // the thread that runs the callbacks of a response
  std::atomic<bool> reader_enqueued_ = false;
  absl::Duration reader_enqueued_at_ ABSL_GUARDED_BY(mu_);
  // Paused from a lone call's response until a call that is not lone. The keeper's CatchUp answers pings meanwhile.
  PolledStream rpc_{mu_, *this, response_, absl::InfiniteDuration()};
  std::thread keeper_;
  // Of the first stream. The others use its members until they are destroyed.
  Placement placement_ ABSL_GUARDED_BY(mu_);
  std::map<uint8_t, std::unique_ptr<EnqueueStream>> others_ ABSL_GUARDED_BY(mu_);
};

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_ENQUEUE_STREAM_H_
