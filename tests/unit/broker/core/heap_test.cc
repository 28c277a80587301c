#include "broker/core/dispatch/heap.h"

#include <algorithm>
#include <map>
#include <random>
#include <vector>

#include "gtest/gtest.h"

namespace penstock::broker {
namespace {

struct Ranked {
  uint64_t rank = 0;
  uint32_t* stands_at = nullptr;
  uint32_t& place() const { return *stands_at; }
  bool operator<(const Ranked& other) const { return rank < other.rank; }
};

TEST(HeapTest, KeepsItsOrderWhileElementsComeChangeAndGo) {
  std::mt19937_64 random(1);
  for (const size_t most : {1u, 3u, 100u}) {
    std::vector<uint32_t> places(most);
    std::map<size_t, uint64_t> model;
    Heap<Ranked> heap;
    for (int step = 0; step < 1'000; ++step) {
      const size_t which = random() % most;
      const Ranked value{random() % 50, &places[which]};
      if (model.insert_or_assign(which, value.rank).second) {
        heap.Insert(value);
      } else if (random() % 2 == 0) {
        heap.Change(value);
      } else {
        heap.Erase(places[which]);
        model.erase(which);
      }
      std::vector<uint64_t> expected, seen;
      for (const auto& [number, rank] : model) expected.push_back(rank);
      std::sort(expected.begin(), expected.end());
      const size_t wanted = 1 + random() % most;
      expected.resize(std::min(wanted, expected.size()));
      heap.ForEach([&](const Ranked& found) {
        seen.push_back(found.rank);
        return seen.size() < wanted;
      });
      ASSERT_EQ(seen, expected) << step;
      ASSERT_TRUE(model.empty() ? heap.empty() : heap.first().rank == expected.front()) << step;
    }
  }
}

}  // namespace
}  // namespace penstock::broker
