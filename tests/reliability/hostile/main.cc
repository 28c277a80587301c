// penstock-hostile: what careless and malicious clients do to a broker, with an honest client, worker and prober beside
// them: each of their calls must be answered, the broker must stay up and below its memory limit.
// docs/operations/security.md says what protects it.
//
//   penstock-hostile                             all attacks, 4 s each
//   penstock-hostile --seconds 60 false_reports  one of them, for longer

#include <signal.h>
#include <sys/resource.h>

#include <algorithm>
#include <atomic>
#include <cstdio>
#include <fstream>
#include <mutex>
#include <shared_mutex>
#include <string>
#include <thread>
#include <vector>

#include "CLI/CLI.hpp"
#include "absl/time/clock.h"
#include "common/clock.h"
#include "common/lock_checks.h"
#include "common/logging.h"
#include "common/text.h"
#include "fmt/format.h"
#include "google/protobuf/stubs/common.h"
#include "tests/reliability/chaos/chaos_broker.h"
#include "tests/reliability/hostile/attacks.h"
#include "tests/reliability/hostile/honest.h"
#include "tests/support/temp_folder.h"

namespace penstock::hostile {
namespace {

// An attack goes on until the honest client has got so much done, but no more than so many times its length: one that
// keeps the client waiting has shown that by then.
constexpr int kServedMin = 3;
constexpr int kLengthsMax = 6;

uint64_t ResidentBytes(pid_t pid) {
  uint64_t pages = 0;
  std::ifstream(fmt::format("/proc/{}/statm", pid)) >> pages >> pages;
  return pages * 4'096;
}

// A fresh broker, one attack on it, and what became of both.
class Trial {
 public:
  Trial(const Attack& attack, uint64_t memory_mb)
      : attack_(attack), memory_max_(memory_mb << 20), broker_(folder_.path() + "/data", Options(memory_mb)) {}

  // Prints a line of the table. False: something is not as it must be.
  bool Run(double seconds) {
    if (const absl::Status status = broker_.Start(); !status.ok()) {
      fmt::print("{}\n", ToStd(status.message()));
      return false;
    }
    HonestClient honest(broker_.address());
    const auto round_trip = [&honest] { return honest.RoundTrip(); };
    const absl::Duration quiet = absl::Seconds(std::min(seconds / 4, 1.0));
    const auto for_a_moment = [quiet](const Served& served) { return served.time >= quiet; };

    const Served before = Measure(round_trip, for_a_moment);
    std::thread attacker([this] { Strike(); });
    std::thread watcher([this, seconds] { Watch(ElapsedNow() + absl::Seconds(kLengthsMax * seconds)); });
    Served probes;
    std::thread prober(
        [&] { probes = Measure([this] { return ProbeBroker(); }, [this](const Served&) { return over_.load(); }); });
    const Served during = Measure(round_trip, [&](const Served& served) {
      if (served.time >= absl::Seconds(seconds) && served.well + served.failed >= kServedMin) stop_ = true;
      return over_.load();
    });
    for (std::thread* thread : {&attacker, &watcher, &prober}) thread->join();
    const Served after = Measure(round_trip, for_a_moment);

    const std::string wrong = !broker_.running()      ? "the broker ended"
                              : !did_.ok()            ? std::string(did_.status().message())
                              : during.failed > 0     ? "an honest call failed: " + during.failure
                              : after.failed > 0      ? "an honest call failed afterwards: " + after.failure
                              : probes.failed > 0     ? "a probe failed: " + probes.failure
                              : memory_ > memory_max_ ? "the broker took more than its memory"
                                                      : "";
    fmt::print("| {} | {}: {} | {:.0f}, {:.0f}, {:.0f} | {:.0f} ms | {:.0f} ms | {} MiB{} |\n", attack_.name,
               attack_.what, did_.value_or("-"), before.a_second(), during.a_second(), after.a_second(),
               absl::ToDoubleMilliseconds(during.longest), absl::ToDoubleMilliseconds(probes.longest), memory_ >> 20,
               wrong.empty() ? "" : ", **" + wrong + "**");
    if (!broker_.running()) fmt::print("{}\n", broker_.output());
    std::fflush(stdout);
    return wrong.empty();
  }

 private:
  std::vector<std::string> Options(uint64_t memory_mb) const {
    std::vector<std::string> options = {"--limits.memory", fmt::format("{}MiB", memory_mb), "--http.address",
                                        "127.0.0.1:0"};
    options.insert(options.end(), attack_.broker_options.begin(), attack_.broker_options.end());
    return options;
  }

  void Strike() {
    const auto restart = [this](const std::function<void()>& down) {
      const std::unique_lock lock(life_);
      broker_.End(SIGKILL);
      down();
      if (!broker_.Start().ok()) std::abort();  // nobody would ever be answered
    };
    did_ = attack_.run({broker_.port(), broker_.http_port(), stop_, restart});
    over_ = true;
  }

  // The broker's memory, and the time by which the attack is to stop.
  void Watch(absl::Duration stop_by) {
    for (; !over_; absl::SleepFor(absl::Milliseconds(20))) {
      if (ElapsedNow() >= stop_by) stop_ = true;
      const std::shared_lock lock(life_);
      memory_ = std::max(memory_, ResidentBytes(broker_.pid()));
    }
  }

  std::string ProbeBroker() {
    const std::shared_lock lock(life_);
    return Probe(broker_.http_port());
  }

  const Attack& attack_;
  const uint64_t memory_max_;
  const testing::TempFolder folder_;
  std::shared_mutex life_;  // shared by those who need the broker to stay what it is
  chaos::ChaosBroker broker_;

  std::atomic<bool> stop_ = false;  // for the attack
  std::atomic<bool> over_ = false;  // it has ended
  absl::StatusOr<std::string> did_;
  uint64_t memory_ = 0;  // the most that it took
};

bool Contains(const std::vector<std::string>& names, const std::string& name) {
  return std::find(names.begin(), names.end(), name) != names.end();
}

int Main(int argc, char** argv) {
  TurnOffLockChecks();
  CLI::App app("Attacks a broker and measures an honest client beside.");
  double seconds = 4;
  uint64_t memory_mb = 1'024;
  std::vector<std::string> names;
  std::vector<std::string> without;
  app.add_option("--seconds", seconds, "of each attack")->capture_default_str();
  app.add_option("--memory", memory_mb, "the broker's limits.memory, in MiB")->capture_default_str();
  app.add_option("attacks", names, "only these");
  app.add_option("--without", without, "not these");
  CLI11_PARSE(app, argc, argv);
  if (absl::Status status = SetUpLogging({"error", "text", ""}); !status.ok()) return 2;
#if GOOGLE_PROTOBUF_VERSION < 4022000
  google::protobuf::SetLogHandler(nullptr);  // some attacks are text that is no UTF-8
#endif
  // Each connection is a file here, too.
  rlimit files{};
  if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
    files.rlim_cur = files.rlim_max;
    setrlimit(RLIMIT_NOFILE, &files);
  }

  std::vector<Attack> attacks = ConnectionAttacks();
  for (const auto& more : {CallAttacks(), WorkerAttacks()}) attacks.insert(attacks.end(), more.begin(), more.end());
  for (const std::string& name : names) {
    if (std::any_of(attacks.begin(), attacks.end(), [&](const Attack& attack) { return attack.name == name; }))
      continue;
    fmt::print(stderr, "there is no attack {}\n", name);
    return 2;
  }
  bool all_well = true;
  fmt::print(
      "| attack | what it did | honest round trips/s before, during, after | slowest during | slowest probe | broker's "
      "memory |\n|---|---|---|---|---|---|\n");
  for (const Attack& attack : attacks) {
    if (!names.empty() && !Contains(names, attack.name)) continue;
    if (Contains(without, attack.name)) continue;
    all_well = Trial(attack, memory_mb).Run(seconds) && all_well;
  }
  return all_well ? 0 : 1;
}

}  // namespace
}  // namespace penstock::hostile

int main(int argc, char** argv) { return penstock::hostile::Main(argc, argv); }
