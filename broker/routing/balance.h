#ifndef PENSTOCK_BROKER_ROUTING_BALANCE_H_
#define PENSTOCK_BROKER_ROUTING_BALANCE_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace penstock::broker {

// A partition, as one broker sees it.
struct Leadership {
  std::string leader;  // empty: nobody leads
  // If that is this broker: the followers that could lead as well.
  std::vector<std::string> equals = {};
};

struct Handover {
  uint8_t partition = 0;
  std::string to;

  friend bool operator==(const Handover&, const Handover&) = default;
};

// What broker `self` does to spread the leaders: it gives a partition to one that leads at least two fewer. Of those
// that lead most, the first by name acts, so that two do not give to the same one.
std::optional<Handover> ChooseHandover(const std::vector<Leadership>& partitions, const std::string& self);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_ROUTING_BALANCE_H_
