#include "outbox.h"

#include <penstock/client/fake_client.h>

size_t Post(const std::string& letter) {
  penstock::FakeClient client;
  return client.Enqueue("mail", "mail.send", letter).ok() ? client.Enqueued().size() : 0;
}
