// Corrupts a store with workflows: --verify must notice, and --repair must leave no workflow waiting.

#include <functional>

#include "broker/core/flows/journals.h"
#include "broker/core/recovery/rebuild.h"
#include "gmock/gmock.h"
#include "tests/simulation/workflows/fixture.h"

namespace penstock::broker::flowsim {
namespace {

using ::testing::HasSubstr;
using Journal = records::JournalRecord;

class WorkflowRecoveryTest : public WorkflowFixture, private RebuildListener {
 protected:
  enum { kSplit, kEach, kJoin, kCall, kWait };

  WorkflowRecoveryTest() {
    graph_ = Enqueue(R"(workflow { name: 'g'
        steps { name: 'split' task { type: 'leaf' } }
        steps { name: 'each' for_each: 'split' task { type: 'leaf' } }
        steps { name: 'join' input: 'each' task { type: 'leaf' } }
        steps { name: 'call' task { type: 'unhandled' } }
        steps { name: 'wait' signal: 'go' timeout { seconds: 60 } } })");
    End(delivered_.at(0), OutcomeKind::kCompleted, "[1,2]");
    End(delivered_.at(1), OutcomeKind::kCompleted, std::string(600, 'x'));
    child_ = delivered_.at(2);
    handler_ = Enqueue("type: 'handler'");
    Apply(handler_, "name: 'run' run { result { data: '" + std::string(600, 'x') + "' } }");
    Apply(handler_, "name: 'wait' signal { name: 'go' }");
    End(handler_, OutcomeKind::kSnoozed, "wait");
  }

  // An empty value deletes the key.
  void Write(Family family, const std::string& key, const std::string& value) {
    CommitBatch batch;
    value.empty() ? batch.Delete(family, key) : batch.Put(family, key, value);
    EXPECT_TRUE(driver_.store().Commit(batch, true).ok());
  }
  // These return the findings, and undo the corruption.
  std::string VerifyWith(const std::string& key, const std::string& value) {
    const std::string before = driver_.store().Get(Family::kTasks, key).value_or("");
    Write(Family::kTasks, key, value);
    std::string findings = driver_.Recount();
    Write(Family::kTasks, key, before);
    return findings;
  }
  std::string VerifyJournal(TaskId task, const std::function<void(Journal&)>& corrupt) {
    const std::string key = keys_.Journal(task);
    Journal journal = GetRecord<Journal>(driver_.store(), Family::kTasks, key).value_or(Journal());
    corrupt(journal);
    return VerifyWith(key, SealRecord(key, journal));
  }
  std::string VerifyStep(TaskId task, int number, const std::string& fields) {
    return VerifyJournal(task, [&](Journal& journal) {
      EXPECT_TRUE(google::protobuf::TextFormat::MergeFromString(fields, journal.mutable_steps(number)));
    });
  }
  std::string MapPart(char kind) const { return keys_.JournalPart(graph_, kEach + 1, kind, 0); }
  std::string RunResult() const { return keys_.JournalPart(handler_, 2, flows::kValuePart, 0); }

  // Replaces the store with its repair, and restarts the core.
  void Repair() {
    MemoryStore repaired;
    ASSERT_TRUE(RebuildStore(driver_.options(), driver_.store(), driver_.now().wall, &repaired, this).ok());
    driver_.RestartFrom(repaired);
  }
  void OnSaved(const SavedTask& task) override { notes_[task.task] = task.note; }
  void OnLost(const LostTask& task) override { notes_[task.task] = task.why; }

  const Keys keys_{0};
  TaskId graph_;
  TaskId child_;  // running, of the fan-out
  TaskId handler_;
  std::map<TaskId, std::string> notes_;
};

TEST_F(WorkflowRecoveryTest, VerifyFindsStepsThatStartedEarlyOrTwice) {
  EXPECT_THAT(VerifyStep(graph_, kJoin, "start_time: 1"), HasSubstr("step join started without its dependency each"));
  EXPECT_THAT(VerifyStep(graph_, kSplit, "state: 4"), HasSubstr("step each started without its dependency split"));
  EXPECT_THAT(VerifyStep(graph_, kCall, "task_id: 7"), HasSubstr("enqueued twice"));
  EXPECT_THAT(VerifyStep(graph_, kEach, "state: 3"), HasSubstr("step each ended before its children"));
}

TEST_F(WorkflowRecoveryTest, VerifyFindsWrongCounters) {
  EXPECT_THAT(VerifyStep(graph_, kEach, "completed: 0"),
              HasSubstr("0 completed and 0 failed children, but has 1 and 0"));
  EXPECT_THAT(VerifyStep(graph_, kEach, "failed: 1"), HasSubstr("1 completed and 1 failed children, but has 1 and 0"));
  EXPECT_THAT(VerifyStep(graph_, kEach, "children: 3"), HasSubstr("its pages disagree"));
}

TEST_F(WorkflowRecoveryTest, VerifyFindsWaitsThatCannotEnd) {
  EXPECT_THAT(VerifyStep(graph_, kCall, "task_id: 7"), HasSubstr("finished or lost"));
  EXPECT_THAT(VerifyStep(graph_, kCall, "id: 99"), HasSubstr("reports to another step"));
  EXPECT_THAT(VerifyStep(graph_, kCall, "cancelling: true"), HasSubstr("would never be cancelled"));
  EXPECT_THAT(VerifyStep(graph_, kCall, "cancelling: true cancel_offset: 1"),
              HasSubstr("was cancelled, but its child"));
  EXPECT_THAT(VerifyStep(graph_, kEach, "sealed: false"), HasSubstr("would never continue"));
  EXPECT_THAT(VerifyStep(graph_, kWait, "state: 1"), HasSubstr("would never start"));
  EXPECT_THAT(VerifyStep(graph_, kWait, "wake_time: 1"), HasSubstr("due before the task's timer"));
  EXPECT_THAT(VerifyStep(handler_, 1, "state: 3"), HasSubstr("was not woken"));
  EXPECT_THAT(VerifyStep(handler_, 1, "awaited: false"), HasSubstr("waits for nothing"));
  EXPECT_THAT(VerifyJournal(handler_, [](Journal& journal) { journal.add_signals()->set_name("go"); }),
              HasSubstr("a signal that has arrived"));
  EXPECT_THAT(VerifyJournal(graph_, [](Journal& journal) { journal.mutable_ending(); }),
              HasSubstr("whether it is ending"));
}

TEST_F(WorkflowRecoveryTest, VerifyFindsMissingAndLeakedKeys) {
  EXPECT_THAT(VerifyWith(keys_.Journal(graph_), ""), HasSubstr("its journal is missing"));
  EXPECT_THAT(VerifyWith(keys_.Journal(graph_), "corrupt"), HasSubstr("its journal cannot be read"));
  EXPECT_THAT(VerifyWith(MapPart(flows::kPagePart), ""), HasSubstr("step each: a page of children is missing"));
  EXPECT_THAT(VerifyWith(MapPart(flows::kChunkPart), ""), HasSubstr("step each: a chunk of results is missing"));
  EXPECT_THAT(VerifyWith(MapPart(flows::kValuePart), ""), HasSubstr("step each: a stored value is missing"));
  EXPECT_THAT(VerifyWith(RunResult(), ""), HasSubstr("step run: a stored value is missing"));
  EXPECT_THAT(VerifyStep(handler_, 0, "value { owner: 0 }"), HasSubstr("orphaned workflow data"));
  EXPECT_THAT(VerifyJournal(child_, [](Journal&) {}), HasSubstr("its journal is orphaned"));
  EXPECT_THAT(VerifyJournal(graph_, [](Journal& journal) { journal.add_garbage()->set_owner(99); }),
              HasSubstr("its cleanup is not scheduled"));
}

TEST_F(WorkflowRecoveryTest, RepairKeepsIntactWorkflows) {
  Repair();
  for (const TaskId task : {graph_, handler_}) {
    EXPECT_EQ(StateOf(task), State::kBlocked);
    EXPECT_EQ(StepOf(task, 0).state(), v1::STEP_STATE_COMPLETED);
    EXPECT_EQ(StepOf(task, 1).state(), v1::STEP_STATE_RUNNING);
    EXPECT_EQ(notes_.at(task), "");
  }
}

TEST_F(WorkflowRecoveryTest, RepairKeepsALargeJournalAndItsDeferredTasks) {
  const TaskId task = Enqueue("type: 'handler'");
  for (int number = 0; number < 8; ++number) {
    Apply(task, fmt::format("name: 's{}' origin {{}} deferred {{ type: 'leaf' payload: '{:x<450}' }}", number, ""));
  }
  End(task, OutcomeKind::kRejected);
  const uint32_t owner = GetRecord<Journal>(driver_.store(), Family::kTasks, keys_.Journal(task))->entry_owner();
  EXPECT_THAT(VerifyWith(keys_.JournalPart(task, owner, flows::kStepPart, 3), ""), HasSubstr("is missing"));
  Repair();
  EXPECT_EQ(notes_.at(task), "");
  EXPECT_EQ(StepOf(task, 6).state(), v1::STEP_STATE_PENDING);
  EXPECT_EQ(StepOf(task, 7).state(), v1::STEP_STATE_RUNNING);
}

TEST_F(WorkflowRecoveryTest, RepairFailsTheStepOfALostChild) {
  Write(Family::kBlocks, keys_.Block(BlockId(child_.block())), "");
  Repair();
  EXPECT_EQ(StepOf(graph_, kEach).state(), v1::STEP_STATE_FAILED);
  EXPECT_EQ(StepOf(graph_, kEach).error().type(), "data loss");
}

TEST_F(WorkflowRecoveryTest, RepairCancelsTheChildrenOfALostParent) {
  Write(Family::kBlocks, keys_.Block(BlockId(graph_.block())), "");
  Repair();
  EXPECT_THAT(notes_.at(child_), HasSubstr("it will be cancelled"));
  EXPECT_EQ(StateOf(child_), State::kCancelled);
}

TEST_F(WorkflowRecoveryTest, RepairRestartsAWorkflowWithoutItsJournal) {
  Write(Family::kTasks, keys_.Journal(graph_), "");
  Write(Family::kTasks, keys_.Journal(handler_), "");
  Repair();
  EXPECT_THAT(notes_.at(graph_), HasSubstr("restarts from the first step"));
  EXPECT_EQ(StepOf(graph_, kSplit).state(), v1::STEP_STATE_RUNNING);
  EXPECT_EQ(StateOf(child_), State::kCancelled);
  EXPECT_EQ(StateOf(handler_), State::kAvailable);
}

TEST_F(WorkflowRecoveryTest, RepairFailsOrRepeatsAStepWithoutItsResults) {
  Write(Family::kTasks, MapPart(flows::kChunkPart), "");
  Write(Family::kTasks, RunResult(), "");
  Repair();
  EXPECT_EQ(StepOf(graph_, kEach).error().type(), "data loss");
  EXPECT_EQ(StepOf(handler_, 0).state(), v1::STEP_STATE_PENDING);
}

TEST_F(WorkflowRecoveryTest, LogsOfADeadTaskAreDeletedWithItsRebuiltRecord) {
  SessionInput input;
  input.stream = stream_;
  input.log_reports.push_back({child_, tokens_.at(child_), {{0, "a line"}}});
  Do(input);
  End(child_, OutcomeKind::kRejected);
  Write(Family::kTasks, keys_.TaskRecord(child_), "");
  Repair();
  EXPECT_TRUE(Do(DeleteTaskCommand{ticket_, child_}).status.ok());
  EXPECT_EQ(driver_.Recount(), "");
}

}  // namespace
}  // namespace penstock::broker::flowsim
