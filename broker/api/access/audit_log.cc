#include "broker/api/access/audit_log.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "broker/api/access/withhold.h"
#include "broker/api/erasure/redact.h"
#include "broker/api/fields.h"
#include "common/coding.h"
#include "common/logging.h"
#include "common/text.h"
#include "fmt/format.h"
#include "fmt/ranges.h"
#include "google/protobuf/util/json_util.h"

namespace penstock::broker {
namespace {

constexpr size_t kAuditQueuesMax = 10;
constexpr size_t kAuditNameBytes = 256;
constexpr size_t kAuditRequestBytes = 2 << 10;
constexpr int kRefusalsASecond = 10;
constexpr int kCooldownsPerHour = 100;
constexpr size_t kExpiredAtOnce = 10'000;
constexpr char kAuditKind = static_cast<char>(ApiRecord::kAuditEntry);

std::string IdOfPosition(uint64_t position) {
  std::string id;
  PutBig64(&id, position);
  return id;
}

uint64_t PositionOfKey(std::string_view key) { return Decoder(key.substr(2)).Big64(); }

// Counts, and the ids of what was made.
std::string SummaryOf(const google::protobuf::Message& response) {
  const google::protobuf::Reflection& values = *response.GetReflection();
  std::vector<std::string> parts;
  for (int i = 0; i < response.GetDescriptor()->field_count(); ++i) {
    const google::protobuf::FieldDescriptor* field = response.GetDescriptor()->field(i);
    if (field->is_repeated()) continue;
    if (field->cpp_type() == google::protobuf::FieldDescriptor::CPPTYPE_UINT64) {
      parts.push_back(fmt::format("{}={}", field->name(), values.GetUInt64(response, field)));
    } else if (field->name() == "task_id") {
      parts.push_back("task_id=" + values.GetString(response, field));
    } else if (field->message_type() == v1::EnqueueResult::descriptor()) {
      parts.push_back(SummaryOf(values.GetMessage(response, field)));
    } else if (field->message_type() == v1::RelatedTasks::descriptor()) {
      const google::protobuf::Message& related = values.GetMessage(response, field);
      if (related.ByteSizeLong() > 0) parts.push_back("related: " + SummaryOf(related));
    } else if (field->name() == "job") {
      const google::protobuf::Message& job = values.GetMessage(response, field);
      parts.push_back("job_id=" + job.GetReflection()->GetString(job, job.GetDescriptor()->FindFieldByName("job_id")));
    }
  }
  return fmt::format("{}", fmt::join(parts, " "));
}

}  // namespace

v1::AuditEntry MakeAuditEntry(std::string_view method, std::string_view who, const Caller& caller,
                              const std::vector<std::string>& queues, const google::protobuf::Message& request,
                              const google::protobuf::Message* response, const absl::Status& status) {
  v1::AuditEntry entry;
  entry.set_who(std::string(who));
  entry.set_address(caller.address);
  entry.set_via(std::string(caller.via));
  entry.set_method(std::string(method.substr(method.rfind('.') + 1)));
  for (const std::string& queue : queues) {
    const bool known = std::count(entry.queues().begin(), entry.queues().end(), queue) > 0;
    if (known || queue == kAllQueues) continue;
    if (entry.queues().size() >= int{kAuditQueuesMax}) {
      // The request may name queues of other teams that the list has no room for.
      *entry.mutable_queues()->rbegin() = std::string(kAllQueues);
      break;
    }
    entry.add_queues(std::string(CutEnd(queue, kAuditNameBytes)));
  }
  const std::unique_ptr<google::protobuf::Message> shown(request.New());
  shown->CopyFrom(request);
  WithholdAllPayloads(shown.get());
  erasure::RedactRequest(shown.get());
  std::string json;
  // A refused request may hold what JSON cannot say, such as a time in the year 20000.
  if (!google::protobuf::util::MessageToJsonString(*shown, &json).ok()) json = "(cannot be shown)";
  entry.set_request(std::string(CutEnd(json, kAuditRequestBytes)));
  entry.set_outcome(absl::AsciiStrToLower(absl::StatusCodeToString(status.code())));
  if (response == nullptr && status.ok()) entry.set_outcome("started");
  if (response != nullptr) entry.set_result(SummaryOf(*response));
  return entry;
}

v1::AuditEntry MakeAuditEvent(std::string_view event, std::string_view who, const Caller& caller,
                              const std::vector<std::string>& queues, const google::protobuf::Message& details) {
  v1::AuditEntry entry = MakeAuditEntry(event, who, caller, queues, details, nullptr, absl::OkStatus());
  entry.set_outcome("ok");
  return entry;
}

int AuditLog::TakeCooldownAllowance(const std::string& queue) {
  const Time hour = context_.WallNow() / kHour;
  MutexLock lock(mu_);
  if (std::exchange(cooldowns_hour_, hour) != hour) cooldowns_left_.clear();
  int& left = cooldowns_left_.try_emplace(queue, kCooldownsPerHour).first->second;
  return left == 0 ? 0 : left--;
}

void AuditLog::EnterEngine() {
  const std::unique_ptr<StoreReader> store = context_.door.Snapshot();
  if (store == nullptr) return;
  const Keys keys(context_.partition);
  uint64_t last = 0;
  const absl::Status read =
      store->ScanBackward(Family::kMeta, keys.First(kAuditKind), keys.Past(kAuditKind), [&](auto key, auto) {
        last = PositionOfKey(key);
        return false;
      });
  if (!read.ok()) LogFor("audit").error("cannot read the audit log: {}", ToStd(read.message()));
  MutexLock lock(mu_);
  last_stored_ = last;
  last_given_ = std::max(last_given_, last);
}

void AuditLog::Add(v1::AuditEntry entry, std::function<void()> done) {
  const Time now = context_.ReadingNow().now;
  bool dropped = false;
  {
    MutexLock lock(mu_);
    if (entry.outcome() == "permission_denied") {
      if (std::exchange(refusals_second_, now / kSecond) != now / kSecond) refusals_ = 0;
      dropped = ++refusals_ > kRefusalsASecond;
    }
    if (!dropped) {
      waiting_.push_back({std::move(entry), now, done});
      if (std::exchange(storing_, true)) return;
    }
  }
  dropped ? done() : StoreWaiting();
}

void AuditLog::StoreWaiting() {
  std::vector<Waiting> batch;
  uint64_t position = 0;
  {
    MutexLock lock(mu_);
    batch = std::exchange(waiting_, {});
    position = std::exchange(last_given_, last_given_ + batch.size());
  }
  PutRecordsCommand command = {{}, ApiRecord::kAuditEntry, {}};
  size_t bytes = kSmallCommandBytes;
  for (const Waiting& one : batch) {
    records::AuditRecord record;
    record.set_time(one.time);
    record.set_entry(one.entry.SerializeAsString());
    command.records.push_back({IdOfPosition(++position), record.SerializeAsString()});
    bytes += command.records.back().body.size();
  }
  Ask(context_.door, context_.tickets, std::move(command), bytes,
      [this, batch = std::move(batch), position](const Reply& reply) { OnStored(batch, position, reply.status); });
}

void AuditLog::OnStored(const std::vector<Waiting>& stored, uint64_t last, const absl::Status& status) {
  std::vector<std::weak_ptr<std::function<void()>>> followers;
  bool more = false;
  {
    MutexLock lock(mu_);
    if (status.ok()) {
      last_stored_ = last;
      followers = std::exchange(followers_, {});
    }
    more = storing_ = !waiting_.empty();
  }
  if (more) StoreWaiting();
  for (const auto& follower : followers) {
    if (const auto wake = follower.lock()) (*wake)();
  }
  for (const Waiting& one : stored) {
    if (!status.ok()) LogUnstored(one.entry, status);
    one.done();
  }
}

void AuditLog::LogUnstored(const v1::AuditEntry& entry, const absl::Status& why) {
  LogFor("audit").warn("cannot store an audit entry error=\"{}\" {}", ToStd(why.message()), entry.ShortDebugString());
}

void AuditLog::Expire() {
  const Time now = context_.ReadingNow().now;
  uint64_t last = 0;
  {
    MutexLock lock(mu_);
    last = last_stored_;
    if (std::exchange(expiry_failed_, false)) {
      first_kept_ = 0;
      next_expiry_ = 0;
    }
  }
  const uint64_t too_many = last - std::min(last, options_.entries_max);
  if (first_kept_ >= last || (now < next_expiry_ && first_kept_ > too_many)) return;
  const std::unique_ptr<StoreReader> store = context_.door.Snapshot();
  if (store == nullptr) return;
  const Keys keys(context_.partition);
  PutRecordsCommand command = {{}, ApiRecord::kAuditEntry, {}};
  bool found = false;
  // The newest entry always stays, so that no position is given twice.
  const absl::Status read = store->Scan(
      Family::kMeta, keys.OfApi(ApiRecord::kAuditEntry, IdOfPosition(first_kept_)),
      keys.OfApi(ApiRecord::kAuditEntry, IdOfPosition(last)), [&](std::string_view key, std::string_view value) {
        const absl::StatusOr<records::AuditRecord> record = OpenRecord<records::AuditRecord>(key, value);
        found = true;
        first_kept_ = PositionOfKey(key);
        next_expiry_ = record.ok() ? record->time() + options_.retention : now;
        if (first_kept_ > too_many && now < next_expiry_) return false;
        crowded_ = now < next_expiry_;
        command.records.push_back({IdOfPosition(first_kept_++), ""});
        next_expiry_ = now;
        return command.records.size() < kExpiredAtOnce;
      });
  if (!read.ok()) {
    LogFor("audit").error("cannot read the audit log: {}", ToStd(read.message()));
    next_expiry_ = now + kMinute;
  } else if (!found) {
    // It must not look every second: RocksDB writes the new files of a backlog anew when a snapshot is released.
    first_kept_ = last;
  }
  if (command.records.empty()) return;
  const size_t bytes = kSmallCommandBytes + command.records.size() * sizeof(PutRecordsCommand::Record);
  Ask(context_.door, context_.tickets, std::move(command), bytes, [this](const Reply& reply) {
    MutexLock lock(mu_);
    // A paused fork deletes nothing, however often it is asked.
    expiry_failed_ |= !reply.status.ok() && !absl::IsFailedPrecondition(reply.status);
  });
}

uint64_t AuditLog::last_position() const {
  MutexLock lock(mu_);
  return last_stored_;
}

void AuditLog::WhenBeyond(uint64_t position, const std::shared_ptr<std::function<void()>>& wake) {
  {
    MutexLock lock(mu_);
    if (last_stored_ <= position) {
      std::erase_if(followers_, [](const auto& follower) { return follower.expired(); });
      followers_.push_back(wake);
      return;
    }
  }
  (*wake)();
}

absl::Status AuditLog::Scan(const TaskReader& reader, uint64_t position, bool backward,
                            absl::FunctionRef<bool(v1::AuditEntry entry)> visit) {
  const auto take = [&](std::string_view key, std::string_view value) {
    const absl::StatusOr<records::AuditRecord> record = OpenRecord<records::AuditRecord>(key, value);
    v1::AuditEntry entry;
    // One entry that cannot be read does not hide the others, and is not hidden itself.
    if (!record.ok() || !entry.ParseFromString(record->entry())) entry.set_outcome("data_loss");
    entry.set_position(PositionOfKey(key));
    if (record.ok()) SetTimestamp(reader.ToWall(record->time()), entry.mutable_time());
    return visit(std::move(entry));
  };
  const Keys& keys = reader.keys();
  const std::string at = keys.OfApi(ApiRecord::kAuditEntry, IdOfPosition(position));
  if (backward) return reader.store().ScanBackward(Family::kMeta, keys.First(kAuditKind), at, take);
  return reader.store().Scan(Family::kMeta, at + '\0', keys.Past(kAuditKind), take);
}

}  // namespace penstock::broker
