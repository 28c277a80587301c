#include "broker/api/admin/convert_queue.h"

#include <limits>
#include <map>
#include <string>

#include "broker/api/fields.h"
#include "common/status_details.h"
#include "gtest/gtest.h"
#include "tests/unit/broker/api/convert_inputs.h"

namespace penstock::broker {
namespace {

v1::UpdateQueueRequest Update() {
  v1::UpdateQueueRequest request;
  request.mutable_queue()->set_name("mail");
  return request;
}

TEST(ConvertQueueTest, CreateTakesTheSettingsThatAreSet) {
  v1::CreateQueueRequest request;
  EXPECT_EQ(FieldOf(ToCommand(request, kLimits).status()), "queue.name");
  request.mutable_queue()->set_name("mail");
  request.mutable_queue()->mutable_settings()->set_durability(v1::DURABILITY_RELAXED);
  request.mutable_queue()->mutable_settings()->mutable_dead_retention()->set_seconds(5);
  const QueueCommand command = *ToCommand(request, kLimits);
  EXPECT_EQ(command.verb, QueueVerb::kCreate);
  EXPECT_EQ(command.queue, "mail");
  EXPECT_EQ(command.settings.relaxed, std::optional<bool>(true));
  EXPECT_EQ(command.settings.dead_retention, std::optional<Span>(5 * kSecond));
  EXPECT_FALSE(command.settings.result_retention || command.settings.run_timeout || command.settings.retry_policy);
}

TEST(ConvertQueueTest, SettingsAreTakenInsideAndRefusedOutsideTheirLimits) {
  struct Case {
    const char* field;
    google::protobuf::Duration* (v1::QueueSettings::*mutable_field)();
    int64_t seconds_max;
  };
  const Case cases[] = {
      {"result_retention", &v1::QueueSettings::mutable_result_retention, 365 * 86'400},
      {"dead_retention", &v1::QueueSettings::mutable_dead_retention, 3'650 * 86'400},
      {"cancelled_retention", &v1::QueueSettings::mutable_cancelled_retention, 365 * 86'400},
      {"run_timeout", &v1::QueueSettings::mutable_run_timeout, 30 * 86'400},
  };
  for (const Case& one : cases) {
    SCOPED_TRACE(one.field);
    v1::UpdateQueueRequest request = Update();
    auto* duration = (request.mutable_queue()->mutable_settings()->*one.mutable_field)();
    duration->set_seconds(one.seconds_max);
    EXPECT_TRUE(ToCommand(request, kLimits).ok());
    duration->set_seconds(one.seconds_max + 1);
    EXPECT_EQ(FieldOf(ToCommand(request, kLimits).status()), std::string("queue.settings.") + one.field);
    duration->set_seconds(-1);
    EXPECT_EQ(FieldOf(ToCommand(request, kLimits).status()), std::string("queue.settings.") + one.field);
  }
  v1::UpdateQueueRequest request = Update();
  request.mutable_queue()->mutable_settings()->mutable_retry_policy()->set_max_attempts(1'001);
  EXPECT_EQ(FieldOf(ToCommand(request, kLimits).status()), "queue.settings.retry_policy.max_attempts");
  request = Update();
  request.mutable_queue()->mutable_settings()->set_durability(static_cast<v1::Durability>(9));
  EXPECT_EQ(FieldOf(ToCommand(request, kLimits).status()), "queue.settings.durability");
}

TEST(ConvertQueueTest, WhatIsWrongIsNamedWithWhatWouldBeValid) {
  struct Case {
    const char* field;
    const char* says;
    void (*change)(v1::QueueSettings& settings);
  };
  const Case cases[] = {
      {"durability", "sync or relaxed", [](auto& s) { s.set_durability(static_cast<v1::Durability>(9)); }},
      {"dead_key_policy", "release or block",
       [](auto& s) { s.set_dead_key_policy(static_cast<v1::DeadKeyPolicy>(9)); }},
      {"overflow_policy", "reject or drop oldest",
       [](auto& s) { s.set_overflow_policy(static_cast<v1::OverflowPolicy>(9)); }},
      {"group_weights", "0.001 to 1000, but the weight of group a is -1",
       [](auto& s) { (*s.mutable_group_weights())["a"] = -1; }},
      {"result_retention", "365d", [](auto& s) { s.mutable_result_retention()->set_seconds(366 * 86'400); }},
      {"run_timeout", "1ms to 30d", [](auto& s) { s.mutable_run_timeout(); }},
      {"retry_policy.max_attempts", "1 to 1000", [](auto& s) { s.mutable_retry_policy()->set_max_attempts(-1); }},
      {"retry_policy.multiplier", "1 to 100", [](auto& s) { s.mutable_retry_policy()->set_multiplier(0.5); }},
      {"retry_policy.jitter", "0 to 1", [](auto& s) { s.mutable_retry_policy()->set_jitter(1.5); }},
      {"retry_policy.backoff", "exponential, linear or fixed",
       [](auto& s) { s.mutable_retry_policy()->set_backoff(static_cast<v1::Backoff>(9)); }},
      // Contradictions.
      {"retry_policy.max_backoff", "10s to 365d",
       [](auto& s) {
         s.mutable_retry_policy()->mutable_initial_backoff()->set_seconds(10);
         s.mutable_retry_policy()->mutable_max_backoff()->set_seconds(9);
       }},
      {"retry_policy.multiplier", "exponential",
       [](auto& s) {
         s.mutable_retry_policy()->set_backoff(v1::BACKOFF_LINEAR);
         s.mutable_retry_policy()->set_multiplier(2);
       }},
  };
  for (const Case& one : cases) {
    SCOPED_TRACE(one.field);
    v1::CreateQueueRequest create;
    create.mutable_queue()->set_name("mail");
    one.change(*create.mutable_queue()->mutable_settings());
    v1::UpdateQueueRequest update = Update();
    one.change(*update.mutable_queue()->mutable_settings());
    for (const absl::Status& status : {ToCommand(create, kLimits).status(), ToCommand(update, kLimits).status()}) {
      EXPECT_EQ(status.code(), absl::StatusCode::kInvalidArgument);
      EXPECT_EQ(FieldOf(status), std::string("queue.settings.") + one.field);
      EXPECT_NE(std::string(status.message()).find(one.says), std::string::npos) << status;
    }
  }
}

TEST(ConvertQueueTest, LimitsAreTakenAndZeroEndsThem) {
  v1::UpdateQueueRequest request = Update();
  request.mutable_queue()->mutable_settings()->set_max_waiting(5);
  QueueSettingsChange change = ToCommand(request, kLimits)->settings;
  EXPECT_EQ(change.max_waiting, std::optional<uint64_t>(5));
  EXPECT_FALSE(change.max_waiting_bytes || change.drop_oldest);
  request = Update();
  request.mutable_queue()->mutable_settings()->set_overflow_policy(v1::OVERFLOW_POLICY_DROP_OLDEST);
  for (const char* path : {"settings.max_waiting", "settings.max_waiting_bytes", "settings.overflow_policy"}) {
    request.mutable_update_mask()->add_paths(path);
  }
  change = ToCommand(request, kLimits)->settings;
  EXPECT_FALSE(change.max_waiting || change.max_waiting_bytes);
  EXPECT_TRUE(change.reset.Has(Setting::kMaxWaiting) && change.reset.Has(Setting::kMaxWaitingBytes));
  EXPECT_EQ(change.drop_oldest, std::optional<bool>(true));
  request.mutable_queue()->mutable_settings()->set_overflow_policy(v1::OVERFLOW_POLICY_REJECT);
  EXPECT_EQ(ToCommand(request, kLimits)->settings.drop_oldest, std::optional<bool>(false));
}

TEST(ConvertQueueTest, MaskChoosesTheSettings) {
  v1::UpdateQueueRequest request = Update();
  request.mutable_queue()->mutable_settings()->mutable_run_timeout()->set_seconds(60);
  request.mutable_queue()->mutable_settings()->mutable_dead_retention()->set_seconds(70);
  request.mutable_update_mask()->add_paths("settings.run_timeout");
  request.mutable_update_mask()->add_paths("settings.result_retention");
  const QueueSettingsChange change = ToCommand(request, kLimits)->settings;
  EXPECT_EQ(change.run_timeout, std::optional<Span>(60 * kSecond));
  EXPECT_EQ(change.reset, SettingSet::Of(Setting::kResultRetention));
  EXPECT_FALSE(change.dead_retention.has_value());
}

TEST(ConvertQueueTest, MaskOfAllSettingsResetsAll) {
  v1::UpdateQueueRequest request = Update();
  request.mutable_update_mask()->add_paths("settings");
  const QueueSettingsChange change = ToCommand(request, kLimits)->settings;
  EXPECT_EQ(change.reset, SettingSet::All());
}

TEST(ConvertQueueTest, CancelledRetentionIsSetAndLeftOutAgain) {
  v1::UpdateQueueRequest request = Update();
  request.mutable_queue()->mutable_settings()->mutable_cancelled_retention()->set_seconds(60);
  QueueView view;
  view.settings.cancelled_retention = *ToCommand(request, kLimits)->settings.cancelled_retention;
  EXPECT_EQ(view.settings.cancelled_retention, std::optional<Span>(60 * kSecond));
  v1::Queue queue;
  ToProto(view, Rates(), 0, &queue);
  EXPECT_EQ(queue.settings().cancelled_retention().seconds(), 60);
  view.settings.cancelled_retention.reset();
  queue.Clear();
  ToProto(view, Rates(), 0, &queue);
  EXPECT_FALSE(queue.settings().has_cancelled_retention());
}

TEST(ConvertQueueTest, KeysAndGroupsAreSettings) {
  v1::UpdateQueueRequest request = Update();
  v1::QueueSettings& settings = *request.mutable_queue()->mutable_settings();
  settings.set_dead_key_policy(v1::DEAD_KEY_POLICY_BLOCK);
  auto& weights = *settings.mutable_group_weights();
  weights["a"] = 0.001;
  weights["b"] = 1'000;
  const QueueSettingsChange change = ToCommand(request, kLimits)->settings;
  EXPECT_EQ(change.dead_blocks_key, std::optional<bool>(true));
  EXPECT_EQ(*change.group_weights, (std::map<std::string, double>{{"a", 0.001}, {"b", 1'000}}));
  for (const double wrong : {0.0, -1.0, 1'000.1, std::numeric_limits<double>::quiet_NaN()}) {
    weights["b"] = wrong;
    EXPECT_EQ(FieldOf(ToCommand(request, kLimits).status()), "queue.settings.group_weights") << wrong;
  }
  weights["b"] = 1;
  weights[""] = 1;
  EXPECT_EQ(FieldOf(ToCommand(request, kLimits).status()), "queue.settings.group_weights") << "a group without a name";
  weights.clear();
  for (int i = 0; i < 1'001; ++i) weights[std::to_string(i)] = 1;
  EXPECT_EQ(FieldOf(ToCommand(request, kLimits).status()), "queue.settings.group_weights") << "too many";
  weights.clear();
  settings.set_dead_key_policy(static_cast<v1::DeadKeyPolicy>(77));
  EXPECT_EQ(FieldOf(ToCommand(request, kLimits).status()), "queue.settings.dead_key_policy");
}

TEST(ConvertQueueTest, KeysAreNamedWithTheirQueue) {
  v1::ReleaseKeyRequest release;
  release.set_queue("mail");
  EXPECT_EQ(FieldOf(ToCommand(release, kLimits).status()), "key");
  release.set_key("k");
  EXPECT_EQ(ToCommand(release, kLimits)->key, "k");
  v1::ListKeysRequest list;
  EXPECT_EQ(FieldOf(ToCommand(list, kLimits).status()), "queue");
  list.set_queue("mail");
  EXPECT_EQ(ToCommand(list, kLimits)->limit, 100u);
  list.set_page_size(1'001);
  EXPECT_EQ(FieldOf(ToCommand(list, kLimits).status()), "page_size");
}

TEST(ConvertQueueTest, APauseIsOfOnePartAndForATime) {
  v1::PauseQueueRequest request;
  EXPECT_EQ(FieldOf(ToCommand(request, kLimits).status()), "name");
  request.set_name("mail");
  auto command = ToCommand(request, kLimits);
  ASSERT_TRUE(command.ok()) << command.status();
  EXPECT_EQ(command->verb, QueueVerb::kPause);
  EXPECT_EQ(command->part, QueuePart());
  EXPECT_EQ(command->duration, 0);

  request.set_type("no name");
  EXPECT_EQ(FieldOf(ToCommand(request, kLimits).status()), "type");
  request.set_type("send");
  EXPECT_EQ(ToCommand(request, kLimits)->part, (QueuePart{CoolScope::kType, "send"}));
  request.set_group("");
  EXPECT_EQ(FieldOf(ToCommand(request, kLimits).status()), "group");
  request.set_group("tenant 7");
  EXPECT_EQ(ToCommand(request, kLimits)->part, (QueuePart{CoolScope::kGroup, "tenant 7"}));
  request.set_key("");
  EXPECT_EQ(FieldOf(ToCommand(request, kLimits).status()), "key");
  request.set_key(std::string(kLimits.key + 1, 'k'));
  EXPECT_EQ(FieldOf(ToCommand(request, kLimits).status()), "key");
  request.set_key("customer 7");
  EXPECT_EQ(ToCommand(request, kLimits)->part, (QueuePart{CoolScope::kKey, "customer 7"}));

  request.mutable_duration();  // 0 s
  EXPECT_EQ(FieldOf(ToCommand(request, kLimits).status()), "duration");
  request.mutable_duration()->set_seconds(-1);
  EXPECT_EQ(FieldOf(ToCommand(request, kLimits).status()), "duration");
  request.mutable_duration()->set_seconds(366 * 24 * 3'600);
  EXPECT_EQ(FieldOf(ToCommand(request, kLimits).status()), "duration");
  request.mutable_duration()->set_seconds(30);
  EXPECT_EQ(ToCommand(request, kLimits)->duration, 30 * kSecond);

  v1::ResumeQueueRequest resume;
  EXPECT_EQ(FieldOf(ToCommand(resume, kLimits).status()), "name");
  resume.set_name("mail");
  EXPECT_EQ(ToCommand(resume, kLimits)->part, QueuePart());
  resume.set_group("");
  EXPECT_EQ(FieldOf(ToCommand(resume, kLimits).status()), "group");
  resume.set_group("tenant 7");
  EXPECT_EQ(ToCommand(resume, kLimits)->verb, QueueVerb::kResume);
  EXPECT_EQ(ToCommand(resume, kLimits)->part, (QueuePart{CoolScope::kGroup, "tenant 7"}));
}

TEST(ConvertQueueTest, WhatIsPausedIsToldByItsNameAndUntilWhen) {
  QueueView queue;
  queue.paused = true;
  queue.pauses = {{QueuePart(), kNever, false},
                  {{CoolScope::kType, "send"}, 5 * kSecond, true},
                  {{CoolScope::kGroup, "g"}, 6 * kSecond, false},
                  {{CoolScope::kKey, "k"}, kNever, false}};
  v1::Queue out;
  ToProto(queue, Rates(), 0, &out);
  EXPECT_TRUE(out.paused());
  ASSERT_EQ(out.pauses_size(), 4);
  EXPECT_EQ(out.pauses(0).part_case(), v1::QueuePause::PART_NOT_SET);
  EXPECT_FALSE(out.pauses(0).has_end_time());
  EXPECT_EQ(out.pauses(1).type(), "send");
  EXPECT_EQ(out.pauses(1).end_time().seconds(), 5);
  EXPECT_TRUE(out.pauses(1).cooled());
  EXPECT_EQ(out.pauses(2).group(), "g");
  EXPECT_FALSE(out.pauses(2).cooled());
  EXPECT_EQ(out.pauses(3).key(), "k");
}

TEST(ConvertQueueTest, UnknownPathOfAMaskIsNamed) {
  for (const char* path :
       {"settings.colour", "name", "paused", "settings.retry_policy.colour", "settings.group_weights.", ""}) {
    v1::UpdateQueueRequest request = Update();
    request.mutable_update_mask()->add_paths("settings.run_timeout");
    request.mutable_update_mask()->add_paths(path);
    EXPECT_EQ(FieldOf(ToCommand(request, kLimits).status()), "update_mask.paths[1]") << path;
  }
}

TEST(ConvertQueueTest, DeadTasksAreLimited) {
  v1::RedriveDeadTasksRequest request;
  EXPECT_EQ(FieldOf(ToCommand(request, kLimits).status()), "queue");
  request.set_queue("mail");
  EXPECT_EQ(ToCommand(request, kLimits)->limit, 1'000u);
  request.set_limit(10'000);
  EXPECT_EQ(ToCommand(request, kLimits)->limit, 10'000u);
  request.set_limit(10'001);
  EXPECT_EQ(FieldOf(ToCommand(request, kLimits).status()), "limit");
  request.set_limit(1);
  request.set_type("no name");
  EXPECT_EQ(FieldOf(ToCommand(request, kLimits).status()), "type");
  EXPECT_EQ(FieldOf(ToCommand(v1::DrainWorkerRequest(), kLimits).status()), "worker");
}

TEST(ConvertQueueTest, TotalsAddUpAndKeepTheOldestAge) {
  QueueView a;
  a.counters.available = 2;
  a.oldest_available = 90 * kSecond;
  QueueView b;
  b.counters.available = 3;
  b.oldest_available = 40 * kSecond;
  QueueView empty;
  v1::QueueStats totals;
  for (const QueueView& queue : {a, b, empty}) AddToTotals(queue, 100 * kSecond, &totals);
  EXPECT_EQ(totals.available(), 5u);
  EXPECT_EQ(totals.oldest_age().seconds(), 60);
}

TEST(ConvertQueueTest, WhenItIsDrainedIsToldIfSomebodyCanTell) {
  QueueView queue;
  v1::Queue told;
  ToProto(queue, Rates(), 100 * kSecond, &told);
  EXPECT_FALSE(told.stats().has_drained_in());
  queue.drained_in = {90 * kSecond, 60 * kSecond, 125'500 * kMilli};
  ToProto(queue, Rates(), 100 * kSecond, &told);
  EXPECT_EQ(told.stats().drained_in().ShortDebugString(),
            "expected { seconds: 90 } low { seconds: 60 } high { seconds: 125 nanos: 500000000 }");
}

TEST(FieldsTest, TimesBefore1970KeepTheirNanosPositive) {
  google::protobuf::Timestamp timestamp;
  SetTimestamp(-1, &timestamp);
  EXPECT_EQ(timestamp.seconds(), -1);
  EXPECT_EQ(timestamp.nanos(), 999'999'000);
}

TEST(FieldsTest, TheLastMomentOfTheYear9999CanBeShown) {
  google::protobuf::Timestamp last;
  last.set_seconds(253'402'300'799);
  last.set_nanos(999'999'900);
  const auto time = CheckTime(FieldPath("time"), last);  // rounds up
  ASSERT_TRUE(time.ok()) << time.status();
  google::protobuf::Timestamp shown;
  SetTimestamp(*time, &shown);
  EXPECT_EQ(shown.seconds(), 253'402'300'800);
}

TEST(FieldsTest, CutTextKeepsWholeCharactersAndItsLimit) {
  const std::string text = "\xE2\x82\xAC\xE2\x82\xAC\xE2\x82\xAC";  // three times three bytes
  EXPECT_EQ(CutEnd(text, 8).size(), 6u);
  EXPECT_EQ(CutEnd(text, 9), text);
  std::string longer;
  for (int i = 0; i < 1'000; ++i) longer += text;
  for (size_t size_max = 40; size_max < 80; ++size_max) {
    const std::string cut = CutMiddle(longer, size_max);
    EXPECT_LE(cut.size(), size_max);
    EXPECT_NE(cut.find("bytes cut"), std::string::npos);
    EXPECT_EQ(static_cast<unsigned char>(cut[0]), 0xE2);
  }
}

}  // namespace
}  // namespace penstock::broker
