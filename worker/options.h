#ifndef PENSTOCK_WORKER_OPTIONS_H_
#define PENSTOCK_WORKER_OPTIONS_H_

#include <cstdlib>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/ascii.h"
#include "absl/time/time.h"
#include "client/default_endpoint.h"
#include "client/enqueue_middleware.h"
#include "common/access_token.h"
#include "worker/hooks/hooks.h"

namespace penstock {

namespace internal {

// Without surrounding whitespace; empty if it is not set.
inline std::string TrimmedVariable(const char* name) {
  const char* const value = std::getenv(name);
  return value == nullptr ? "" : std::string(absl::StripAsciiWhitespace(value));
}

}  // namespace internal

struct WorkerOptions {
  // host:port of the broker, or of all brokers of a cluster with commas between them.
  std::string broker = DefaultEndpoint();
  // Shown to operators, 1 to 256 bytes. Default: the program's name @ the machine's.
  std::string name = {};
  // The queues that tasks are taken from: 1 to 1,000. They need not exist. Default: those of its task definitions.
  std::vector<std::string> queues = {};
  // What this worker is or has, for instance {{"gpu", "yes"}}: a task that asks for labels
  // (EnqueueOptions::worker_labels) comes here only if all of its labels are among these, with the same values. Tasks
  // that ask for none come as ever. At most 32; keys and values 1 to 64 of A-Z a-z 0-9 . _ : - /.
  std::map<std::string, std::string> labels = {};
  // Slots: tasks that run at once, each on a thread of its own, but those of a batch on one. 1 to 1,000, or
  // as many as the broker's limits.tasks_per_worker says, at most 10,000.
  int concurrency = 8;
  // Tasks taken beyond the free slots, so that a slot need not wait for the broker. 0 to 64; -1: as many as slots (at
  // most 64) or as the largest batch, and while tasks are short as many as this worker finishes in 25 ms, or in two
  // round trips to a slow broker (at most 1,000 with those that run); a task that has not started after 1 s goes back.
  // With an explicit value, prefetched tasks stay until they start.
  int prefetch = -1;
  // How long the broker waits for a silent worker before others get its tasks. 2 s to 12 h. The runtime renews by
  // itself, however long handlers run.
  absl::Duration lease = absl::Seconds(30);
  // How long running handlers may take to end when the worker drains; then they are cancelled and their tasks handed
  // back.
  absl::Duration drain_grace = absl::Seconds(25);
  // Pause before connecting again: drawn from 0 to a bound that doubles from the first to the second value.
  absl::Duration reconnect_min = absl::Milliseconds(100);
  absl::Duration reconnect_max = absl::Seconds(10);
  // PEM files, as in ClientOptions.
  std::string ca_file = {};
  std::string cert_file = {};
  std::string key_file = {};
  // Of the program, shown to operators. At most 256 bytes.
  std::string version = {};
  // As in ClientOptions.
  AccessToken token = {};
  std::string token_file = {};
  std::string server_name = {};
  std::optional<bool> tls = {};
  // How many slots are replaced whose handlers still run 1 s after their attempt has timed out. With one more stuck
  // handler the worker drains, and Run and Wait return Aborted. 0 to 10,000; -1: the concurrency.
  int max_stuck = -1;
  // Whether handlers may use durable steps. If false, tasks that have stored a step go to other workers.
  bool durable_steps = true;
  // Applied in order to follow-up tasks, and to the children of Call, Map, Select and Defer. An error for a child ends
  // the attempt as if the handler had returned it.
  std::vector<EnqueueMiddleware> enqueue_middleware = {};
  WorkerHooks hooks = {};
  // The release of this code, such as a version or a commit. A workflow whose first step this worker stores runs only
  // on workers of that release. At most 128 printable ASCII characters, without spaces. Ignored without durable_steps.
  std::string release = internal::TrimmedVariable("PENSTOCK_RELEASE");
  // Whether to take only the workflows that are pinned to `release`. Default: PENSTOCK_RETIRING, with durable_steps.
  std::optional<bool> retiring = {};

  // InvalidArgument names the first field that is wrong.
  absl::Status Validate() const;
};

namespace internal {
// The option `retiring`, or its default. InvalidArgument: the variable is invalid.
absl::StatusOr<bool> ResolveRetiring(const WorkerOptions& options);
}  // namespace internal

}  // namespace penstock

#endif  // PENSTOCK_WORKER_OPTIONS_H_
