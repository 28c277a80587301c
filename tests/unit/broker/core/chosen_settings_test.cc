#include "broker/model/chosen_settings.h"

#include <string>
#include <utility>

#include "broker/storage/keys.h"
#include "broker/storage/records.h"
#include "gtest/gtest.h"
#include "tests/support/core_driver.h"

namespace penstock::broker {
namespace {

TEST(ChosenSettingsTest, AQueueOfAnEarlierFormatKeepsItsValuesUntilTheyAreReset) {
  CoreOptions options;
  options.queue_defaults.run_timeout = kHour;
  options.queue_defaults.retry_policy.max_attempts = 3;
  CoreDriver driver(options);
  const auto apply = [&](QueueVerb verb, QueueSettingsChange change = {}) {
    const Effects effects = driver.Step(Command(QueueCommand{driver.NewTicket(), verb, "q", std::move(change)}));
    return std::get<QueueReply>(effects.replies.at(0).value).queue.settings;
  };
  apply(QueueVerb::kCreate);
  driver.CommitAll();

  const std::string key = Keys(0).Queue(QueueId(1));
  auto record = GetRecord<records::QueueRecord>(driver.store(), Family::kMeta, key);
  ASSERT_TRUE(record.ok()) << record.status();
  record->clear_chosen_settings();
  record->set_run_timeout(30 * kMinute);
  record->mutable_retry_policy()->set_max_attempts(20);
  record->set_max_waiting(5);
  CommitBatch batch;
  batch.Put(Family::kMeta, key, SealRecord(key, *record));
  ASSERT_TRUE(driver.store().Commit(batch, true).ok());
  driver.Crash();
  QueueSettings settings = apply(QueueVerb::kGet);
  EXPECT_EQ(settings.run_timeout, 30 * kMinute);
  EXPECT_EQ(settings.retry_policy, RetryPolicy());
  EXPECT_FALSE(settings.chosen.Has(Setting::kKeepInput));

  QueueSettingsChange change;
  change.reset = SettingsAt("run_timeout");
  apply(QueueVerb::kUpdate, change);
  driver.CommitAll();
  driver.Crash();
  settings = apply(QueueVerb::kGet);
  EXPECT_EQ(settings.run_timeout, kHour);
  EXPECT_EQ(settings.retry_policy, RetryPolicy());
  EXPECT_EQ(settings.max_waiting, 5u);
}

}  // namespace
}  // namespace penstock::broker
