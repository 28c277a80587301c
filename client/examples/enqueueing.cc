// Unique keys and changes of waiting tasks, from a service's point of view. Needs a broker, no worker.
//
//   enqueueing_example 127.0.0.1:7420

#include <iostream>

#include "client/client.h"

namespace {

int Fail(const absl::Status& status) {
  std::cerr << status.message() << std::endl;
  return 1;
}

// A page was edited: it is indexed once it has been left alone for 30 seconds, as it is then.
absl::StatusOr<penstock::EnqueueResult> IndexSoon(penstock::Client& client, const std::string& page,
                                                  const std::string& text) {
  penstock::EnqueueOptions options;
  options.unique_key = page;
  options.unique_while_waiting = true;  // an edit while the page is being indexed has it indexed again
  options.unique_conflict = penstock::UniqueConflict::kDebounce;
  options.delay = absl::Seconds(30);
  return client.Enqueue({.queue = "search", .type = "page.index", .payload = text, .options = options});
}

}  // namespace

int main(int argc, char** argv) {
  auto client = penstock::Client::Connect(argc > 1 ? argv[1] : "127.0.0.1:7420");
  if (!client.ok()) return Fail(client.status());

  for (const char* text : {"draft", "better", "good"}) {
    const auto result = IndexSoon(**client, "page-7", text);
    if (!result.ok()) return Fail(result.status());
    std::cout << "task " << result->id.ToString() << (result->replaced ? " was updated" : " is new") << std::endl;
  }

  // The customer has corrected the address while the mail waits.
  const auto mail = (*client)->Enqueue("mail", "mail.send", "to: an@example.com", {.delay = absl::Minutes(10)});
  if (!mail.ok()) return Fail(mail.status());
  penstock::TaskChange correction;
  correction.payload = "to: ann@example.com";
  correction.priority = 9;
  const auto changed = (*client)->UpdateTask(*mail, correction);
  if (!changed.ok()) return Fail(changed.status());
  std::cout << "task " << mail->ToString() << " is at revision " << changed->revision << std::endl;
  // And has changed his mind.
  if (const absl::Status deleted = (*client)->DeleteTask(*mail); !deleted.ok()) return Fail(deleted);
  const auto gone = (*client)->GetTask(*mail);
  std::cout << "then: " << absl::StatusCodeToString(gone.status().code()) << std::endl;
  return absl::IsNotFound(gone.status()) ? 0 : 1;
}
