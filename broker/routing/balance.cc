#include "broker/routing/balance.h"

#include <algorithm>
#include <map>

namespace penstock::broker {

std::optional<Handover> ChooseHandover(const std::vector<Leadership>& partitions, const std::string& self) {
  std::map<std::string, int> led;
  for (const Leadership& partition : partitions) ++led[partition.leader];
  const auto most =
      std::max_element(led.begin(), led.end(), [](const auto& a, const auto& b) { return a.second < b.second; });
  if (led.contains("") || most->first != self) return std::nullopt;
  std::optional<Handover> handover;
  int fewest = most->second - 1;
  for (size_t partition = partitions.size(); partition-- > 0;) {
    if (partitions[partition].leader != self) continue;
    for (const std::string& follower : partitions[partition].equals) {
      if (led[follower] >= fewest) continue;
      fewest = led[follower];
      handover = {static_cast<uint8_t>(partition), follower};
    }
  }
  return handover;
}

}  // namespace penstock::broker
