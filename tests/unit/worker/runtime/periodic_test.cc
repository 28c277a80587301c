#include "tests/unit/worker/runtime/library_fixture.h"

namespace penstock::library_test {

class PeriodicTest : public LibraryTest {
 protected:
  std::unique_ptr<Worker> Declare(const std::vector<NewSchedule>& schedules) {
    auto worker = std::make_unique<Worker>(options_);
    worker->RegisterRaw("t", [this](TaskContext& context, std::string_view) {
      events_.Add(context.headers().at(kScheduleHeader));
      return Outcome::Done();
    });
    for (const NewSchedule& schedule : schedules) worker->Periodic(schedule);
    return worker;
  }

  NewSchedule schedule_ = {.times = {.cron = "* * * * * *"}, .task = {"q", "t"}};
};

TEST_F(PeriodicTest, IsStoredAfterAnOutageAndSuspendedOnceUndeclared) {
  broker_->Stop();
  auto worker = Declare({schedule_});
  ASSERT_TRUE(worker->Start().ok());
  ASSERT_TRUE(log_.Await("cannot store a periodic task; retrying"));
  broker_->Resume();
  ASSERT_TRUE(events_.Await("q/t"));
  worker = Declare({});
  worker->RegisterRaw("probe", Succeed);
  ASSERT_TRUE(worker->Start().ok());
  Finish({"q", "probe"});  // the worker has connected
  EXPECT_TRUE(client_->Schedules().Get("q/t").value().suspended);
}

TEST_F(PeriodicTest, ResetsWhatItOmits) {
  NewSchedule stored = {.name = "q/t", .times = {.cron = "@yearly", .time_zone = "Asia/Tokyo"}, .task = {"q", "t"}};
  stored.task.options.priority = 9;
  ASSERT_TRUE(client_->Schedules().Create(stored).ok());
  const auto worker = Declare({schedule_});
  ASSERT_TRUE(worker->Start().ok());
  ASSERT_TRUE(events_.Await("q/t"));
  const ScheduleInfo declared = client_->Schedules().Get("q/t").value();
  EXPECT_EQ(declared.times.time_zone, "UTC");
  EXPECT_EQ(declared.task.options.priority, std::nullopt);
}

TEST_F(PeriodicTest, WorkerStopsDuringAnOutage) {
  broker_->Stop();
  const auto worker = Declare({schedule_});
  ASSERT_TRUE(worker->Start().ok());
  worker->Stop();
  EXPECT_TRUE(worker->Wait().ok());
}

TEST_F(PeriodicTest, MistakesFailTheWorker) {
  EXPECT_THAT(Declare({schedule_, schedule_})->Start().ToString(), HasSubstr("declared twice"));
  for (const ScheduleTimes& times : {ScheduleTimes{}, {.cron = "daily"}, {.interval = absl::Milliseconds(5)}}) {
    EXPECT_THAT(Declare({{.times = times, .task = {"q", "t"}}})->Start().ToString(), HasSubstr("task q/t: times"));
  }
  schedule_.times.time_zone = "Nowhere/Town";
  EXPECT_THAT(Declare({schedule_})->Run().ToString(), HasSubstr("time_zone"));
}

}  // namespace penstock::library_test
