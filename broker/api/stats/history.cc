#include "broker/api/stats/history.h"

#include <algorithm>
#include <utility>

#include "broker/storage/records.h"
#include "common/coding.h"

namespace penstock::broker::stats {
namespace {

constexpr char kRecordKind = static_cast<char>(ApiRecord::kStats);

// Slots are numbered across all rings. A ring also holds the partial intervals at both ends of its retention.
uint32_t SlotNumber(size_t tier, Time time) {
  const Tier& of = kTiers[tier];
  return static_cast<uint32_t>(tier << 16 | static_cast<size_t>(time / of.step % (of.retention / of.step + 1)));
}

}  // namespace

absl::Status History::Load(const StoreReader& store, const Keys& keys) {
  absl::Status first_error;
  const auto load = [&](std::string_view key, std::string_view value) {
    const uint32_t number = Decoder(key.substr(2)).Big32();
    absl::StatusOr<records::StatsRecord> record = OpenRecord<records::StatsRecord>(key, value);
    if (record.ok()) {
      has_data_ |= !record->interval().empty();
      slots_[number] = {record->time(), std::make_shared<const std::string>(std::move(*record->mutable_interval()))};
    } else {
      first_error.Update(record.status());
      corrupt_.insert(number);
    }
    return true;
  };
  const absl::Status scanned = store.Scan(Family::kMeta, keys.First(kRecordKind), keys.Past(kRecordKind), load);
  load_failed_ = !scanned.ok();
  return load_failed_ ? scanned : first_error;
}

const History::Slot* History::Find(size_t tier, Time time) const {
  const auto found = slots_.find(SlotNumber(tier, time));
  const Span step = kTiers[tier].step;
  return found != slots_.end() && found->second.time / step == time / step ? &found->second : nullptr;
}

void History::Open(size_t tier, Time time) {
  Seal(tier);
  // Only the first interval after Load can have lost counts with its slot. Later ones replace expired records.
  if (open_[tier].time != kNever) corrupt_.erase(SlotNumber(tier, time));
  const Slot* slot = Find(tier, time);
  // A previous leader may have begun this interval.
  std::optional<Interval> begun = slot == nullptr ? std::nullopt : Interval::Decode(*slot->interval);
  open_[tier] = {slot == nullptr ? time : slot->time, std::move(begun).value_or(Interval()), /*changed=*/true};
}

void History::Seal(size_t tier) {
  OpenInterval& open = open_[tier];
  if (!std::exchange(open.changed, false)) return;
  const uint32_t number = SlotNumber(tier, open.time);
  slots_[number] = {open.time, std::make_shared<const std::string>(open.interval.Encode())};
  unsaved_.insert(number);
}

void History::Add(Sample sample, const Backlogs* backlogs, const TenantOf& tenant_of) {
  // An interval names queues and types in their order of arrival.
  std::stable_sort(sample.types.begin(), sample.types.end(), [](const Sample::Type& a, const Sample::Type& b) {
    return a.tally.outcomes() > b.tally.outcomes();
  });
  const bool has_data = !sample.empty() || (backlogs != nullptr && backlogs->available() > 0);
  has_data_ |= has_data;
  for (size_t tier = 0; tier < kTiers.size(); ++tier) {
    OpenInterval& open = open_[tier];
    if (open.time / kTiers[tier].step != sample.time / kTiers[tier].step) Open(tier, sample.time);
    open.interval.Add(sample, backlogs, tenant_of);
    open.changed |= has_data;
  }
}

History::Excerpt History::Read(Time start, Time end, Time now) {
  size_t tier = kTiers.size() - 1;
  while (tier > 0 && now - start > kTiers[tier].retention) --tier;
  Seal(tier);
  const Span step = kTiers[tier].step;
  Excerpt excerpt;
  excerpt.step = step;
  excerpt.start = std::max({start, now - kRetention, Time{0}}) / step * step;
  excerpt.end = std::min(now, (end + step - 1) / step * step);
  excerpt.incomplete = load_failed_;
  for (Time time = excerpt.start; time < end || time == now; time += step) {
    if (const Slot* slot = Find(tier, time)) excerpt.slots.push_back({time, slot->interval});
    excerpt.incomplete |= corrupt_.contains(SlotNumber(tier, time));
  }
  // Rates are not averaged over the time before recording began.
  Time first = std::min(excerpt.end, open_[0].time);
  for (const auto& [number, slot] : slots_) first = std::min(first, slot.time);
  excerpt.start = std::max(excerpt.start, first);
  return excerpt;
}

std::vector<PutRecordsCommand::Record> History::BeginSave(size_t bytes_max) {
  for (size_t tier = 0; tier < kTiers.size(); ++tier) Seal(tier);
  std::vector<PutRecordsCommand::Record> batch;
  for (size_t bytes = 0; !unsaved_.empty() && bytes < bytes_max; bytes += batch.back().body.size()) {
    const uint32_t number = *unsaved_.begin();
    saving_.insert(unsaved_.extract(number));
    const Slot& slot = slots_.at(number);
    records::StatsRecord record;
    record.set_time(slot.time);
    record.set_interval(*slot.interval);
    batch.push_back({"", record.SerializeAsString()});
    PutBig32(&batch.back().id, number);
  }
  return batch;
}

void History::EndSave(bool succeeded) {
  if (!succeeded) unsaved_.merge(saving_);
  saving_.clear();
}

}  // namespace penstock::broker::stats
