#include "broker/core/cursors/source_table.h"

#include <algorithm>
#include <utility>

#include "broker/core/cursors/gaps.h"
#include "broker/core/state/checkpoint.h"
#include "common/status.h"
#include "common/status_details.h"
#include "fmt/format.h"

namespace penstock::broker::cursors {
namespace {

constexpr Span kReportLifetime = 30 * kSecond;
constexpr size_t kRelaysMax = 32;

std::pair<SourceState, bool> Severity(const RelayReport& report) { return {report.state, !report.message.empty()}; }

}  // namespace

absl::Status SourceTable::Restore(const StoreReader& store) {
  const auto load = [this](std::string_view key, std::string_view value) -> absl::Status {
    ASSIGN_OR_RETURN(const records::SourceRecord record, OpenRecord<records::SourceRecord>(key, value));
    entries_[CursorId(record.name(), record.queue())].record = record;
    return absl::OkStatus();
  };
  return ScanEach(store, Family::kIndex, context_.keys.First('H'), context_.keys.Past('H'), load);
}

absl::Status SourceTable::Apply(const SourceCommand& command) {
  if (command.verb == SourceVerb::kReport) return Report(command);
  const std::string id = CursorId(command.name, command.queue);
  const auto found = entries_.find(id);
  if (found == entries_.end()) {
    return absl::NotFoundError(fmt::format("source {} of queue {} not found", command.name, command.queue));
  }
  if (command.verb == SourceVerb::kDelete) {
    Delete(id);
    return absl::OkStatus();
  }
  records::SourceRecord& record = found->second.record;
  AcknowledgeGaps(command.last_gap, &record);
  Write(record);
  return absl::OkStatus();
}

Page SourceTable::List(const ListCommand& command) {
  Page page;
  const std::string prefix = command.name.empty() ? std::string() : CursorId(command.name, "");
  for (auto it = entries_.upper_bound(std::max(command.after, prefix));
       it != entries_.end() && it->first.starts_with(prefix); ++it) {
    if (command.visible != nullptr && !command.visible(it->second.record.queue())) continue;
    page.more = page.sources.size() == command.limit;
    if (page.more) break;
    page.sources.push_back(View(it->second, /*detailed=*/true));
  }
  return page;
}

std::vector<Source> SourceTable::Summarize() {
  std::vector<Source> sources;
  sources.reserve(entries_.size());
  for (auto& [id, entry] : entries_) sources.push_back(View(entry, /*detailed=*/false));
  return sources;
}

absl::Status SourceTable::Report(const SourceCommand& command) {
  const SourceReport& report = *command.report;
  const std::string id = CursorId(command.name, command.queue);
  const bool is_new = !entries_.contains(id);
  if (is_new && report.stopping && report.gaps.empty()) return absl::OkStatus();
  if (is_new) RETURN_IF_ERROR(Register(command));
  Entry& entry = entries_[id];
  if (is_new || !report.gaps.empty() || entry.record.kind() != report.kind) {
    entry.record.set_kind(report.kind);
    entry.record.set_multi_queue(report.multi_queue);
    for (const std::string& gap : report.gaps) AddGap(gap, context_.WallNow(), &entry.record);
    Write(entry.record);
  }
  entry.reported = true;
  std::erase_if(entry.heartbeats, [&](const Heartbeat& old) { return old.report.instance == report.relay.instance; });
  if (report.stopping) return absl::OkStatus();
  if (entry.heartbeats.size() == kRelaysMax) entry.heartbeats.erase(entry.heartbeats.begin());
  entry.heartbeats.push_back({report.relay, context_.now.wall});
  return absl::OkStatus();
}

absl::Status SourceTable::Register(const SourceCommand& command) {
  const SourceReport& report = *command.report;
  records::SourceRecord record;
  // The queue of an outbox follows its relay's permissions. When those change, the source moves with its gaps.
  const std::string prefix = CursorId(command.name, "");
  for (auto it = entries_.lower_bound(prefix); it != entries_.end() && it->first.starts_with(prefix); ++it) {
    const records::SourceRecord& old = it->second.record;
    if (report.multi_queue && old.multi_queue() && old.reporter() == report.reporter) record = old;
  }
  const auto usage = [this](tenancy::SharedLimit::Count count) {
    for (const auto& [id, entry] : entries_) count(entry.record.queue(), 1);
  };
  if (!record.name().empty()) {
    Delete(CursorId(record.name(), record.queue()));
  } else if (!limit_.Admits(command.queue, entries_.size(), 1, usage)) {
    return LimitReached("limits.cursors",
                        fmt::format("the limit of {} sources has been reached; delete some, or raise limits.cursors",
                                    context_.options.max_cursors));
  }
  record.set_queue(command.queue);
  record.set_name(command.name);
  record.set_reporter(report.reporter);
  entries_[CursorId(command.name, command.queue)].record = std::move(record);
  return absl::OkStatus();
}

Source SourceTable::View(Entry& entry, bool detailed) {
  const Time now = context_.now.wall;
  if (!grace_end_) grace_end_ = now + kReportLifetime;  // the API requests a status every second
  const bool in_grace = !entry.reported && now < *grace_end_;
  std::erase_if(entry.heartbeats, [now](const Heartbeat& old) { return now - old.time >= kReportLifetime; });

  const records::SourceRecord& record = entry.record;
  Source source = {record.queue(), record.name(), record.kind(), record.multi_queue()};
  for (const records::SourceRecord::Gap& gap : record.gaps()) {
    if (detailed || &gap == &*record.gaps().rbegin()) source.gaps.push_back({gap.number(), gap.time(), gap.message()});
  }
  if (entry.heartbeats.empty()) {
    source.state = in_grace ? SourceState::kStarting : SourceState::kDown;
    source.message =
        in_grace ? "no relay has reported since the broker started"
                 : fmt::format(
                       "no relay is reporting; start one, or run `penstock source delete {}` if the source was removed",
                       record.name());
    return source;
  }
  // A relay that is up may only be on standby, or read other partitions, so it does not hide one that fails.
  const RelayReport* worst = &entry.heartbeats.front().report;
  size_t up = 0;
  for (const Heartbeat& heartbeat : entry.heartbeats) {
    if (Severity(heartbeat.report) > Severity(*worst)) worst = &heartbeat.report;
    if (heartbeat.report.state == SourceState::kUp) ++up;
    if (detailed) source.relays.push_back(heartbeat.report);
  }
  source.state = worst->state;
  source.message = worst->message;
  if (up > 0 && worst->state != SourceState::kUp) {
    source.message += fmt::format(" (on {}; {} of {} relays up)", worst->instance, up, entry.heartbeats.size());
  }
  return source;
}

void SourceTable::Write(const records::SourceRecord& record) {
  context_.Put(Family::kIndex, context_.keys.Source(CursorId(record.name(), record.queue())), record);
  context_.effects.needs_sync = true;
}

void SourceTable::Delete(const std::string& id) {
  entries_.erase(id);
  context_.commit.Delete(Family::kIndex, context_.keys.Source(id));
  context_.effects.needs_sync = true;
}

}  // namespace penstock::broker::cursors
