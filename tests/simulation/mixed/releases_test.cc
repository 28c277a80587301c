#include <memory>
#include <string>
#include <vector>

#include "broker/api/bulk/bulk_job.h"
#include "penstock/v1/workflow_service.pb.h"
#include "tests/simulation/mixed/session_fixture.h"

namespace penstock::broker::mixed {
namespace {

// Adds a worker of the release "v1" for the type "durable".
class ReleaseTest : public SessionFixture {
 protected:
  ReleaseTest() {
    OpenSessionCommand open;
    open.stream = release_stream_;
    open.session_id = "release";
    open.queues = {"q", "source"};
    open.types = {{"durable", 0}};
    open.concurrency = 2;
    open.durable_steps = true;
    open.release = "v1";
    Apply(open);
    SessionInput input;
    input.stream = open.stream;
    input.credit = 2;
    Apply(input);
  }

  void ApplyStep(TaskId task, const std::string& text) {
    Do(ApplyStepCommand{
        {}, task, tokens_.at(task), std::make_shared<v1::ApplyStepRequest>(FromText<v1::ApplyStepRequest>(text))});
  }

  void EndRun(TaskId task, OutcomeKind kind) {
    SessionInput input = Outcome(task, kind);
    input.stream = release_stream_;
    Apply(input);
  }

  const Ticket release_stream_ = driver_.NewTicket();
};

TEST_F(ReleaseTest, AHandledFailurePinsTheTask) {
  for (const std::string next : {"name: 'refund' origin {} start {}", "poll { seen: 1 }"}) {
    const TaskId task = Enqueue("type: 'durable'");
    ApplyStep(task, "name: 'charge' origin {} run { error { type: 'declined' } }");
    EXPECT_EQ(Get(task).record.release(), "");
    ApplyStep(task, next + " handled: 'charge'");
    EXPECT_EQ(Get(task).record.release(), "v1") << next;
  }
}

TEST_F(ReleaseTest, APinnedDeadLetterWaitsForItsRelease) {
  Do(QueueCommand{{}, QueueVerb::kCreate, "q", {}});
  QueueCommand create{{}, QueueVerb::kCreate, "source", {}};
  create.settings.dead_letter_queue = "q";
  Do(create);
  const TaskId task = Enqueue("queue: 'source' type: 'durable' retry_policy { max_attempts: 1 }");
  EndRun(task, OutcomeKind::kFailed);
  ApplyStep(task, "name: 'inspect' origin {} run {}");
  Do(SetReleaseCommand{{}, task, "v2"});
  EndRun(task, OutcomeKind::kReleased);

  const WaitReason reason = std::get<ExplainReply>(Do(ExplainTaskCommand{{}, task}).value).reasons.at(0);
  EXPECT_EQ(reason.code, WaitReason::Code::kNoWorkerWithRelease) << reason.text;
  EXPECT_EQ(GetQueue().unhandled_types, std::vector<std::string>{"durable (no worker has release v2)"});
}

TEST_F(ReleaseTest, ABulkMoveSelectsAPinnedTaskWithoutSteps) {
  EXPECT_TRUE(IsToChange(FromText<v1::BulkJobSpec>("action: BULK_ACTION_SET_RELEASE target_release: 'v2'"),
                         FromText<v1::Task>("release: 'v1'")));
}

}  // namespace
}  // namespace penstock::broker::mixed
