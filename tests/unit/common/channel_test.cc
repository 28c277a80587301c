#include "common/grpc/channel.h"

#include <openssl/pem.h>
#include <openssl/x509.h>

#include <cstdlib>
#include <fstream>
#include <memory>
#include <utility>

#include "common/clock.h"
#include "common/grpc/certificates.h"
#include "common/grpc/connect_timeout.h"
#include "common/grpc/grpc_time.h"
#include "common/grpc/status_grpc.h"
#include "gmock/gmock.h"
#include "grpcpp/generic/generic_stub.h"
#include "grpcpp/grpcpp.h"
#include "gtest/gtest.h"
#include "penstock/v1/task_service.grpc.pb.h"
#include "tests/support/certificates.h"
#include "tests/support/tcp_relay.h"
#include "tests/support/temp_folder.h"

// Leaks that AddressSanitizer passes over. gRPC looks names up by c-ares; and Debian's 1.18.1 loses ten bytes each time
// that it looks up localhost on a machine whose /etc/hosts has no ::1 for it.
// The name is the sanitizer's own. NOLINTBEGIN(bugprone-reserved-identifier)
extern "C" const char* __lsan_default_suppressions();
extern "C" const char* __lsan_default_suppressions() { return "leak:libcares\n"; }
// NOLINTEND(bugprone-reserved-identifier)

namespace penstock {
namespace {

using ::testing::HasSubstr;
using testing::KeyAndCertificate;
using testing::MakeCertificate;
using ::testing::StartsWith;
using testing::TcpRelay;
using testing::TempFolder;

constexpr absl::Duration kLong = absl::Minutes(3);

class ChannelTest : public ::testing::Test {
 protected:
  // A server without calls: whoever reaches it is told UNIMPLEMENTED.
  void Serve(const std::shared_ptr<grpc::ServerCredentials>& credentials = grpc::InsecureServerCredentials()) {
    grpc::ServerBuilder builder;
    builder.AddListeningPort("127.0.0.1:0", credentials, &port_);
    builder.RegisterService(&service_);
    server_ = builder.BuildAndStart();
  }
  void ServeTls(const KeyAndCertificate& own, const std::string& client_authority = "") {
    grpc::SslServerCredentialsOptions options;
    options.pem_key_cert_pairs.push_back({own.key, own.certificate});
    if (!client_authority.empty()) {
      options.pem_root_certs = client_authority;
      options.client_certificate_request = GRPC_SSL_REQUEST_AND_REQUIRE_CLIENT_CERTIFICATE_AND_VERIFY;
    }
    Serve(grpc::SslServerCredentials(options));
  }
  std::string Write(const std::string& name, const std::string& text) {
    const std::string path = folder_.path() + "/" + name;
    std::ofstream(path) << text;
    return path;
  }
  ChannelOptions To(int port, const std::string& host = "localhost") const {
    ChannelOptions options;
    options.broker = host + ":" + std::to_string(port);
    options.tls = {{"CA", ""}, {"CERT", ""}, {"KEY", ""}};
    options.look = kLong;
    return options;
  }
  ChannelOptions Trusting(const std::string& authority, const std::string& host = "localhost") {
    ChannelOptions options = To(port_, host);
    options.tls.authorities.path = Write("ca.pem", authority);
    return options;
  }
  // What a call says, explained.
  static absl::Status Call(const ChannelOptions& options) {
    auto channels = ChannelMaker::Open(options).value();
    auto stub = v1::TaskService::NewStub(channels->Make());
    grpc::ClientContext context;
    context.set_deadline(GrpcDeadline(kLong));
    v1::GetTaskResponse response;
    return channels->Explain(FromGrpc(stub->GetTask(&context, v1::GetTaskRequest(), &response)), kLong).value();
  }
  static std::string Problem(const ChannelOptions& options) {
    const absl::Status status = Call(options);
    EXPECT_TRUE(absl::IsUnavailable(status)) << status;
    return std::string(status.message());
  }

  const absl::Time now_ = WallNow();
  const KeyAndCertificate good_ =
      MakeCertificate("DNS:localhost,IP:127.0.0.1", now_ - absl::Hours(1), now_ + absl::Hours(1));
  TempFolder folder_;
  v1::TaskService::Service service_;
  int port_ = 0;
  std::unique_ptr<grpc::Server> server_;
};

TEST_F(ChannelTest, TheProxyOfTheWebIsNotForTheBroker) {
  Serve();
  // Nobody listens on port 1 of this machine.
  for (const char* name : {"http_proxy", "https_proxy", "grpc_proxy"}) {
    setenv(name, "http://127.0.0.1:1", 1);
    for (const char* host : {"localhost", "127.0.0.1"}) {
      EXPECT_TRUE(absl::IsUnimplemented(Call(To(port_, host)))) << name << " " << host;
    }
    // For another machine there is a variable of its own.
    EXPECT_EQ(ProxyTo("broker.invalid"), std::string(name) == "grpc_proxy" ? "http://127.0.0.1:1" : "") << name;
    unsetenv(name);
  }
}

TEST_F(ChannelTest, GrpcsOwnProxyIsAskedForOtherMachines) {
  Serve();
  TcpRelay proxy(port_);
  proxy.Refuse(true);
  setenv("grpc_proxy", ("http://" + proxy.address()).c_str(), 1);
  // Nobody looks this name up but the proxy.
  const absl::Status status = Call(To(port_, "broker.invalid"));
  unsetenv("grpc_proxy");
  EXPECT_TRUE(absl::IsUnavailable(status));
  EXPECT_THAT(std::string(status.message()), HasSubstr(proxy.address()));
}

TEST_F(ChannelTest, AnAttemptToConnectMayTakeAWhile) {
  ServeTls(good_);
  TcpRelay relay(port_);
  relay.SetPace({.delay = absl::Milliseconds(150)});
  ChannelOptions options = Trusting(good_.certificate);
  options.broker = "localhost" + relay.address().substr(relay.address().rfind(':'));
  options.reconnect_min = absl::Milliseconds(1);
  options.reconnect_max = absl::Milliseconds(1);
  EXPECT_TRUE(absl::IsUnimplemented(Call(options)));
  EXPECT_EQ(relay.accepted(), 1);
}

TEST_F(ChannelTest, AnIdleConnectionThatIsLostIsNoticed) {
  Serve();
  TcpRelay relay(port_);
  ChannelOptions options = To(0);
  options.broker = relay.address();
  options.ping_after = absl::Milliseconds(200);
  options.ping_timeout = absl::Milliseconds(200);
  auto channel = ChannelMaker::Open(options).value()->Make();
  ASSERT_TRUE(channel->WaitForConnected(GrpcDeadline(kLong)));
  relay.HalfOpen(TcpRelay::End::kFar);
  // No call is under way.
  EXPECT_TRUE(channel->WaitForStateChange(GRPC_CHANNEL_READY, GrpcDeadline(kLong)));
}

TEST_F(ChannelTest, TlsThatWorksIsLeftAlone) {
  ServeTls(good_, good_.certificate);
  ChannelOptions options = Trusting(good_.certificate);
  options.tls.certificate.path = Write("cert.pem", good_.certificate);
  options.tls.key.path = Write("key.pem", good_.key);
  EXPECT_TRUE(absl::IsUnimplemented(Call(options)));
  options.broker = "127.0.0.1:" + std::to_string(port_);
  EXPECT_TRUE(absl::IsUnimplemented(Call(options)));
}

TEST_F(ChannelTest, AnAuthorityNeedNotBeTheLastOfItsChain) {
  const Certificate certificate = std::move(ReadCertificates(good_.certificate)[0]);
  const std::unique_ptr<X509_NAME, decltype(&X509_NAME_free)> root(X509_NAME_new(), X509_NAME_free);
  X509_set_issuer_name(certificate.get(), root.get());
  const std::unique_ptr<BIO, decltype(&BIO_free)> text(BIO_new(BIO_s_mem()), BIO_free);
  PEM_write_bio_X509(text.get(), certificate.get());
  const char* data = nullptr;
  const long size = BIO_get_mem_data(text.get(), &data);
  const KeyAndCertificate intermediate = {good_.key, std::string(data, static_cast<size_t>(size))};
  ServeTls(intermediate);
  const ChannelOptions options = Trusting(intermediate.certificate);
  EXPECT_TRUE(absl::IsUnimplemented(Call(options)));
  // What a broker says that is started anew is no fault of the certificate's.
  const absl::Status closed = absl::UnavailableError("Socket closed");
  EXPECT_EQ(ChannelMaker::Open(options).value()->Explain(closed, kLong), closed);
}

TEST_F(ChannelTest, WhoDoesNotAnswerHoldsNobodyUp) {
  Serve();
  TcpRelay relay(port_);
  relay.SetPace({.stopped = true});
  ChannelOptions options = To(0);
  options.broker = relay.address();
  const absl::Duration begin = ElapsedNow();
  auto channels = ChannelMaker::Open(options).value();
  for (const absl::Duration time : {absl::ZeroDuration(), absl::Milliseconds(10)}) {
    EXPECT_FALSE(channels->Explain(absl::UnavailableError("Socket closed"), time).has_value());
  }
  channels.reset();
  EXPECT_LT(ElapsedNow() - begin, kLong / 2) << "it ends while it still looks";
}

TEST_F(ChannelTest, ACertificateThatDoesNotCountIsSaidWithItsDate) {
  const absl::Time then = absl::FromUnixSeconds(1'700'000'000);
  const KeyAndCertificate expired = MakeCertificate("DNS:localhost", then - absl::Hours(1), then);
  ServeTls(expired);
  EXPECT_EQ(Problem(Trusting(expired.certificate)),
            "TLS: the broker's certificate expired on 2023-11-14 22:13 UTC; renew it (tls.cert on the broker)");
  // Another authority's end is not the broker's.
  const KeyAndCertificate old = MakeCertificate("DNS:old", then - absl::Hours(3), then - absl::Hours(2));
  EXPECT_THAT(Problem(Trusting(old.certificate + expired.certificate)), HasSubstr("expired on 2023-11-14 22:13 UTC"));
  const KeyAndCertificate early = MakeCertificate("DNS:localhost", now_ + absl::Hours(48), now_ + absl::Hours(96));
  ServeTls(early);
  EXPECT_THAT(Problem(Trusting(early.certificate)), StartsWith("TLS: the broker's certificate is not valid before "));
}

TEST_F(ChannelTest, AWrongHostNameIsSaid) {
  const KeyAndCertificate other =
      MakeCertificate("DNS:broker.example,IP:10.0.0.7", now_ - absl::Hours(1), now_ + absl::Hours(1));
  ServeTls(other);
  EXPECT_EQ(Problem(Trusting(other.certificate)),
            "TLS: host name mismatch: the broker's certificate is for broker.example, 10.0.0.7, not for localhost");
}

TEST_F(ChannelTest, AnUnknownAuthorityIsSaid) {
  ServeTls(good_);
  const KeyAndCertificate other = MakeCertificate("DNS:localhost", now_ - absl::Hours(1), now_ + absl::Hours(1));
  const std::string problem = Problem(Trusting(other.certificate));
  EXPECT_THAT(problem, StartsWith("TLS: unknown CA: the broker's certificate is signed by CN = test, which is "));
  EXPECT_THAT(problem, HasSubstr("ca.pem (CA)"));
}

TEST_F(ChannelTest, WhereOnlyOneSpeaksTlsItIsSaid) {
  ServeTls(good_);
  EXPECT_EQ(Problem(To(port_)),
            "TLS: the broker requires TLS, but this client is not using it; set the CA certificate (CA)");
  Serve();
  EXPECT_EQ(Problem(Trusting(good_.certificate)), "TLS: the broker does not use TLS, but this client does (CA)");
}

TEST_F(ChannelTest, ABrokerThatWantsCertificatesSaysSo) {
  ServeTls(good_, good_.certificate);
  ChannelOptions options = Trusting(good_.certificate);
  EXPECT_EQ(Problem(options), "TLS: the broker requires a client certificate (CERT and KEY)");
  const absl::Time then = absl::FromUnixSeconds(1'700'000'000);
  const KeyAndCertificate expired = MakeCertificate("DNS:client", then - absl::Hours(1), then);
  options.tls.certificate.path = Write("cert.pem", expired.certificate);
  options.tls.key.path = Write("key.pem", expired.key);
  EXPECT_EQ(Problem(options), "TLS: this client's certificate expired on 2023-11-14 22:13 UTC (CERT)");
}

TEST_F(ChannelTest, AFileThatCannotBeReadIsNamed) {
  ChannelOptions options = To(1);
  options.tls.authorities.path = "/no/such/file";
  EXPECT_EQ(ChannelMaker::Open(options).status(),
            absl::InvalidArgumentError("CA: cannot read /no/such/file: No such file or directory"));
  options.tls.authorities.path = "/dev/null";
  EXPECT_EQ(ChannelMaker::Open(options).status(), absl::InvalidArgumentError("CA: /dev/null is empty"));
}

TEST_F(ChannelTest, AHalfRenewedCertificateIsNotUsed) {
  ChannelOptions options = Trusting(good_.certificate);
  options.tls.certificate.path = Write("cert.pem", good_.certificate);
  options.tls.key.path = Write("key.pem", good_.key);
  const auto maker = ChannelMaker::Open(options).value();
  EXPECT_EQ(maker->WithRenewedTls(), nullptr);
  const KeyAndCertificate renewed = MakeCertificate("DNS:client", now_, now_ + absl::Hours(1));
  Write("cert.pem", renewed.certificate);
  EXPECT_EQ(maker->WithRenewedTls(), nullptr);
  Write("key.pem", renewed.key);
  EXPECT_NE(maker->WithRenewedTls(), nullptr);
}

TEST(ConnectTimeoutTest, DoublesAfterEachRoundThatTimedOutAndResetsOnSuccess) {
  ConnectTimeout timeout;
  absl::Duration now;
  for (const int seconds : {1, 2, 4, 8, 10, 10}) {
    timeout.OnAttempt(now);
    timeout.OnFailure("a", 2, now += timeout.value());
    EXPECT_EQ(timeout.value(), absl::Seconds(seconds));
    timeout.OnFailure("b", 2, now);
  }
  timeout.OnSuccess();
  timeout.OnAttempt(now);
  timeout.OnFailure("a", 1, now);  // refused at once
  EXPECT_EQ(timeout.value(), absl::Seconds(1));
}

TEST(GrpcTimeTest, ASpanComesBackFromGrpcsClock) {
  EXPECT_EQ(TimeUntil(GrpcDeadline(absl::InfiniteDuration())), absl::InfiniteDuration());
  const absl::Duration left = TimeUntil(GrpcDeadline(absl::Hours(1)));
  EXPECT_LE(left, absl::Hours(1));
  EXPECT_GT(left, absl::Minutes(30));
  EXPECT_LE(TimeUntil(GrpcDeadline(-absl::Hours(1))), absl::ZeroDuration());
}

}  // namespace
}  // namespace penstock
