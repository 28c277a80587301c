// Enqueues, at no broker.

#include <penstock/client/client.h>
#include <penstock/client/fake_client.h>

#include <iostream>

#include "client/client.h"
#include "common/clock.h"
#include "retry.pb.h"

#if __has_include("common/status.h") || __has_include(<penstock/common/status.h>) || \
    __has_include("broker/server/server.h") || __has_include("tests/support/fake_broker.h") || \
    __has_include(<penstock/v1/task.pb.h>) || __has_include(<penstock/internal/v1/error_details.pb.h>)
#error "Penstock's own headers are on the include path"
#endif

int main() {
  google::rpc::RetryInfo retry;
  retry.mutable_retry_delay()->set_seconds(HourOfPost());
  penstock::FakeClient client;
  const auto id = client.Enqueue("mail", "mail.send", NameOfClient());
  std::cout << client.Enqueued().size() << " for " << NameOfClient() << " at " << retry.retry_delay().seconds() << "\n";
  return id.ok() ? 0 : 1;
}
