#ifndef PENSTOCK_TESTS_RELIABILITY_HOSTILE_ATTACKS_H_
#define PENSTOCK_TESTS_RELIABILITY_HOSTILE_ATTACKS_H_

#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "grpcpp/channel.h"

namespace penstock::hostile {

// Where an attack is aimed at, and when it ends.
struct Target {
  int port = 0;       // of the API
  int http_port = 0;  // of metrics and health
  const std::atomic<bool>& stop;
  // Kills the broker and starts it again, with the same data and on the same port of the API; calls `down` between.
  std::function<void(const std::function<void()>& down)> restart;
};

struct Attack {
  std::string name;
  std::string what;
  // Goes on until it is told to stop. Returns what it did, in a few words; or what the broker should not have done.
  std::function<absl::StatusOr<std::string>(const Target& target)> run;
  std::vector<std::string> broker_options = {};
};

// By what they are made of: connections and frames that no library would send, calls, workers' sessions. One thread
// each that may have others.
std::vector<Attack> ConnectionAttacks();
std::vector<Attack> CallAttacks();
std::vector<Attack> WorkerAttacks();

// A connection of its own.
std::shared_ptr<grpc::Channel> Dial(const Target& target);

}  // namespace penstock::hostile

#endif  // PENSTOCK_TESTS_RELIABILITY_HOSTILE_ATTACKS_H_
