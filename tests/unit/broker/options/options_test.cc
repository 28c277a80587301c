#include "broker/options/options.h"

#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <fstream>
#include <functional>
#include <sstream>
#include <string>

#include "common/config/render.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "penstock/v1/admin_service.pb.h"
#include "tests/support/project_paths.h"

namespace penstock::broker {
namespace {

using ::testing::AllOf;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

// The problems of the default options after a change.
std::string ProblemsOf(const std::function<void(BrokerOptions&)>& change) {
  BrokerOptions options;
  change(options);
  return options.Validate().ToString();
}

TEST(BrokerOptionsTest, DefaultsAreValidAndThoseOfTheDocumentation) {
  const BrokerOptions options;
  EXPECT_THAT(options.Validate().ToString(), IsEmpty());
  EXPECT_EQ(options.grpc.address, "127.0.0.1:7420");
  EXPECT_EQ(options.http.address, "127.0.0.1:7421");
  EXPECT_TRUE(options.ServesReflection());
  EXPECT_EQ(options.DiskWatermark(uint64_t{10} << 30), 1'000'000'000u);
  EXPECT_EQ(options.DiskWatermark(60'000'000'000), 3'000'000'000u);
  EXPECT_EQ(options.DiskWatermark(2'000'000'000'000), 5'000'000'000u);
}

TEST(BrokerOptionsTest, EveryOptionIsExplainedAndItsDefaultIsWithinItsBounds) {
  BrokerOptions options;
  OptionSet set;
  DeclareOptions(&options, &set);
  for (const Option& option : set.options()) {
    EXPECT_THAT(option.about().what, Not(IsEmpty())) << option.about().path;
    EXPECT_THAT(option.about().why, Not(IsEmpty())) << option.about().path;
  }
  // Reading all defaults back checks each against its bounds.
  ConfigErrors errors;
  set.ReadYaml(*ParseYaml(RenderEffective(set), "defaults"), "", &errors);
  EXPECT_THAT(errors.ToString(), IsEmpty());
}

// Rewrite the file after a change of options with PENSTOCK_REWRITE_GOLDEN=1, and read the difference.
TEST(BrokerOptionsTest, CommentedFileIsUpToDateAndEqualsTheDefaults) {
  const std::string path = SourcePath("deploy/broker.yaml");
  if (std::getenv("PENSTOCK_REWRITE_GOLDEN") != nullptr) std::ofstream(path) << CommentedBrokerConfig();
  std::ostringstream text;
  text << std::ifstream(path).rdbuf();
  EXPECT_EQ(text.str(), CommentedBrokerConfig());

  BrokerOptions options;
  OptionSet set;
  DeclareOptions(&options, &set);
  ConfigErrors errors;
  const auto root = ReadYamlFile(path);
  ASSERT_TRUE(root.ok()) << root.status();
  set.ReadYaml(*root, "", &errors);
  EXPECT_THAT(errors.ToString(), IsEmpty());
  for (const Option& option : set.options()) {
    EXPECT_NE(option.origin(), Option::kDefault) << option.about().path << " is missing";
    EXPECT_EQ(option.Text(), option.default_text()) << option.about().path;
  }
}

TEST(BrokerOptionsTest, PlaintextForOtherMachinesNeedsTheFlag) {
  EXPECT_THAT(ProblemsOf([](BrokerOptions& o) { o.grpc.address = "0.0.0.0:7420"; }),
              AllOf(HasSubstr("grpc.address: 0.0.0.0:7420"),
                    HasSubstr("tls.cert and tls.key together with access.file or tls.client_ca"),
                    HasSubstr("--insecure-allow-plaintext")));
  EXPECT_THAT(ProblemsOf([](BrokerOptions& o) { o.http.address = "[::]:7421"; }),
              AllOf(HasSubstr("http.address: [::]:7421"), HasSubstr("http.allow_remote")));
  EXPECT_THAT(ProblemsOf([](BrokerOptions& o) {
                o.http.address = "0.0.0.0:7421";
                o.http.allow_remote = true;
              }),
              IsEmpty());
  EXPECT_THAT(ProblemsOf([](BrokerOptions& o) {
                o.grpc.address = "0.0.0.0:7420";
                o.http.address = "0.0.0.0:7421";
                o.insecure_allow_plaintext = true;
              }),
              IsEmpty());
}

TEST(BrokerOptionsTest, ATlsPortForOtherMachinesNeedsAuthentication) {
  const std::string file = ::testing::TempDir() + "/penstock_options_" + std::to_string(getpid());
  std::ofstream(file) << "rules: [{who: [ann], queues: [mail], rights: [read]}]";
  for (const std::string port : {"grpc", "web", "sqs"}) {
    SCOPED_TRACE(port);
    BrokerOptions open;
    (port == "grpc" ? open.grpc.address : port == "web" ? open.web.address : open.sqs.address) = "0.0.0.0:7000";
    open.tls = {file, file, ""};
    const auto problems_with = [&open](const auto& change) {
      BrokerOptions changed = open;
      change(changed);
      return changed.Validate().ToString();
    };
    const auto is_refusal = AllOf(HasSubstr(port + ".address: 0.0.0.0:7000"), HasSubstr("access.file or tls.client_ca"),
                                  HasSubstr("--insecure-allow-unauthenticated"));
    EXPECT_THAT(open.Validate().ToString(), is_refusal);
    EXPECT_THAT(problems_with([](BrokerOptions& o) { o.insecure_allow_plaintext = true; }), is_refusal);
    EXPECT_THAT(problems_with([&](BrokerOptions& o) { o.tls.client_ca_file = file; }), IsEmpty());
    EXPECT_THAT(problems_with([&](BrokerOptions& o) { o.access_file = file; }), IsEmpty());
    open.insecure_allow_unauthenticated = true;
    EXPECT_THAT(open.Validate().ToString(), IsEmpty());
    EXPECT_THAT(problems_with([](BrokerOptions& o) { o.tls = {}; }), HasSubstr("TLS is not configured"));
  }
  std::remove(file.c_str());
}

TEST(BrokerOptionsTest, ARejectedAddressNamesTheLoopbackHosts) {
  const auto names_hosts = HasSubstr(":7000 does not count as loopback (only 'localhost', 127.0.0.0/8 and [::1] do)");
  EXPECT_THAT(ProblemsOf([](BrokerOptions& o) { o.grpc.address = "localhots:7000"; }), names_hosts);
  EXPECT_THAT(ProblemsOf([](BrokerOptions& o) { o.http.address = "LOCALHOST:7000"; }), names_hosts);
}

TEST(BrokerOptionsTest, HalfOfTlsIsNamed) {
  EXPECT_THAT(ProblemsOf([](BrokerOptions& o) { o.tls.certificate_file = "/nonexistent.pem"; }),
              AllOf(HasSubstr("tls.key: is required"), HasSubstr("tls.cert: '/nonexistent.pem' cannot be read")));
  EXPECT_THAT(ProblemsOf([](BrokerOptions& o) { o.tls.key_file = "/nonexistent.pem"; }),
              HasSubstr("tls.cert: is required"));
  EXPECT_THAT(ProblemsOf([](BrokerOptions& o) { o.tls.client_ca_file = "/nonexistent.pem"; }),
              HasSubstr("tls.client_ca: has no effect"));
}

TEST(BrokerOptionsTest, AddressesAreChecked) {
  EXPECT_THAT(ProblemsOf([](BrokerOptions& o) { o.grpc.address = "7420"; }),
              HasSubstr("grpc.address: invalid address '7420'"));
  EXPECT_THAT(ProblemsOf([](BrokerOptions& o) { o.http.address = "x"; }),
              HasSubstr("http.address: invalid address 'x'"));
  EXPECT_THAT(ProblemsOf([](BrokerOptions& o) { o.http.address = ""; }), IsEmpty());
  EXPECT_THAT(ProblemsOf([](BrokerOptions& o) { o.http.address = o.grpc.address; }),
              HasSubstr("is already used by grpc.address"));
  EXPECT_THAT(ProblemsOf([](BrokerOptions& o) { o.grpc.address = o.http.address = "127.0.0.1:0"; }), IsEmpty());
}

TEST(BrokerOptionsTest, ContradictionsAreAllNamed) {
  const std::string problems = ProblemsOf([](BrokerOptions& o) {
    o.data_dir = "";
    o.log.level = "loud";
    o.core.lease = 2 * kHour;
    o.api.lease_max = kHour;
    o.core.session_grace = 3 * kHour;
    o.core.queue_defaults.retry_policy.initial_backoff = 2 * kHour;
    o.core.queue_defaults.retry_policy.backoff = Backoff::kFixed;
    o.core.queue_defaults.retry_policy.multiplier = 3;
    o.api.payload = 8 << 20;
    o.api.log_line = 64 << 10;
    o.core.max_log_bytes_per_task = 1 << 10;
    o.mailbox.bytes = 1 << 20;
    o.grpc.memory_max = 128 << 20;
  });
  EXPECT_THAT(problems, HasSubstr("data_dir: is empty"));
  EXPECT_THAT(problems, HasSubstr("log.level: log level: 'loud'"));
  EXPECT_THAT(problems, HasSubstr("sessions.lease_default: 2h is longer than sessions.lease_max (1h)"));
  EXPECT_THAT(problems, HasSubstr("sessions.grace: 3h is longer than sessions.lease_default (2h)"));
  EXPECT_THAT(problems, HasSubstr("retry.initial_backoff: 2h is longer than retry.max_backoff (1h)"));
  EXPECT_THAT(problems, HasSubstr("retry.multiplier: applies only with retry.backoff=exponential"));
  EXPECT_THAT(problems, HasSubstr("limits.message: 4 MiB is too small for limits.payload (8 MiB)"));
  EXPECT_THAT(problems, HasSubstr("limits.log_bytes_per_task: 1 KiB cannot hold one line"));
  EXPECT_THAT(problems, HasSubstr("limits.mailbox: 1 MiB cannot hold one message"));
  EXPECT_THAT(problems, HasSubstr("limits.memory: half of 128 MiB is less than"));
}

TEST(BrokerOptionsTest, WhatIsWrongWithAClusterIsNamed) {
  EXPECT_THAT(ProblemsOf([](BrokerOptions& o) { o.cluster.etcd = {"a", "http://b:2379"}; }), IsEmpty());
  EXPECT_THAT(ProblemsOf([](BrokerOptions& o) {
                o.cluster.etcd = {"a:b", "https://c"};
                o.cluster.name = "my tasks";
                o.cluster.host = "a:7422";
                o.cluster.address = "0.0.0.0:7422";
              }),
              AllOf(HasSubstr("invalid address 'a:b'"), HasSubstr("https://c requires cluster.tls"),
                    HasSubstr("'my tasks'"), HasSubstr("without a port"), HasSubstr("could copy all tasks")));
  EXPECT_THAT(ProblemsOf([](BrokerOptions& o) {
                o.cluster.etcd = {"a"};
                o.cluster.tls.key_file = SourcePath("README.md");
              }),
              AllOf(HasSubstr("cluster.tls.ca"), HasSubstr("requires ca, cert and key")));
}

TEST(BrokerOptionsTest, ReflectionFollowsTheAddressUnlessItIsSet) {
  BrokerOptions options;
  options.grpc.address = "0.0.0.0:7420";
  EXPECT_FALSE(options.ServesReflection());
  options.grpc_reflection = true;
  EXPECT_TRUE(options.ServesReflection());
}

TEST(BrokerOptionsTest, LimitsAreListedWithValueAndDefault) {
  BrokerOptions options;
  options.api.payload = 2 << 20;
  const v1::GetLimitsResponse limits = ListLimits(options);
  EXPECT_GE(limits.limits_size(), 25);
  bool found = false;
  for (const v1::Limit& limit : limits.limits()) {
    EXPECT_THAT(limit.description(), Not(IsEmpty())) << limit.option();
    if (limit.option() != "limits.payload") continue;
    found = true;
    EXPECT_EQ(limit.value(), "2 MiB");
    EXPECT_EQ(limit.default_value(), "1 MiB");
  }
  EXPECT_TRUE(found);
}

TEST(BrokerOptionsTest, AnotherWordForAnOptionNamesIt) {
  BrokerOptions options;
  OptionSet set;
  DeclareOptions(&options, &set);
  const std::pair<const char*, const char*> cases[] = {
      {"--grpc.port", "--grpc.address"},       {"--http.port", "--http.address"},          {"--port", "--grpc.address"},
      {"--limits.paylod", "--limits.payload"}, {"--max-payload", "--limits.payload"},      {"--data_dir", "--data-dir"},
      {"--log-level", "--log.level"},          {"--limits.max-queues", "--limits.queues"},
  };
  for (const auto& [given, meant] : cases)
    EXPECT_EQ(set.SuggestFlag(given), std::string("; did you mean ") + meant + "?") << given;
}

}  // namespace
}  // namespace penstock::broker
