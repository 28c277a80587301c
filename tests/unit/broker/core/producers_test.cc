#include <memory>
#include <string>
#include <utility>
#include <variant>

#include "broker/storage/keys.h"
#include "gtest/gtest.h"
#include "tests/support/core_driver.h"

namespace penstock::broker {
namespace {

TEST(ProducersTest, TheRecordIsDeletedAfterItsLastTask) {
  CoreDriver driver;
  driver.set_check_every(1);
  EnqueueCommand enqueue;
  enqueue.ticket = driver.NewTicket();
  enqueue.principal = std::make_shared<const std::string>("shop");
  NewTask& task = enqueue.tasks.emplace_back();
  task.queue = "q";
  task.type = "t";
  task.spec = "spec";
  task.result_retention = 100 * kHour;
  const TaskId id = std::get<EnqueueReply>(driver.Step(std::move(enqueue)).replies.at(0).value).results.at(0).task;
  const auto is_stored = [&] {
    return driver.store().Get(Family::kIndex, Keys(0).Producers(BlockId(id.block()))).ok();
  };

  driver.Crash();
  driver.Step(CancelTaskCommand{driver.NewTicket(), id, ""});
  driver.Advance(99 * kHour);
  EXPECT_TRUE(is_stored());
  driver.Advance(25 * kHour);
  EXPECT_FALSE(is_stored());
}

}  // namespace
}  // namespace penstock::broker
