#include <string>

#include "absl/strings/escaping.h"
#include "common/crypto/digest.h"
#include "common/crypto/sigv4.h"
#include "gtest/gtest.h"

namespace penstock {
namespace {

TEST(DigestTest, MatchesKnownValues) {
  EXPECT_EQ(HexSha256("abc"), "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad");
  EXPECT_EQ(HexMd5("abc"), "900150983cd24fb0d6963f7d28e17f72");
  EXPECT_EQ(absl::BytesToHexString(HmacSha256("Jefe", {"what do ya ", "", "want for nothing?"})),
            "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843");
}

TEST(DigestTest, AnEmptyKeyDoesNotReuseThePreviousOne) {
  HmacSha256("previous", {});
  EXPECT_EQ(absl::BytesToHexString(HmacSha256({}, {})),
            "b613679a0814d9ec772f95d778c35fc5ff1697c493715653c6c712144292c5ad");
}

TEST(DigestTest, ComparisonCoversLengthAndContent) {
  EXPECT_TRUE(ConstantTimeEquals("abc", "abc"));
  for (const char* other : {"", "ab", "abd", "abcd"}) EXPECT_FALSE(ConstantTimeEquals(other, "abc")) << other;
}

TEST(SigV4Test, MatchesAKnownSignature) {
  const std::string time = sigv4::Timestamp(absl::FromUnixSeconds(1'440'938'160));
  const sigv4::Scope scope = {"20150830", "us-east-1", "service"};
  const sigv4::Request request = {.method = "GET",
                                  .headers = {{"host", "example.amazonaws.com"}, {"x-amz-date", time}},
                                  .signed_headers = "host;x-amz-date"};
  EXPECT_EQ(sigv4::Sign(sigv4::DeriveKey("wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY", scope), time, scope, request),
            "5fa00fa31553b73ebf1942676e86291e8372ff2a2260956d9b8aae1d763fbf31");
}

TEST(SigV4Test, NormalizesPathQueryAndHeaders) {
  const sigv4::Request request = {.method = "POST",
                                  .path = "/../a//./b/../c%20d/",
                                  .query = {{"a-b", ""}, {"a", "z"}, {"a", "é +"}},
                                  .headers = {{"empty", ""}, {"x", " a \t b "}},
                                  .signed_headers = "empty;x",
                                  .body = "abc"};
  EXPECT_EQ(sigv4::CanonicalRequest(request),
            "POST\n/a/c%2520d/\na=%C3%A9%20%2B&a=z&a-b=\nempty:\nx:a b\n\nempty;x\n" + HexSha256("abc"));
}

}  // namespace
}  // namespace penstock
