#include "tests/simulation/mixed/session_fixture.h"

namespace penstock::broker::mixed {
namespace {

using GroupingWarningTest = SessionFixture;

TEST_F(GroupingWarningTest, FifoKeyWithSeveralGroups) {
  Enqueue("key: 'k' group: 'a'");
  Enqueue("key: 'k' group: 'a'");
  Enqueue("key: 'other' group: 'b'");
  EXPECT_EQ(WarningCodes(), "");
  Enqueue("key: 'k' group: 'b'");
  EXPECT_EQ(WarningCodes(), "shared-fifo-key");
}

TEST_F(GroupingWarningTest, UniqueKeyWithSeveralGroups) {
  Enqueue("unique_key { key: 'u' } group: 'a'");
  Enqueue("unique_key { key: 'u' } group: 'a'");
  EXPECT_EQ(WarningCodes(), "");
  Enqueue("unique_key { key: 'u' } group: 'b'");
  EXPECT_EQ(WarningCodes(), "cross-group-duplicate");
}

}  // namespace
}  // namespace penstock::broker::mixed
