#include "common/prometheus_text.h"

#include <cmath>

#include "gtest/gtest.h"

namespace penstock::prometheus_text {
namespace {

TEST(PrometheusTextTest, WritesHeadersAndEscapedSamples) {
  EXPECT_EQ(Header("up", "gauge", "Whether it works."), "# HELP up Whether it works.\n# TYPE up gauge\n");
  EXPECT_EQ(Sample("up", {}, 1), "up 1\n");
  EXPECT_EQ(Sample("up", {{"a", "x"}, {"b", "\\\"\n"}}, 0.5), "up{a=\"x\",b=\"\\\\\\\"\\n\"} 0.5\n");
}

TEST(PrometheusTextTest, NumbersKeepTheirDigits) {
  EXPECT_EQ(Number(123'456'789'012'345), "123456789012345");
  EXPECT_EQ(Number(0.005), "0.005");
  EXPECT_EQ(Number(HUGE_VAL), "+Inf");
  EXPECT_EQ(Number(std::nan("")), "NaN");
}

}  // namespace
}  // namespace penstock::prometheus_text
