// A worker gets the tasks of one queue, priority and group oldest first, whatever their types and FIFO keys.

#include <string>
#include <utility>
#include <vector>

#include "gtest/gtest.h"
#include "tests/support/core_driver.h"

namespace penstock::broker {
namespace {

struct TypeAndKey {
  std::string type;
  std::string key;
};

void ExpectDeliveryInEnqueueOrder(const std::vector<TypeAndKey>& tasks) {
  CoreDriver driver;
  std::vector<TaskId> enqueued;
  for (const auto& [type, key] : tasks) {
    EnqueueCommand command;
    command.ticket = driver.NewTicket();
    NewTask& task = command.tasks.emplace_back();
    task.queue = "q";
    task.type = type;
    task.key = key;
    task.spec = "spec";
    const Effects effects = driver.Step(Command(std::move(command)));
    enqueued.push_back(std::get<EnqueueReply>(effects.replies.at(0).value).results.at(0).task);
    driver.Advance(kMilli);
  }
  OpenSessionCommand open;
  open.stream = driver.NewTicket();
  open.session_id = "secret";
  open.worker_name = "w";
  open.queues = {"q"};
  open.types = {{"a", 0}, {"b", 0}, {"c", 0}};
  open.concurrency = 100;
  driver.Step(Command(open));
  SessionInput input;
  input.stream = open.stream;
  input.credit = 100;
  std::vector<TaskId> delivered;
  for (const SessionMessage& message : driver.Step(Command(input)).session_messages) {
    for (const Delivery& delivery : message.deliveries) delivered.push_back(delivery.task);
  }
  EXPECT_EQ(delivered, enqueued);
}

TEST(TypeOrderTest, TasksOfSeveralTypesAreDeliveredOldestFirst) {
  std::vector<TypeAndKey> tasks;
  for (const char type : std::string("abaabcbbacca")) tasks.push_back({std::string(1, type), ""});
  ExpectDeliveryInEnqueueOrder(tasks);
}

TEST(TypeOrderTest, TasksWithoutAKeyDoNotOvertakeOneWithAKey) {
  ExpectDeliveryInEnqueueOrder({{"a", ""}, {"a", "k1"}, {"a", ""}, {"b", "k2"}, {"a", ""}});
}

}  // namespace
}  // namespace penstock::broker
