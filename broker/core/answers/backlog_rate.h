#ifndef PENSTOCK_BROKER_CORE_ANSWERS_BACKLOG_RATE_H_
#define PENSTOCK_BROKER_CORE_ANSWERS_BACKLOG_RATE_H_

#include <cstdint>
#include <optional>

#include "broker/model/types.h"

namespace penstock::broker {

// How fast a queue's backlog is worked off, counted between the times at which somebody asks.
class BacklogRate {
 public:
  // How far, in proportion, a rate may be off: a standard deviation.
  static constexpr double kError = 0.25;

  struct Counts {
    Span time = 0;  // elapsed
    uint64_t available = 0;
    uint64_t running = 0;
    uint64_t ended = 0;    // attempts, so far
    uint64_t shelved = 0;  // tasks of all queues, so far (shelves.h)
  };
  // Tasks that end in a microsecond; 0: nobody can tell.
  double Update(const Counts& now);

 private:
  void Measure(const Counts& begin, const Counts& end);

  std::optional<Counts> begin_;
  double rate_ = 0;
  Span longer_ = 0;           // the next rate is counted over so much more than the least time
  Span believed_ = -1;        // the rate holds until then
  Span idle_since_ = kNever;  // the time of the last update, if no task was running
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_ANSWERS_BACKLOG_RATE_H_
