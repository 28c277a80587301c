// The example programs, run as their first lines say, against a real broker.

#include <signal.h>

#include <string>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/features/integration/process_constants.h"
#include "tests/support/broker_process.h"
#include "tests/support/temp_folder.h"

namespace penstock {
namespace {

using ::testing::AllOf;
using ::testing::ContainsRegex;
using ::testing::HasSubstr;
using ::testing::Not;
using testing::Process;

class ExamplesTest : public ::testing::Test {
 protected:
  ExamplesTest() : broker_(folder_ / "data") {
    EXPECT_TRUE(broker_.WaitUntilReady()) << broker_.output();
    address_ = broker_.address();
  }

  // What the program prints, which ends well.
  std::string Run(const std::string& name, const std::vector<std::string>& arguments = {}) const {
    std::vector<std::string> command = {kBin + name, address_};
    command.insert(command.end(), arguments.begin(), arguments.end());
    Process program(command);
    EXPECT_EQ(program.Wait(), 0) << program.output();
    return program.output();
  }
  std::string Cli(std::vector<std::string> arguments) const {
    arguments.insert(arguments.begin(), kBin + "penstock");
    arguments.insert(arguments.end(), {"--broker", address_});
    Process program(arguments);
    EXPECT_EQ(program.Wait(), 0) << program.output();
    return program.output();
  }

  testing::TempFolder folder_;
  testing::BrokerProcess broker_;
  std::string address_;
};

TEST_F(ExamplesTest, Enqueueing) {
  EXPECT_THAT(Run("enqueueing_example"), AllOf(HasSubstr("is new"), HasSubstr("was updated"),
                                               HasSubstr("is at revision 1"), HasSubstr("then: NOT_FOUND")));
}

TEST_F(ExamplesTest, Schedule) {
  Process worker({kBin + "hello_worker", address_});
  EXPECT_THAT(Run("schedule_example"), AllOf(HasSubstr("runs at "), HasSubstr("Hello, night")));
  EXPECT_THAT(Run("schedule_example"), HasSubstr("Hello, night"));  // starting twice does no harm
  worker.Signal(SIGTERM);
  EXPECT_EQ(worker.Wait(), 0) << worker.output();
}

TEST_F(ExamplesTest, Cache) {
  Process worker({kBin + "hello_worker", address_});
  EXPECT_THAT(Run("cache_example"), ContainsRegex("computed: Hello, Ann.*cached: Hello, Ann.*computed: Hello, Ann"));
  worker.Signal(SIGTERM);
  EXPECT_EQ(worker.Wait(), 0) << worker.output();
}

TEST_F(ExamplesTest, SpoolDeliversWhatTheCliHasSpooled) {
  const std::string directory = folder_.path() + "/spool";
  broker_.Signal(SIGSTOP);
  const std::string output = Cli({"enqueue", "orders", "order.pack", "--spool", directory, "--spool-timeout", "10ms"});
  broker_.Signal(SIGCONT);
  EXPECT_THAT(output, HasSubstr("spooled"));
  EXPECT_THAT(Run("spool_example", {directory}), HasSubstr("0 failed"));
  EXPECT_THAT(Cli({"task", "list", "--queue", "orders"}), AllOf(HasSubstr("order.pack"), HasSubstr("order.ship")));
}

TEST_F(ExamplesTest, Throttle) {
  EXPECT_THAT(Run("throttle_example"), HasSubstr("at most 3 at a time, 10 per second"));
  EXPECT_THAT(Run("throttle_example"), HasSubstr("20 tasks are waiting for throttle mail-provider"));
}

TEST_F(ExamplesTest, Retries) {
  EXPECT_THAT(Run("retries_example"), AllOf(HasSubstr("patient: completed"), HasSubstr("attempt 3"),
                                            HasSubstr("hasty: dead"), HasSubstr("ProviderError: 503: try again")));
}

TEST_F(ExamplesTest, Explain) {
  EXPECT_THAT(Run("explain_example"),
              AllOf(HasSubstr(" is waiting"), HasSubstr("no connected worker handles type image.resize"),
                    HasSubstr("was cancelled")));
}

TEST_F(ExamplesTest, Bulk) {
  const std::string out = Run("bulk_example");
  EXPECT_THAT(out, AllOf(ContainsRegex("bulk job [^ ]+: [0-9]+ of [0-9]+ tasks cancelled"), HasSubstr("are left")));
}

TEST_F(ExamplesTest, Tenants) {
  const std::string out = Run("tenants");
  // "small" did not wait for all of "big", and no customer's orders overtook one another. The turn of its second order
  // depends on how long the first one ran.
  EXPECT_LT(out.find("small eve 0"), out.find("big bob 9"));
  EXPECT_THAT(out, HasSubstr("small eve 1"));
  for (const std::string customer : {"big ann ", "big bob "}) {
    for (int i = 1; i < 10; ++i) {
      EXPECT_LT(out.find(customer + std::to_string(i - 1)), out.find(customer + std::to_string(i))) << out;
    }
  }
}

TEST_F(ExamplesTest, Queues) {
  EXPECT_THAT(Run("queues_example"), AllOf(HasSubstr("40 parcels are waiting, and the next is rejected"),
                                           HasSubstr("the parcel has no address"), HasSubstr("packed no address"),
                                           HasSubstr("the last of those parcels was sent")));
}

TEST_F(ExamplesTest, Maintenance) {
  EXPECT_THAT(Run("maintenance_example"),
              AllOf(HasSubstr("letters are still being printed"), HasSubstr("1 dead mail task redriven"),
                    HasSubstr("the mail is completed"), HasSubstr("then: queue letters is draining")));
}

TEST_F(ExamplesTest, Handlers) {
  Process worker({kBin + "handlers_example", address_});
  EXPECT_THAT(Cli({"enqueue", "mail", "mail.ping", "hello", "--wait"}), HasSubstr("hello"));
  EXPECT_THAT(Cli({"enqueue", "mail", "mail.count", R"({"mails": [1, 2]})", "--wait"}), HasSubstr(R"("count":2)"));
  EXPECT_THAT(Cli({"enqueue", "mail", "mail.store", "a row", "--wait"}), ContainsRegex("\n[0-9a-z]{13}$"));  // its id
  Process rows({"/bin/sh", "-c",
                "printf '%s\\n' one two three | " + kBin + "penstock enqueue mail mail.store --stdin-lines --broker " +
                    address_});
  EXPECT_EQ(rows.Wait(), 0) << rows.output();
  EXPECT_THAT(Cli({"enqueue", "mail", "mail.import", R"({"pages": 3})", "--wait"}), Not(HasSubstr("dead")));
  EXPECT_THAT(Cli({"enqueue", "mail", "mail.order", "an order", "--wait"}), HasSubstr("ordered"));
  EXPECT_THAT(Cli({"task", "list", "--queue", "mail"}), HasSubstr("mail.remind"));  // tomorrow
  // A "429" leaves the whole type alone.
  const auto enqueue = [&](const std::string& mail) {
    return Cli({"enqueue", "mail", "mail.send", mail}).substr(0, 13);
  };
  const std::string busy = enqueue("a busy mail");
  while (Cli({"task", "get", busy}).find("429") == std::string::npos) {
  }
  EXPECT_THAT(Cli({"explain", enqueue("a mail")}), HasSubstr("a handler requested a cooldown for type mail.send"));
  worker.Signal(SIGTERM);
  EXPECT_EQ(worker.Wait(), 0) << worker.output();
}

}  // namespace
}  // namespace penstock
