#include "tests/simulation/mixed/output.h"

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "broker/api/tasks/update_task.h"
#include "broker/core/output/read.h"
#include "broker/storage/compaction_record.h"
#include "fmt/format.h"
#include "fmt/ranges.h"
#include "tests/simulation/mixed/session_fixture.h"

namespace penstock::broker::mixed {
namespace {

class OutputTest : public SessionFixture {
 protected:
  using Write = output::Write;
  using Failure = output::Failure;

  OutputTest() : SessionFixture(WithStreamLimit()) {}

  static CoreOptions WithStreamLimit() {
    CoreOptions options;
    options.max_output_bytes_per_task = 100'000;
    return options;
  }
  static Write Item(const std::string& value, output::Point point = {}) { return {.data = value, .point = point}; }
  static Write InStep(const std::string& step, const std::string& value) { return {.data = value, .step = step}; }
  static Write Keep() { return {Write::Kind::kKeep}; }
  static Write Checkpoint(const std::string& data) { return {Write::Kind::kCheckpoint, data}; }

  output::EmitCommand MakeEmit(std::vector<Write> writes, std::optional<uint64_t> offset = {}) {
    return {{}, "q", {{task_, tokens_.at(task_), offset, std::move(writes)}}};
  }
  output::BatchResult Submit(const output::EmitCommand& emit) {
    return std::get<output::EmitReply>(Do(emit).value).results.at(0);
  }
  void Emit(std::vector<Write> writes, std::optional<uint64_t> offset = {}) {
    EXPECT_EQ(Submit(MakeEmit(std::move(writes), offset)).message, "");
  }
  void EmitChunks(size_t count) {
    output::EmitCommand emit = MakeEmit({Item("x")});
    emit.batches.resize(count, output::Batch(emit.batches.front()));
    Do(emit);
  }
  void Step(const std::string& text) {
    const auto request = std::make_shared<v1::ApplyStepRequest>(FromText<v1::ApplyStepRequest>("origin {} " + text));
    Do(ApplyStepCommand{{}, task_, tokens_.at(task_), request});
  }
  void End(OutcomeKind kind) {
    Send(Outcome(task_, kind));
    Advance(kSecond);
  }
  void SendCheckpoint() {
    SessionInput input;
    input.progress_reports.push_back({task_, tokens_.at(task_), 0, "", "saved"});
    Send(input);
  }
  void Follow() { Do(output::FollowCommand{reader_, task_}); }

  // A marker is shown as <attempt,keep_through,steps>.
  static std::string Show(const output::Entries& entries) {
    std::string text;
    for (const output::Entry& entry : entries) {
      text += entry.json;
      if (!entry.restart) continue;
      const output::Restart& restart = *entry.restart;
      text += fmt::format("<{},{},{}>", restart.attempt, restart.keep_through, fmt::join(restart.steps, "+"));
    }
    return text;
  }
  std::string Stream() { return Show(Get(task_).output); }
  absl::StatusOr<output::Entries> Read(uint64_t after, uint64_t through) {
    return output::ReadEntries(driver_.store(), keys_, task_, after, through, 1 << 20);
  }
  size_t CountParts() {
    size_t count = 0;
    const auto visit = [&](auto, auto) { return ++count > 0; };
    EXPECT_TRUE(driver_.store().Scan(Family::kIndex, keys_.First('O'), keys_.Past('O'), visit).ok());
    return count;
  }
  void Lose(Family family, const std::string& key) {
    CommitBatch batch;
    batch.Delete(family, key);
    ASSERT_TRUE(driver_.store().Commit(batch, true).ok());
  }

  const Keys keys_{0};
  const Ticket reader_ = driver_.NewTicket();
  TaskId task_ = Enqueue();
};

TEST_F(OutputTest, OffsetsSurviveARestart) {
  Emit({Item("a")}, 0);
  Emit({Item("b")}, 1);
  Restart({task_});
  Emit({Item("b"), Item("c")}, 1);
  EXPECT_EQ(Submit(MakeEmit({Item("gap")}, 4)).failure, Failure::kInvalid);
  EXPECT_EQ(Stream(), "abc");
  EXPECT_EQ(Show(Read(1, 2).value()), "b");
}

TEST_F(OutputTest, OnlyTheLeaseHolderEmits) {
  Enqueue("queue: 'other'");
  const output::EmitCommand late = MakeEmit({Item("a")});
  output::EmitCommand foreign = late;
  foreign.queue = "other";
  EXPECT_EQ(Submit(foreign).failure, Failure::kStaleLease);
  Do(late);
  End(OutcomeKind::kFailed);
  EXPECT_EQ(Submit(late).failure, Failure::kStaleLease);
  EXPECT_EQ(Stream(), "a<2,0,>");
}

TEST_F(OutputTest, RepeatedSnoozesAddOneMarker) {
  Emit({Item("a")});
  for (int i = 0; i < 3; ++i) End(OutcomeKind::kSnoozed);
  EXPECT_EQ(Stream(), "a<1,0,>");
}

TEST_F(OutputTest, AWakeAddsNothing) {
  Emit({Item("a", {0, 1}), Keep()});
  Step("name: 'nap' sleep { seconds: 1 }");
  SessionInput suspend = Outcome(task_, OutcomeKind::kSnoozed);
  suspend.outcomes[0].steps = std::make_shared<std::vector<std::string>>(1, "nap");
  Send(suspend);
  Advance(kSecond);
  Emit({Item("a", {0, 1}), Item("b", {1, 1})});
  EXPECT_EQ(Stream(), "ab");
}

TEST_F(OutputTest, OnlyStepsThatRunAgainAreObsolete) {
  Emit({Item("t", {0, 1}), Keep(), InStep("A", "a"), InStep("B", "b"), InStep("C", "c")});
  Step("name: 'A' run { result {} }");
  Emit({{Write::Kind::kRestartStep, "", "B"}, InStep("B", "b")});
  Step("name: 'C' run { error { type: 'e' } }");
  Emit({Item("!", {2, 1}), Keep()});
  End(OutcomeKind::kReleased);
  EXPECT_EQ(Stream(), "tabc<1,1,B>b!<1,1,B+C>");
}

TEST_F(OutputTest, ARetryFromAStepDiscardsWhatFollowedItsOutcome) {
  Step("name: 'A' start {}");
  Emit({Item("t", {0, 1}), Keep(), InStep("A", "a"), InStep("B", "b")});
  Step("name: 'B' run { result {} }");
  Step("name: 'A' run { result {} }");
  Emit({Item("old sum", {2, 1}), Keep()});
  End(OutcomeKind::kRejected);
  Do(RetryWorkflowCommand{{}, task_, "B"});
  EXPECT_EQ(Stream(), "tabold sum<2,1,B>");
}

TEST_F(OutputTest, AReusedSequenceIsNoReplay) {
  Step("name: 'A' run { error { type: 'e' } }");
  Emit({Item("failed", {1, 1}), Keep()});
  End(OutcomeKind::kFailed);
  Step("name: 'A' run { result {} }");
  Emit({Item("done", {1, 1})});
  EXPECT_EQ(Stream(), "failed<2,0,>done");
}

TEST_F(OutputTest, ACheckpointFromAFrameIsStoredIfTheStreamHasNone) {
  Emit({Item("a")});
  SessionInput input = Outcome(task_, OutcomeKind::kReleased);
  input.progress_reports.push_back({task_, tokens_.at(task_), 0, "", "saved"});
  EXPECT_EQ(Send(input).session_messages.at(0).deliveries.at(0).checkpoint_data(), "saved");
}

TEST_F(OutputTest, ALateCheckpointFromAFrameIsIgnored) {
  Emit({Item("a"), Checkpoint("new"), Item("b")});
  SessionInput input = Outcome(task_, OutcomeKind::kReleased);
  input.progress_reports.push_back({task_, tokens_.at(task_), 0, "", "old"});
  EXPECT_EQ(Send(input).session_messages.at(0).deliveries.at(0).checkpoint_data(), "new");
  EXPECT_EQ(Stream(), "ab<1,1,>");
}

TEST_F(OutputTest, ALostCheckpointKeepsNothing) {
  Emit({Item("a"), Checkpoint("1")});
  driver_.set_check_every(0);
  Lose(Family::kTasks, keys_.Checkpoint(task_));
  End(OutcomeKind::kFailed);
  EXPECT_EQ(Stream(), "a<2,0,>");
}

TEST_F(OutputTest, AReplacementDoesNotGetAnInheritedStream) {
  const std::string unique = "unique_key { key: 'k' conflict: UNIQUE_CONFLICT_REPLACE }";
  Do(QueueCommand{{}, QueueVerb::kCreate, "other", {}});
  task_ = Enqueue(unique);
  Emit({Item("secret"), Checkpoint("1")});
  Send(Outcome(task_, OutcomeKind::kFailed));
  Do(MoveTaskCommand{{}, task_, "q", "other"});
  task_ = Enqueue("queue: 'other' " + unique);
  EXPECT_NE(Get(task_).record.predecessor_id(), 0u);
  EXPECT_EQ(Stream(), "");
}

TEST_F(OutputTest, RefusesACheckpointInsideOrAfterAStep) {
  EXPECT_EQ(Submit(MakeEmit({InStep("A", "a"), Checkpoint("1")})).failure, Failure::kInvalid);
  End(OutcomeKind::kFailed);
  Step("name: 'A' run {}");
  EXPECT_EQ(Submit(MakeEmit({Checkpoint("1")})).failure, Failure::kInvalid);
  SendCheckpoint();
  EXPECT_FALSE(Get(task_).record.has_checkpoint());
}

TEST_F(OutputTest, RefusesAStepAfterOutputAndACheckpoint) {
  Emit({Item("a"), Checkpoint("1")});
  const auto request = std::make_shared<v1::ApplyStepRequest>(FromText<v1::ApplyStepRequest>("name: 'A' run {}"));
  const Effects effects = Apply(ApplyStepCommand{{}, task_, tokens_.at(task_), request});
  EXPECT_TRUE(absl::IsFailedPrecondition(effects.replies.at(0).status));
  EXPECT_FALSE(Get(task_).record.has_steps());
}

TEST_F(OutputTest, RefusesOutputAfterAStepAndACheckpoint) {
  Step("name: 'A' run {}");
  SendCheckpoint();
  EXPECT_EQ(Submit(MakeEmit({Item("a")})).failure, Failure::kInvalid);
  EXPECT_FALSE(Get(task_).record.has_output());
}

TEST_F(OutputTest, TheLimitCoversAllAttempts) {
  const std::string large(40'000, 'x');
  const output::BatchResult result = Submit(MakeEmit({Item(large), Item(large), Item(large), Item("after")}));
  EXPECT_EQ(result.failure, Failure::kTooLarge);
  EXPECT_EQ(result.next_offset, 2u);
  EXPECT_GT(GetQueue().stored_bytes, 80'000u);
  End(OutcomeKind::kFailed);
  EXPECT_EQ(Submit(MakeEmit({Item(large)})).failure, Failure::kTooLarge);
}

TEST_F(OutputTest, ARelaxedQueueSyncsOutput) {
  QueueSettingsChange change;
  change.relaxed = true;
  Do(QueueCommand{{}, QueueVerb::kUpdate, "q", change});
  Emit({Item("a")});
  EXPECT_TRUE(Apply(MakeEmit({Item("b")})).needs_sync);
}

TEST_F(OutputTest, TheStreamFollowsADeadLetterAndItsCopy) {
  Do(QueueCommand{{}, QueueVerb::kCreate, "failed", {}});
  QueueSettingsChange change;
  change.dead_letter_queue = "failed";
  Do(QueueCommand{{}, QueueVerb::kUpdate, "q", change});
  task_ = Enqueue("retry_policy { max_attempts: 1 }");
  Emit({Item("a"), Checkpoint("1")});
  Emit({Item(std::string(3'000, 'x'))});
  Follow();
  EXPECT_EQ(Send(Outcome(task_, OutcomeKind::kFailed)).watch_events.at(0).snapshot.state, State::kDead);
  EXPECT_GT(GetQueue("failed").stored_bytes, 3'000u);
  Do(MoveTaskCommand{{}, task_, "failed", ""});
  task_ = Delivered().back();
  Emit({Item("b")});
  Complete(task_);
  EXPECT_EQ(Show(ApplyMarkers(Get(task_).output)), "ab");
  EXPECT_EQ(GetQueue("failed").stored_bytes, 0u);
  Do(erasure::EraseCommand{{}, task_});
  EXPECT_EQ(CountParts(), 0u);
}

TEST_F(OutputTest, AnUpdateDisconnectsReadersAndForgetsReplayPoints) {
  Enqueue("queue: 'other'");
  Emit({Item("old", {0, 1}), Keep()});
  Send(Outcome(task_, OutcomeKind::kFailed));
  for (const char* queue : {"other", "q"}) {
    Follow();
    v1::UpdateTaskRequest request;
    request.mutable_spec()->set_queue(queue);
    const CensusTask known = Get(task_);
    UpdateTaskCommand update =
        ToCommand(request, {"queue"}, known.spec, ApiLimits(), driver_.now().wall).value().command;
    update.task = task_;
    update.revision = known.record.revision();
    EXPECT_TRUE(absl::IsUnavailable(Apply(update).watch_events.at(0).status));
  }
  Advance(kSecond);
  Emit({Item("new", {0, 1})});
  EXPECT_EQ(Stream(), "old<2,0,>new");
}

TEST_F(OutputTest, AReaderKeepsAnExpiredStreamForAWhile) {
  for (int release = 0; release < 4; ++release) {
    task_ = Enqueue("result_retention {}");
    Follow();
    EXPECT_EQ(Show(*Apply(MakeEmit({Item("a")})).watch_events.at(0).output), "a");
    EXPECT_EQ(Send(Outcome(task_, OutcomeKind::kCompleted)).watch_events.at(0).snapshot.state, State::kCompleted);
    Advance(kMinute);
    EXPECT_EQ(Show(Read(0, 1).value()), "a");
    if (release == 0) Apply(UnwatchCommand{reader_});
    if (release == 1) Advance(10 * kMinute);
    if (release == 2) Restart();
    if (release == 3) Do(compaction::StartCommand());
    EXPECT_TRUE(absl::IsNotFound(Read(0, 1).status())) << release;
    Apply(UnwatchCommand{reader_});
  }
}

TEST_F(OutputTest, DeletionIsBoundedAndSurvivesARestart) {
  EmitChunks(2'000);
  Complete(task_);
  Follow();
  EXPECT_TRUE(absl::IsNotFound(driver_.Step(erasure::EraseCommand{{}, task_}).watch_events.at(0).status));
  driver_.Step();
  EXPECT_GT(CountParts(), 900u);
  EXPECT_TRUE(absl::IsNotFound(Read(0, 2'000).status()));
  Restart();
  EXPECT_EQ(CountParts(), 0u);
  EXPECT_EQ(GetQueue().stored_bytes, 0u);
}

TEST_F(OutputTest, ACompactionWaitsForDeletedStreams) {
  for (int i = 0; i < 4; ++i) {
    task_ = Enqueue("result_retention {}");
    EmitChunks(5'000);
    Do(output::FollowCommand{driver_.NewTicket(), task_});
    Complete(task_);
  }
  driver_.set_check_every(0);
  driver_.Step(compaction::StartCommand());
  while (CountParts() > 0) {
    ASSERT_EQ(ReadCompactionRecord(driver_.store(), keys_).value().swept_id(), 0u);
    driver_.Advance(kSecond, 1);
  }
  for (int phase = 0; phase < 10; ++phase) Advance(kSecond);
  EXPECT_NE(ReadCompactionRecord(driver_.store(), keys_).value().swept_id(), 0u);
}

TEST_F(OutputTest, ARepairKeepsPositionsAndReportsTheGap) {
  for (const char* value : {"a", "b", "c"}) Emit({Item(value)});
  Lose(Family::kIndex, keys_.OutputPart(task_, 'C', 2));
  EXPECT_NE(driver_.Recount().find("entries 2 to 2 are missing"), std::string::npos);
  Repair();
  EXPECT_EQ(Show(Read(0, 4).value()), "a");
  EXPECT_TRUE(absl::IsDataLoss(Read(1, 4).status()));
  EXPECT_EQ(Show(Read(2, 4).value()), "c<1,0,>");
}

TEST_F(OutputTest, ARepairReportsTheLostItemsOfAStoredStep) {
  Emit({InStep("A", "a")});
  Step("name: 'A' run { result {} }");
  Lose(Family::kIndex, keys_.OutputPart(task_, 'C', 1));
  Repair();
  EXPECT_TRUE(absl::IsDataLoss(Read(0, 1).status()));
}

TEST_F(OutputTest, ARepairRebuildsTheHead) {
  Emit({Item("a"), InStep("A", "b")});
  Lose(Family::kTasks, keys_.OutputHead(task_));
  EXPECT_NE(driver_.Recount().find("its head is missing"), std::string::npos);
  Repair();
  EXPECT_EQ(Stream(), "ab<1,0,A>");
}

}  // namespace
}  // namespace penstock::broker::mixed
