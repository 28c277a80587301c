#include "broker/core/state/id_map.h"

#include "broker/model/types.h"
#include "gtest/gtest.h"

namespace penstock::broker {
namespace {

struct WithId {
  LaneId id;
};

TEST(IdMapTest, IdsThatShareAShortcutAreToldApart) {
  IdMap<WithId, 4> map;
  const WithId* one = map.Add(std::make_unique<WithId>(WithId{LaneId(1)}));
  const WithId* five = map.Add(std::make_unique<WithId>(WithId{LaneId(5)}));
  EXPECT_EQ(map.Find(LaneId(1)), one);
  EXPECT_EQ(map.Find(LaneId(9)), nullptr);
  EXPECT_EQ(map.Find(LaneId(5)), five);
  map.Erase(LaneId(5));
  EXPECT_EQ(map.Find(LaneId(5)), nullptr);
  EXPECT_EQ(map.Find(LaneId(1)), one);
}

}  // namespace
}  // namespace penstock::broker
