#include "tests/cluster/random_faults.h"

#include <algorithm>

#include "fmt/format.h"

namespace penstock::broker {
namespace {

constexpr int kFaults = 12;
constexpr int kBrokers = ClusterWorld::kBrokers;

ClusterWorld::Weather DrawWeather(SimRandom& random) {
  const auto sometimes = [&](int64_t most) {
    return random.OneIn(3) ? 0 : static_cast<double>(random.Between(1, most));
  };
  return {sometimes(10), sometimes(20), sometimes(10), random.OneIn(3) ? 30 * kMilli : 300,
          random.OneIn(3) ? 10 * kMilli : 150 * kMilli};
}

}  // namespace

void Mend(ClusterWorld& world) {
  for (int broker = 0; broker < kBrokers; ++broker) {
    world.Start(broker);
    world.Isolate(broker, false);
  }
}

const char* Strike(ClusterWorld& world, SimRandom& random, bool* has_lost_a_disk) {
  const auto any = [&](int ends) { return static_cast<int>(random.Below(static_cast<uint64_t>(ends))); };
  const int broker = world.leader() != ClusterWorld::kNobody && random.OneIn(2) ? world.leader() : any(kBrokers);
  const Span time = random.Between(0, 5 * kSecond);
  switch (random.Below(11)) {
    case 0:
      world.Kill(broker);
      if (random.OneIn(2)) world.Start(broker);
      return "kills";
    case 1:
      world.PowerOff(broker);
      if (random.OneIn(2)) world.Start(broker);
      return "power cuts";
    case 2:
      for (int each = 0; each < kBrokers; ++each) world.PowerOff(each);
      for (int each = 0; each < kBrokers; ++each) world.Start(each);
      return "power cuts everywhere";
    case 3:
      world.Pause(broker, time);
      return "pauses";
    case 4:
      world.HangDisk(broker, time);
      return "hanging disks";
    case 5:
      world.Isolate(random.OneIn(4) ? ClusterWorld::kEtcd : broker, true);
      return "isolations";
    case 6:
      random.OneIn(3) ? world.Renew() : world.HandOver(any(kBrokers + 1) - 1);
      return "handovers and renewals";
    case 7:
      // Two copies survive one lost disk.
      if (world.record().copies == 2 && !*has_lost_a_disk) {
        *has_lost_a_disk = true;
        world.LoseDisk(broker);
        if (random.OneIn(2)) world.Start(broker);
        return "lost disks";
      }
      [[fallthrough]];
    case 8:
      world.SetCut(broker, any(kBrokers + 1), true);
      return "cuts from a broker";
    case 9:
      world.SetCut(any(kBrokers + 1), broker, true);
      return "cuts to a broker";
    default:
      world.SetCut(broker, ClusterWorld::kEtcd, true);
      return "cuts from etcd";
  }
}

std::string RunRandomFaults(uint64_t seed, std::map<std::string, uint64_t>* seen) {
  SimRandom random(seed);
  ClusterWorld::Weather weather = DrawWeather(random);
  if (seed % 3 == 0) weather.lookup_one_in = 2;
  weather.stale_reads = seed % 2 == 0;
  weather.unlimited_read_window = !weather.stale_reads;
  ClusterWorld world(seed, weather);
  bool has_lost_a_disk = false;
  // The operator who begins a cluster waits for the answer.
  world.RunUntil([&] { return world.record().epoch != 0; });
  for (int fault = 0; fault < kFaults; ++fault) {
    world.Run(random.OneIn(4) ? random.Between(0, 20 * kMilli) : random.Between(0, 3 * kSecond));
    if (random.OneIn(2)) Mend(world);
    ++(*seen)[Strike(world, random, &has_lost_a_disk)];
    ++(*seen)["all faults"];
  }
  world.Run(random.Between(0, 3 * kSecond));
  Mend(world);
  world.set_weather({});
  const uint64_t goal = world.record().last.sequence + 3;
  const bool works = world.RunUntil([&] {
    return world.record().copies == 2 && std::min({world.applied(0), world.applied(1), world.applied(2)}) >= goal;
  });
  for (const auto& [name, count] : world.seen()) (*seen)[name] += count;
  (*seen)["acknowledged commits"] += world.acknowledged();
  (*seen)["terms"] += world.terms();
  if (works || !world.problem().empty()) return world.problem();
  std::string text = fmt::format("the cluster does not work again when all is mended: epoch {}, commit {}, leader {}",
                                 world.record().epoch, world.record().last.sequence, world.leader());
  for (int broker = 0; broker < kBrokers; ++broker) {
    text += fmt::format("; broker {} has applied {}, trouble {}", broker, world.applied(broker),
                        static_cast<int>(world.replica(broker)->trouble(world.now())));
  }
  return text;
}

}  // namespace penstock::broker
