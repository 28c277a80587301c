#include "client/enqueue_stream.h"

#include <algorithm>
#include <exception>
#include <iterator>
#include <optional>
#include <string_view>
#include <utility>

#include "absl/hash/hash.h"
#include "client/backoff.h"
#include "client/call_status.h"
#include "client/callback_scope.h"
#include "client/fork_guard.h"
#include "client/proto_time.h"
#include "client/task_spec.h"
#include "common/clock.h"
#include "common/grpc/grpc_threads.h"
#include "common/logging.h"
#include "common/random.h"
#include "common/status_details.h"
#include "common/units.h"
#include "fmt/format.h"
#include "google/protobuf/io/coded_stream.h"

namespace penstock {
namespace {

// A frame is closed at this size; a larger call travels alone.
constexpr size_t kFrameBytes = 1 << 20;
constexpr int kFrameTasks = 1'000;
// See MayGrow.
constexpr size_t kFramesUnderWay = 3;
constexpr int kSmallFrameTasks = 64;
constexpr size_t kSmallFrameBytes = 64 << 10;
// What a frame has beside its tasks, at most: the producer's id, its number and its partition.
constexpr size_t kFrameOverhead = 32;
// A frame that ended so many streams, alone in flight each time, is refused, although nobody said that it is too large:
// a broker short of memory ends streams in the same way, but not always the same one's.
constexpr int kEndsAlone = 5;
// How often calls whose time is up are looked for.
constexpr absl::Duration kKeep = absl::Milliseconds(100);
constexpr absl::Duration kBlockedCallback = absl::Seconds(1);

absl::Status Gone() { return absl::CancelledError("the client was destroyed; the outcome is unknown"); }

// What a task takes in a frame.
size_t BytesIn(const v1::TaskSpec& task) {
  const size_t size = task.ByteSizeLong();
  return 1 + google::protobuf::io::CodedOutputStream::VarintSize64(size) + size;
}

absl::Status TooLarge(int tasks, size_t bytes, size_t bytes_max) {
  return FieldOverLimit(
      tasks == 1 ? "tasks[0].payload" : "tasks",
      fmt::format("the request is {} bytes, but the broker accepts at most {} ({}); see limits.message, or {}",
                  FormatCount(bytes), FormatCount(bytes_max), FormatSize(bytes_max),
                  tasks == 1 ? "pass large data in EnqueueOptions::files" : "use EnqueueAll, which splits the tasks"),
      "limits.message");
}

// A refusal of a frame that an earlier stream may have brought to the broker.
absl::Status InDoubt(const absl::Status& refusal) {
  return {refusal.code(), std::string(refusal.message()) + "; the request was already sent, so the outcome is unknown"};
}

template <class Tasks>
bool HasOneQueue(const Tasks& tasks) {
  return std::all_of(tasks.begin(), tasks.end(), [&](const auto& task) { return task.queue() == tasks[0].queue(); });
}

}  // namespace

EnqueueStream::EnqueueStream(const ClientOptions& options, std::shared_ptr<Route> route, const Bounds& bounds,
                             EnqueueStream* first, uint8_t partition)
    : options_(options),
      bounds_(bounds),
      route_(std::move(route)),
      producer_id_(RandomBytes(16)),
      first_(first == nullptr ? *this : *first),
      partition_(partition),
      mu_(first_.own_mu_) {
  route_->Tick();  // the process may be frozen before the keeper runs
  keeper_ = std::thread([this] { Keep(); });
}

void EnqueueStream::Stop() {
  Answers answers;
  std::vector<EnqueueStream*> others;
  {
    MutexLock lock(mu_);
    stopping_ = true;
    for (const auto& [partition, other] : others_) others.push_back(other.get());
    FailAll(Gone(), &answers);
    if (context_ != nullptr) context_->TryCancel();
    rpc_.Resume();
    changed_.SignalAll();
  }
  Deliver(answers);
  for (EnqueueStream* other : others) other->Stop();
  if (keeper_.joinable()) keeper_.join();
  rpc_.Shutdown();
}

void EnqueueStream::Deliver(Answers& answers) {
  first_.room_.SignalAll();
  CallbackScope scope(&first_);
  for (auto& [done, result] : answers) {
    try {
      done(std::move(result));
    } catch (const std::exception& error) {
      LogFor("enqueue").error("an enqueue callback threw an exception reason=\"{}\"", error.what());
    } catch (...) {
      LogFor("enqueue").error("an enqueue callback threw an exception");
    }
  }
  // With what the callbacks hold, before Stop returns.
  answers.clear();
}

void EnqueueStream::Add(std::vector<v1::TaskSpec> tasks, absl::Duration deadline, Done done, bool blocking) {
  if (ForkGuard::InChild()) {
    CallbackScope scope;
    return done(ForkGuard::Error());
  }
  Call call{static_cast<int>(tasks.size()), 0, deadline, std::move(done)};
  for (const v1::TaskSpec& task : tasks) call.bytes += BytesIn(task);
  std::optional<absl::Status> verdict;
  {
    MutexLock lock(mu_);
    while (true) {
      const absl::StatusOr<EnqueueStream*> stream = StreamFor(tasks);
      if (stream.ok() && (*stream)->EndedWhilePaused()) continue;
      verdict = stream.ok() ? (*stream)->Judge(call) : stream.status();
      if (verdict && verdict->ok()) {
        (*stream)->Take(std::move(tasks), std::move(call), blocking);
        (*stream)->rpc_.Poll();
        return;
      }
      if (verdict) break;
      room_.WaitFor(mu_, deadline - ElapsedNow());
    }
  }
  CallbackScope scope(this);
  std::exchange(call.done, nullptr)(*verdict);
}

bool EnqueueStream::EndedWhilePaused() {
  if (!rpc_.paused() || !rpc_.CatchUp()) return false;
  reconnect_at_ = -absl::InfiniteDuration();  // the end may be older than the backoff
  return true;
}

std::optional<absl::Status> EnqueueStream::Judge(const Call& call) {
  if (bytes_ > 0 && bytes_ + call.bytes > options_.in_flight_bytes && !CallbackScope::Inside()) {
    if (ElapsedNow() < call.deadline) return std::nullopt;
    return absl::DeadlineExceededError("too many bytes are already in flight to the broker; nothing was sent");
  }
  // One call at a time tries whether the broker is back, after a pause; the others fail at once.
  if (options_.when_unavailable == WhenUnavailable::kFailFast && !connected_ && failures_ > 0 &&
      (context_ != nullptr || ElapsedNow() < reconnect_at_)) {
    return absl::UnavailableError(
        fmt::format("no connection to the broker at {}: {}", options_.broker, std::string(last_error_.message())));
  }
  return call.bytes > message_max_ ? TooLarge(call.tasks, call.bytes, message_max_) : absl::OkStatus();
}

void EnqueueStream::Take(std::vector<v1::TaskSpec> tasks, Call call, bool blocking) {
  lone_call_ = blocking && !HasFrames();
  // A blocked caller may hold locks, so it must not run the callbacks of other calls.
  if (!lone_call_) rpc_.Resume();
  if (reader_.load() == std::this_thread::get_id()) {
    reader_enqueued_ = true;
    reader_enqueued_at_ = ElapsedNow();
  }
  budget_.OnCall();
  const uint64_t number = next_number_;
  const bool was_held = filling_ != nullptr ? WaitsForKey(*filling_) : !lanes_.empty();
  Place(std::move(tasks), std::move(call));
  MaybeConnect();
  // Joining a frame that is held back makes none ready, and the search is linear in the backlog.
  if (!was_held || number != next_number_ || (filling_ != nullptr && !WaitsForKey(*filling_))) WriteNext();
}

absl::StatusOr<EnqueueStream*> EnqueueStream::StreamFor(const std::vector<v1::TaskSpec>& tasks) {
  if (stopping_) return Gone();
  if (!placement_.divided()) return this;
  const uint8_t partition = placement_.Of(tasks.front().queue());
  for (size_t i = 1; i < tasks.size(); ++i) {
    if (placement_.Of(tasks[i].queue()) == partition) continue;
    return InvalidField(fmt::format("tasks[{}].queue", i), placement_.WhyApart(tasks[i].queue(), partition));
  }
  if (partition == 0) return this;
  std::unique_ptr<EnqueueStream>& other = others_[partition];
  if (other == nullptr) other.reset(new EnqueueStream(options_, route_->Another(), bounds_, this, partition));
  return other.get();
}

bool EnqueueStream::LearnPlacement(const absl::Status& status) {
  absl::StatusOr<Placement> placement = Placement::Parse(*PlacementOf(status));
  last_error_ = placement.ok() ? status : placement.status();
  if (!placement.ok() || *placement == first_.placement_) return false;
  first_.placement_ = *std::move(placement);
  return true;
}

// A frame with a task of another partition was never stored, so it may keep its number with fewer calls.
void EnqueueStream::HandOn(Answers* answers) {
  if (filling_ != nullptr) Seal();
  for (auto& [number, frame] : waiting_) {
    auto& kept = *frame->request.mutable_tasks();
    google::protobuf::RepeatedPtrField<v1::TaskSpec> all;
    all.Swap(&kept);
    auto next = std::make_move_iterator(all.begin());
    for (Call& call : std::exchange(frame->calls, {})) {
      std::vector<v1::TaskSpec> tasks(next, next + call.tasks);
      next += call.tasks;
      const absl::StatusOr<EnqueueStream*> stream = first_.StreamFor(tasks);
      if (stream.ok() && *stream == this) {
        for (v1::TaskSpec& task : tasks) kept.Add(std::move(task));
        frame->calls.push_back(std::move(call));
        continue;
      }
      frame->bytes -= call.bytes;
      bytes_ -= call.bytes;
      if (call.done && stream.ok()) {
        (*stream)->Take(std::move(tasks), std::move(call));
      } else if (call.done) {
        answers->emplace_back(std::move(call.done), stream.status());
      }
    }
  }
  std::erase_if(waiting_, [](const auto& numbered) { return numbered.second->calls.empty(); });
}

bool EnqueueStream::Fits(const Frame& frame, const Call& call) const {
  const size_t bytes_max = std::min(kFrameBytes, message_max_ - std::min(message_max_, kFrameOverhead));
  return frame.bytes + call.bytes <= bytes_max && frame.request.tasks_size() + call.tasks <= kFrameTasks;
}

void EnqueueStream::Append(std::vector<v1::TaskSpec> tasks, Call call) {
  if (filling_ != nullptr && !Fits(*filling_, call)) Seal();
  if (filling_ == nullptr) filling_ = std::make_shared<Frame>();
  AddTo(*filling_, next_number_, std::move(tasks), std::move(call));
}

void EnqueueStream::AddTo(Frame& frame, uint64_t number, std::vector<v1::TaskSpec> tasks, Call call) {
  for (v1::TaskSpec& task : tasks) {
    NoteKey(task, number, frame);
    *frame.request.add_tasks() = std::move(task);
  }
  frame.bytes += call.bytes;
  bytes_ += call.bytes;
  frame.calls.push_back(std::move(call));
}

std::vector<std::pair<std::vector<v1::TaskSpec>, EnqueueStream::Call>> EnqueueStream::Unpack(Frame& frame) {
  std::vector<std::pair<std::vector<v1::TaskSpec>, Call>> calls;
  auto next = std::make_move_iterator(frame.request.mutable_tasks()->begin());
  for (Call& call : std::exchange(frame.calls, {})) {
    std::vector<v1::TaskSpec> tasks(next, next + call.tasks);
    next += call.tasks;
    if (call.done) calls.emplace_back(std::move(tasks), std::move(call));
  }
  frame.request.clear_tasks();
  bytes_ -= std::exchange(frame.bytes, 0);
  return calls;
}

void EnqueueStream::NoteKey(const v1::TaskSpec& task, uint64_t number, Frame& frame) {
  // The order of a unique key decides which payload is kept.
  for (const std::string* key : {&task.key(), &task.unique_key().key()}) {
    if (key->empty()) continue;
    uint64_t& last = last_with_key_[absl::HashOf(task.queue(), *key)];
    if (last != 0 && last < number) frame.after.insert(last);
    last = std::max(last, number);
  }
}

bool EnqueueStream::WaitsForKey(const Frame& frame) const {
  for (const uint64_t number : frame.after) {
    if (in_flight_.contains(number)) return true;
    // Outside a lane, waiting for a rejected frame would delay the calls of other queues.
    const auto earlier = waiting_.find(number);
    if (earlier != waiting_.end() && (earlier->second->refusals == 0 || !earlier->second->lane.empty())) return true;
  }
  return false;
}

void EnqueueStream::Place(std::vector<v1::TaskSpec> tasks, Call call) {
  if (lanes_.empty() || tasks.empty()) return Append(std::move(tasks), std::move(call));
  if (!HasOneQueue(tasks)) {
    // It travels alone, and later calls must not join earlier frames.
    for (auto& [queue, lane] : lanes_) lane.tail = 0;
    if (filling_ != nullptr) Seal();
    Append(std::move(tasks), std::move(call));
    return Seal();
  }
  const auto found = lanes_.find(tasks.front().queue());
  if (found == lanes_.end()) return Append(std::move(tasks), std::move(call));
  Lane& lane = found->second;
  if (const auto tail = waiting_.find(lane.tail);
      tail == waiting_.end() || tail->second->sent || !Fits(*tail->second, call)) {
    if (filling_ != nullptr) Seal();
    filling_ = std::make_shared<Frame>();
    filling_->lane = found->first;
    lane.tail = next_number_;
    Seal();
  }
  AddTo(*waiting_.at(lane.tail), lane.tail, std::move(tasks), std::move(call));
}

EnqueueStream::Frames EnqueueStream::TakeUnsent() {
  if (filling_ != nullptr) Seal();
  Frames unsent;
  for (auto& [number, frame] : std::exchange(waiting_, {})) (frame->sent ? waiting_ : unsent).emplace(number, frame);
  last_with_key_.clear();
  for (const Frames* frames : {&in_flight_, &waiting_}) {
    for (const auto& [number, frame] : *frames) {
      for (const v1::TaskSpec& task : frame->request.tasks()) NoteKey(task, number, *frame);
    }
  }
  return unsent;
}

void EnqueueStream::SplitInOrder(Frame& rejected, const absl::Status& why, Answers* answers) {
  if (rejected.calls.size() == 1 || last_with_key_.empty()) return RefuseOrSplit(rejected, why, answers);
  const Frames unsent = TakeUnsent();
  RefuseOrSplit(rejected, why, answers);
  for (const auto& [number, frame] : unsent) {
    frame->after.clear();
    for (const v1::TaskSpec& task : frame->request.tasks()) NoteKey(task, next_number_, *frame);
    filling_ = frame;
    Seal();
  }
}

void EnqueueStream::Regroup(Frame& rejected) {
  for (const v1::TaskSpec& task : rejected.request.tasks()) lanes_.try_emplace(task.queue());
  const Frames unsent = TakeUnsent();
  for (auto& [tasks, call] : Unpack(rejected)) {
    Place(std::move(tasks), std::move(call));
    // A lane's frame is only regrouped if it is larger than the whole quota.
    if (!rejected.lane.empty()) lanes_[rejected.lane].tail = 0;
  }
  for (const auto& [number, frame] : unsent) {
    for (auto& [tasks, call] : Unpack(*frame)) Place(std::move(tasks), std::move(call));
  }
}

void EnqueueStream::ForgetIdleKeysAndLanes() {
  std::set<std::string_view> busy;
  std::set<uint64_t> live = {next_number_};
  for (const Frames* frames : {&in_flight_, &waiting_}) {
    for (const auto& [number, frame] : *frames) {
      busy.insert(frame->lane);
      if (!frame->lane.empty() && frame->sent) {
        for (const v1::TaskSpec& task : frame->request.tasks()) busy.insert(task.queue());
      }
      live.insert(number);
    }
  }
  std::erase_if(lanes_, [&](const auto& lane) { return !busy.contains(lane.first); });
  std::erase_if(last_with_key_, [&](const auto& key) { return !live.contains(key.second); });
}

void EnqueueStream::Seal() {
  const uint64_t number = next_number_++;
  filling_->request.set_producer_id(producer_id_);
  filling_->request.set_frame_number(number);
  filling_->request.set_partition(partition_);
  waiting_.emplace(number, std::exchange(filling_, nullptr));
}

EnqueueStream::Frames::iterator EnqueueStream::NextSealed(bool* wait) {
  // A suspect that is on its way is alone.
  *wait = in_flight_.size() == 1 && in_flight_.begin()->second->suspect;
  if (*wait) return waiting_.end();
  const absl::Duration now = ElapsedNow();
  std::set<std::string_view> busy_lanes;
  if (!lanes_.empty()) {
    for (const auto& [number, frame] : in_flight_) busy_lanes.insert(frame->lane);
  }
  for (auto next = waiting_.begin(); next != waiting_.end(); ++next) {
    const Frame& frame = *next->second;
    if ((!frame.lane.empty() && !busy_lanes.insert(frame.lane).second) || WaitsForKey(frame)) continue;
    if (frame.not_before > now || !MayBeSentAgain(frame, now)) continue;
    if (frame.refusals > 0 && !budget_.Take(now)) continue;
    *wait = frame.suspect && !in_flight_.empty();
    return *wait ? waiting_.end() : next;
  }
  return waiting_.end();
}

// A message costs far more than a task in it, and a write is over long before the next caller has come. So with some
// frames under way a small one waits for an answer: which takes no longer than the commit that it could have joined.
bool EnqueueStream::MayGrow() const {
  return in_flight_.size() >= kFramesUnderWay && filling_->request.tasks_size() < kSmallFrameTasks &&
         filling_->bytes < kSmallFrameBytes;
}

void EnqueueStream::WriteNext() {
  if (!rpc_.writable() || writing_ != nullptr) return;
  if (closing_ != Closing::kNo) {
    if (in_flight_.empty() && std::exchange(closing_, Closing::kDone) == Closing::kWanted) rpc_.WritesDone();
    return;
  }
  bool wait = false;
  auto next = NextSealed(&wait);
  if (next == waiting_.end() && !wait && filling_ != nullptr && !MayGrow() && !WaitsForKey(*filling_)) {
    Seal();
    next = std::prev(waiting_.end());
  }
  if (next == waiting_.end()) return;
  writing_ = next->second;
  writing_->sent = true;
  if (!writing_->lane.empty() && writing_->first_sent == absl::InfiniteDuration()) {
    // Calls that have failed with the quota's error must not be stored.
    for (auto& [tasks, call] : Unpack(*writing_)) AddTo(*writing_, next->first, std::move(tasks), std::move(call));
  }
  writing_->first_sent = std::min(writing_->first_sent, ElapsedNow());
  in_flight_.insert(waiting_.extract(next));
  rpc_.Write(writing_->request);
}

void EnqueueStream::OnWriteDone(bool ok) {
  writing_->written = ok;
  writing_.reset();
  if (ok) WriteNext();  // if not, OnDone follows
}

void EnqueueStream::OnInitialMetadata() { route_->OnResponse(attempt_, *context_); }

void EnqueueStream::OnRead() {
  Answers answers;
  attempt_->OnReceived();
  if (!std::exchange(connected_, true)) connected_at_ = ElapsedNow();
  failures_ = 0;
  if (const auto frame = in_flight_.extract(response_.frame_number())) {
    Answered(frame.mapped(), response_, &answers);
    WriteNext();
  }
  if (lone_call_ && !HasFrames() && !stopping_) {
    rpc_.Pause();
  } else {
    rpc_.Resume();
  }
  mu_.Unlock();
  reader_ = std::this_thread::get_id();
  Deliver(answers);
  reader_ = std::thread::id();
  reader_enqueued_ = false;
  mu_.Lock();
}

void EnqueueStream::Answered(const std::shared_ptr<Frame>& frame, const v1::EnqueueStreamResponse& response,
                             Answers* answers) {
  const auto code = static_cast<absl::StatusCode>(response.error_code());
  if (code == absl::StatusCode::kOk) {
    if (frame->refusals > 0) budget_.OnTaken();
    bytes_ -= frame->bytes;
    int next = 0;
    for (Call& call : frame->calls) {
      std::vector<EnqueueResult> results;
      results.reserve(static_cast<size_t>(call.tasks));
      for (int i = 0; i < call.tasks && next < response.results_size(); ++i, ++next) {
        results.push_back(ToEnqueueResult(response.results(next)));
      }
      if (call.done) answers->emplace_back(std::move(call.done), std::move(results));
    }
    return;
  }
  absl::Status status(code, response.error_message());
  SetDetails(response.error_details(), &status);
  if (code == absl::StatusCode::kPermissionDenied && MayHaveNewToken()) {
    closing_ = std::max(closing_, Closing::kWanted);
    frame->written = false;
    waiting_.emplace(frame->request.frame_number(), frame);
    return;
  }
  // Under new numbers its calls might be stored twice.
  if (code == absl::StatusCode::kPermissionDenied && frame->perhaps_stored)
    return FailCalls(*frame, InDoubt(status), answers);
  const bool repeat = code == absl::StatusCode::kUnavailable ||
                      (code == absl::StatusCode::kResourceExhausted && response.has_retry_delay());
  if (LimitOf(status).starts_with("quota.")) {
    const bool shared = frame->calls.size() > 1;
    // A frame keeps its number if an earlier copy may still arrive.
    if (shared && (!repeat || (frame->lane.empty() && !frame->perhaps_stored))) return Regroup(*frame);
    if (repeat && frame->lane.empty()) {
      const size_t lanes = lanes_.size();
      frame->lane = frame->request.tasks(0).queue();
      for (const v1::TaskSpec& task : frame->request.tasks()) lanes_.try_emplace(task.queue());
      waiting_.emplace(frame->request.frame_number(), frame);
      Frame none;
      if (lanes_.size() > lanes) Regroup(none);
    }
    if (repeat) lanes_[frame->lane].refusal = status;
  }
  if (!repeat) return SplitInOrder(*frame, status, answers);
  // Unavailable also says that the broker lost sight of it.
  if (code == absl::StatusCode::kUnavailable || frame->suspect) frame->perhaps_stored = true;
  // Otherwise the broker has nothing to remember of it.
  if (!frame->perhaps_stored) frame->first_sent = absl::InfiniteDuration();
  frame->suspect = false;
  frame->written = false;
  frame->refusal = status;
  // The same frame again, after a while: its number makes that harmless.
  frame->not_before = ElapsedNow() + FromProto(response.retry_delay()) + Backoff(options_, ++frame->refusals);
  last_error_ = status;
  waiting_.emplace(frame->request.frame_number(), frame);
  FailOverdue(ElapsedNow(), answers);
}

void EnqueueStream::RefuseOrSplit(Frame& frame, const absl::Status& why, Answers* answers) {
  if (frame.calls.size() == 1) return FailCalls(frame, why, answers);
  // Nothing of it was stored, and only some calls are to blame.
  if (filling_ != nullptr) Seal();
  for (auto& [tasks, call] : Unpack(frame)) {
    if (call.bytes > message_max_) {
      answers->emplace_back(std::move(call.done), TooLarge(call.tasks, call.bytes, message_max_));
      continue;
    }
    Append(std::move(tasks), std::move(call));
    Seal();
  }
}

void EnqueueStream::FailCalls(Frame& frame, const absl::Status& status, Answers* answers) {
  bytes_ -= frame.bytes;
  for (Call& call : frame.calls) {
    if (call.done) answers->emplace_back(std::exchange(call.done, nullptr), status);
  }
}

bool EnqueueStream::MayHaveNewToken() const {
  // Only a new stream invokes a token function again.
  if (options_.token.function() != nullptr) return ElapsedNow() - connected_at_ >= absl::Seconds(1);
  return route_->Token() != token_;
}

void EnqueueStream::Connect() {
  connected_ = false;
  closing_ = Closing::kNo;
  token_ = route_->Token();
  attempt_ = route_->Current();
  ForkGuard::KeepForever();
  context_ = std::make_unique<MonitoredContext>(attempt_->monitor());
  route_->PrepareStream(context_.get());
  absl::Status started = rpc_.Start(*attempt_.way, "/penstock.v1.TaskService/EnqueueStream", *context_);
  if (started.ok()) return;
  last_error_ = std::move(started);
  context_.reset();  // the keeper retries
}

void EnqueueStream::MaybeConnect() {
  if (context_ != nullptr || stopping_ || (waiting_.empty() && filling_ == nullptr)) return;
  if (ElapsedNow() >= reconnect_at_) Connect();
}

void EnqueueStream::OnDone(const grpc::Status& result) {
  const absl::Status status = CallStatus(result);
  route_->Tick();  // a connection that was lost during a freeze is not a broker failure
  Answers answers;
  if (absl::IsResourceExhausted(status) && !in_flight_.empty()) {
    OnRefused(status, &answers);
  } else if (absl::IsUnauthenticated(status) || absl::IsPermissionDenied(status) || IsBrokerOlder(status)) {
    OnDenied(status, &answers);
  } else if (PlacementOf(status).has_value()) {
    // What is not answered was not taken.
    for (const auto& [number, frame] : in_flight_) frame->written = false;
    const bool is_news = LearnPlacement(status);
    waiting_.merge(in_flight_);
    HandOn(&answers);
    // Brokers that differ about the partitions are not asked in a loop.
    if (!is_news) reconnect_at_ = ElapsedNow() + Backoff(options_, ++failures_);
  } else if (attempt_->retired() || IsEndedByTokenExpiry(status)) {
    // The broker has not failed, so even a client that fails fast resends on a new stream.
    attempt_->RequireProtocolCheck();
    OnRetired();
  } else if (closing_ != Closing::kDone) {
    OnCut(status.ok() ? absl::UnavailableError("the stream was closed") : status, &answers);
  }
  connected_ = false;
  FailOverdue(ElapsedNow(), &answers);
  mu_.Unlock();
  Deliver(answers);
  mu_.Lock();
  context_.reset();
  MaybeConnect();
  WriteNext();
  changed_.SignalAll();
}

void EnqueueStream::OnRefused(const absl::Status& status, Answers* answers) {
  const std::optional<size_t> max = MessageMaxIn(status);
  if (max) message_max_ = *max;
  if (filling_ != nullptr) Seal();  // It may be too large, too.
  const int ended_alone = in_flight_.size() == 1 ? ++in_flight_.begin()->second->ended_alone : 0;
  std::vector<std::shared_ptr<Frame>> refused;
  const auto refuse_if_too_large = [&](const auto& numbered) {
    if (!max || numbered.second->request.ByteSizeLong() <= *max) return false;
    refused.push_back(numbered.second);
    return true;
  };
  std::erase_if(in_flight_, refuse_if_too_large);
  std::erase_if(waiting_, refuse_if_too_large);
  // Of those that are too large none was stored. Of one that ended its streams for no reason that we know, who knows.
  const bool in_doubt = refused.empty() && ended_alone >= kEndsAlone;
  if (in_doubt) refused.push_back(in_flight_.extract(in_flight_.begin()).mapped());
  for (const auto& [number, frame] : in_flight_) {
    frame->written = false;
    // If it is known who is to blame, the others may have been stored before the stream ended.
    (refused.empty() ? frame->suspect : frame->perhaps_stored) = true;
  }
  waiting_.merge(in_flight_);
  for (const auto& frame : refused) {
    if (in_doubt) {
      FailCalls(*frame,
                absl::ResourceExhaustedError(
                    fmt::format("the broker closed the stream because of this request: {}; the outcome "
                                "is unknown",
                                std::string(status.message()))),
                answers);
    } else if (frame->perhaps_stored && frame->calls.size() > 1) {
      // An earlier broker may have had a higher limit; under new numbers it would be stored again.
      FailCalls(*frame,
                absl::DeadlineExceededError("the connection was lost, and the request is too large to be sent "
                                            "again (limits.message); the outcome is unknown"),
                answers);
    } else {
      RefuseOrSplit(*frame, TooLarge(frame->request.tasks_size(), frame->request.ByteSizeLong(), *max), answers);
    }
  }
  // The broker is there. Only a frame that ends streams for no reason that we know is given time.
  const bool pause = refused.empty() && ended_alone > 0;
  if (pause) last_error_ = status;
  reconnect_at_ = pause ? ElapsedNow() + Backoff(options_, ended_alone) : -absl::InfiniteDuration();
}

void EnqueueStream::OnDenied(const absl::Status& status, Answers* answers) {
  if (filling_ != nullptr) Seal();
  waiting_.merge(in_flight_);
  for (const auto& [number, frame] : std::exchange(waiting_, {})) {
    FailCalls(*frame, frame->perhaps_stored ? InDoubt(status) : status, answers);
  }
}

void EnqueueStream::OnRetired() {
  for (const auto& [number, frame] : in_flight_) {
    frame->written = false;
    frame->perhaps_stored = true;
  }
  waiting_.merge(in_flight_);
  message_max_ = std::numeric_limits<size_t>::max();
}

void EnqueueStream::OnCut(const absl::Status& status, Answers* answers) {
  absl::Status why = status;
  bool explained = true;
  if (!connected_ && !stopping_) {
    const std::optional<absl::Status> cause = attempt_->maker().Explain(status, absl::ZeroDuration());
    explained = cause.has_value();
    if (cause) why = *cause;
  }
  const Route::Next next = route_->OnFailure(attempt_, status);
  const bool nothing_done = !connected_ && LeaderOf(status).has_value();
  last_error_ = why;
  // The next broker may have other limits.
  message_max_ = std::numeric_limits<size_t>::max();
  for (const auto& [number, frame] : in_flight_) {
    if ((std::exchange(frame->written, false) && !nothing_done) || connected_) frame->perhaps_stored = true;
    // Not even a connection came about: nothing reached the broker.
    if (!frame->perhaps_stored && !frame->suspect) frame->first_sent = absl::InfiniteDuration();
  }
  waiting_.merge(in_flight_);
  // What is not known yet the next attempt tells, which comes soon.
  failures_ = next.untried ? 0 : explained ? failures_ + 1 : 1;
  reconnect_at_ = ElapsedNow() + std::min(Backoff(options_, failures_), next.pause_max);
  if (!stopping_ && explained && !next.untried && options_.when_unavailable == WhenUnavailable::kFailFast) {
    FailAll(absl::UnavailableError(fmt::format("the connection to the broker at {} failed: {}; the outcome is unknown",
                                               options_.broker, std::string(why.message()))),
            answers);
  }
}

void EnqueueStream::FailAll(const absl::Status& status, Answers* answers) {
  if (filling_ != nullptr) Seal();
  waiting_.merge(in_flight_);
  for (const auto& [number, frame] : waiting_) FailCalls(*frame, status, answers);
  waiting_.clear();
}

void EnqueueStream::FailOverdue(absl::Duration now, Answers* answers) {
  const std::string why = last_error_.ok() ? "timed out waiting for the broker" : std::string(last_error_.message());
  const bool fail_fast = options_.when_unavailable == WhenUnavailable::kFailFast;
  for (const auto& [number, frame] : waiting_) {
    if (const auto lane = lanes_.find(frame->lane); lane != lanes_.end() && !frame->sent && !fail_fast)
      frame->refusal = lane->second.refusal;
  }
  const auto fail = [&](Frame& frame, bool sent) {
    bool wanted = false;
    const bool too_old = !sent && !MayBeSentAgain(frame, now);
    const bool perhaps_stored = frame.perhaps_stored || frame.suspect;
    for (Call& call : frame.calls) {
      if (!call.done) continue;
      const bool refused = !sent && !frame.refusal.ok();
      const bool in_vain = refused && (fail_fast || call.deadline <= frame.not_before);
      if (call.deadline > now && !in_vain && !too_old) {
        wanted = true;
        continue;
      }
      answers->emplace_back(std::exchange(call.done, nullptr),
                            refused && (fail_fast || !perhaps_stored)
                                ? frame.refusal
                                : absl::DeadlineExceededError(fmt::format(
                                      "{}; the outcome is unknown{}", why,
                                      too_old ? ", and it is too late to retry without risking a duplicate" : "")));
    }
    return wanted;
  };
  if (filling_ != nullptr) fail(*filling_, false);
  for (const auto& [number, frame] : in_flight_) {
    if (!fail(*frame, true)) attempt_->OnTimeout(frame->first_sent);
  }
  // A frame that nobody waits for any more is not sent again.
  size_t dropped_bytes = 0;
  std::erase_if(waiting_, [&](const auto& numbered) {
    if (fail(*numbered.second, false)) return false;
    dropped_bytes += numbered.second->bytes;
    return true;
  });
  bytes_ -= dropped_bytes;
}

void EnqueueStream::LogIfBlocked() {
  if (!reader_enqueued_) return;
  {
    MutexLock lock(mu_);
    if (ElapsedNow() < reader_enqueued_at_ + kBlockedCallback || !reader_enqueued_.exchange(false)) return;
  }
  LogFor("enqueue").error(
      "a callback is blocking the client's enqueues; do not wait for a future in a callback, use EnqueueAsync instead");
}

void EnqueueStream::Keep() {
  while (true) {
    LogIfBlocked();
    Answers answers;
    KeepGrpcAwake();
    {
      MutexLock lock(mu_);
      const absl::Duration pause_left = reconnect_at_ - ElapsedNow();
      if (!stopping_) changed_.WaitFor(mu_, pause_left > absl::ZeroDuration() ? std::min(pause_left, kKeep) : kKeep);
      rpc_.CatchUp();
      if (stopping_) return;
      route_->Tick();
      ForgetIdleKeysAndLanes();
      FailOverdue(ElapsedNow(), &answers);
      if (!answers.empty()) rpc_.Resume();  // releases a polling caller
      if (rpc_.writable() && attempt_->retired()) context_->TryCancel();
      MaybeConnect();
      WriteNext();
    }
    Deliver(answers);
  }
}

}  // namespace penstock
