#ifndef PENSTOCK_TESTS_BENCH_PROCESSES_LOAD_LOAD_H_
#define PENSTOCK_TESTS_BENCH_PROCESSES_LOAD_LOAD_H_

// The control protocol of the C++ load programs (../README.md).

#include <cstdint>
#include <cstdlib>
#include <iostream>
#include <random>
#include <string>
#include <string_view>
#include <utility>

#include "absl/functional/function_ref.h"
#include "absl/time/clock.h"
#include "common/clock.h"
#include "common/mutex.h"
#include "fmt/format.h"

namespace penstock::bench_load {

inline void Require(bool condition, std::string_view error) {
  if (condition) return;
  std::cerr << error << "\n";
  std::_Exit(1);
}

inline int64_t NowMicros() { return absl::ToInt64Microseconds(ElapsedNow()); }

inline void Produce(absl::FunctionRef<void(std::string)> enqueue) {
  constexpr size_t kPayloadBytes = 256;
  std::minstd_rand random(std::random_device{}());
  std::string padding(size_t{1} << 18, ' ');
  for (char& letter : padding) letter = static_cast<char>('0' + random() % 64);

  std::cout << "ready" << std::endl;
  for (int64_t first = 0, duration = 0, interval = 0; std::cin >> first >> duration >> interval;) {
    int64_t count = 0;
    const int64_t start = NowMicros();
    do {
      if (interval > 0) absl::SleepFor(absl::Microseconds(start + count * interval - NowMicros()));
      std::string payload = fmt::format("{} {}|", first + count++, NowMicros());
      payload.append(padding, random() % (padding.size() - kPayloadBytes), kPayloadBytes - payload.size());
      enqueue(std::move(payload));
    } while (NowMicros() < start + duration);
    std::cout << count << std::endl;
  }
}

// Records the tasks that a worker has started. Thread-safe.
class Recorder {
 public:
  void Record(std::string_view payload) {
    MutexLock lock(mu_);
    records_ += fmt::format("{} {} ", payload.substr(0, payload.find('|')), NowMicros());
    ++count_;
  }

  // Responds to commands, and ends the process at the end of the input.
  [[noreturn]] void Serve() {
    std::cout << "ready" << std::endl;
    for (std::string command; std::cin >> command;) {
      MutexLock lock(mu_);
      if (command == "count") {
        std::cout << count_ << std::endl;
      } else {
        std::cout << std::exchange(records_, {}) << std::endl;
        count_ = 0;
      }
    }
    std::_Exit(0);
  }

 private:
  Mutex mu_;
  std::string records_ ABSL_GUARDED_BY(mu_);
  int64_t count_ ABSL_GUARDED_BY(mu_) = 0;
};

}  // namespace penstock::bench_load

#endif  // PENSTOCK_TESTS_BENCH_PROCESSES_LOAD_LOAD_H_
