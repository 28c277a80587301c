#include "broker/server/certificate_watch.h"

#include <fstream>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/support/certificates.h"
#include "tests/support/temp_folder.h"

namespace penstock::broker {
namespace {

using ::testing::HasSubstr;

const absl::Time kStart = absl::FromUnixSeconds(1'800'000'000);  // 2027-01-15 08:00 UTC

class CertificateWatchTest : public ::testing::Test {
 protected:
  // A certificate of so long a life, from kStart on.
  void Write(absl::Duration life) {
    std::ofstream(file_) << testing::MakeCertificate("DNS:localhost", kStart, kStart + life).certificate;
  }
  void LookAfter(absl::Duration time) { watch_.Look({kStart + time, time}); }

  testing::TempFolder folder_;
  const std::string file_ = folder_.path() + "/cert.pem";
  CertificateWatch watch_{file_};
};

TEST_F(CertificateWatchTest, TellsOfTheEndBeforeAndAfterItUntilTheFileIsReplaced) {
  Write(absl::Hours(24 * 365));
  LookAfter(absl::Hours(24 * 300));
  EXPECT_EQ(watch_.figures().problem + watch_.figures().notice, "");
  EXPECT_EQ(watch_.figures().until, kStart + absl::Hours(24 * 365));
  LookAfter(absl::Hours(24 * 352));
  EXPECT_EQ(watch_.figures().problem, "");
  EXPECT_EQ(watch_.figures().notice,
            "the TLS certificate " + file_ +
                " expires on 2028-01-15 08:00 UTC; replace it (tls.cert); the broker reloads it automatically");
  LookAfter(absl::Hours(24 * 365));
  EXPECT_EQ(watch_.figures().notice, "");
  EXPECT_THAT(watch_.figures().problem, HasSubstr("it expired on 2028-01-15 08:00 UTC; replace it (tls.cert)"));
  Write(absl::Hours(24 * 730));
  LookAfter(absl::Hours(24 * 366));
  EXPECT_EQ(watch_.figures().problem + watch_.figures().notice, "");
}

TEST_F(CertificateWatchTest, OneThatLivesForADayIsRenewedInItsLastHours) {
  Write(absl::Hours(24));
  LookAfter(absl::Hours(20));
  EXPECT_EQ(watch_.figures().notice, "");
  LookAfter(absl::Hours(22));
  EXPECT_THAT(watch_.figures().notice, HasSubstr("expires on 2027-01-16 08:00 UTC"));
}

TEST_F(CertificateWatchTest, OneThatDoesNotCountYetIsAProblem) {
  Write(absl::Hours(24));
  LookAfter(-absl::Hours(1));
  EXPECT_THAT(watch_.figures().problem,
              HasSubstr("it is not valid before 2027-01-15 08:00 UTC, and the current time is 2027-01-15 07:00 UTC"));
}

TEST_F(CertificateWatchTest, AFileThatIsBeingReplacedChangesNothing) {
  Write(absl::Hours(1));
  LookAfter(absl::Hours(2));
  std::ofstream(file_) << "";
  const std::string before = watch_.figures().problem;
  LookAfter(absl::Hours(3));
  EXPECT_NE(before, "");
  EXPECT_EQ(watch_.figures().problem, before);
}

}  // namespace
}  // namespace penstock::broker
