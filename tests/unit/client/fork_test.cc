// A client in a forked child.

#include <sys/wait.h>
#include <unistd.h>

#include "broker/test_broker.h"
#include "client/client.h"
#include "gtest/gtest.h"

namespace penstock {
namespace {

TEST(ClientForkTest, AChildFailsAtOnceAndLeavesTheParentsConnectionAlone) {
  const auto server = TestBroker::Start().value();
  ClientOptions options;
  options.broker = server->address();
  std::unique_ptr<Client> client = Client::Connect(options).value();
  const TaskId id = client->Enqueue("mail", "send", "before").value();
  std::shared_ptr<void> watch = client->Watch(id, [](const auto&) {});

  const pid_t child = fork();
  ASSERT_GE(child, 0);
  if (child == 0) {
    alarm(120);
    const bool rejected = absl::IsFailedPrecondition(client->Enqueue("mail", "send", "child").status()) &&
                          absl::IsFailedPrecondition(client->GetTask(id, false).status()) &&
                          absl::IsFailedPrecondition(client->Wait<std::string>(id, absl::Minutes(1)).status()) &&
                          absl::IsFailedPrecondition(Client::Connect(options).status());
    watch.reset();
    client.reset();
    _exit(rejected ? 0 : 1);
  }
  int status = -1;
  ASSERT_EQ(waitpid(child, &status, 0), child);
  EXPECT_EQ(status, 0);
  EXPECT_TRUE(client->Enqueue("mail", "send", "after").ok());
  EXPECT_EQ(client->Queues().Get("mail").value().enqueued_total, 2U);
}

}  // namespace
}  // namespace penstock
