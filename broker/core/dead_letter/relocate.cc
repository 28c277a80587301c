#include "broker/core/dead_letter/relocate.h"

#include "broker/core/dead_letter/overview.h"
#include "google/protobuf/io/coded_stream.h"
#include "google/protobuf/io/zero_copy_stream_impl_lite.h"
#include "google/protobuf/util/time_util.h"

namespace penstock::broker::dead_letter {

std::string Serialize(const v1::TaskSpec& spec) {
  std::string bytes;
  {
    google::protobuf::io::StringOutputStream stream(&bytes);
    google::protobuf::io::CodedOutputStream coded(&stream);
    coded.SetSerializationDeterministic(true);
    spec.SerializeToCodedStream(&coded);
  }
  return bytes;
}

bool CanRelocate(const Lifecycle::StoredTask& task) {
  const bool started = task.record && (task.record->has_steps() || !task.record->release().empty());
  return task.block != nullptr && task.extras().parent.task == 0 && !started;
}

bool HasTrustedSender(const Lifecycle::StoredTask& task) {
  return task.extras().follows_retention || IsSqsMessage(task);
}

bool ReturnsToSource(const Lifecycle::StoredTask& task, const QueueState& queue) {
  if (!task.record || queue.id == task.lane.queue) return false;
  if (task.record->has_dead_letter()) return task.record->dead_letter().queue_id() == queue.id.value();
  return SourceOf(task) == queue.name;
}

void RestoreUniqueKey(std::string_view key, const TaskTerms& terms, v1::TaskSpec* spec) {
  v1::UniqueKey& unique = *spec->mutable_unique_key();
  unique.set_key(std::string(key));
  spec->mutable_headers()->erase(kFormerUniqueKeyHeader);
  if (terms.unique_waiting) unique.set_scope(v1::UNIQUE_SCOPE_WAITING);
  if (terms.unique_window != 0) {
    *unique.mutable_window() = google::protobuf::util::TimeUtil::MicrosecondsToDuration(terms.unique_window);
  }
}

Relocated Relocate(const Lifecycle::StoredTask& task, v1::TaskSpec* spec, const QueueState& target, Span life_timeout) {
  Relocated relocated{task.extras(), {}};
  spec->set_queue(target.name);
  if (!HasTrustedSender(task)) spec->mutable_headers()->erase(kSenderHeader);

  // The terms keep the scope of the unique key, for a move back.
  if (spec->has_unique_key()) (*spec->mutable_headers())[kFormerUniqueKeyHeader] = spec->unique_key().key();
  spec->clear_unique_key();
  relocated.terms.cached = false;
  spec->clear_cache();

  relocated.terms.life_timeout = life_timeout;
  relocated.terms.follows_retention = target.metadata->message_retention != 0;
  spec->clear_life_timeout();
  if (life_timeout != 0) {
    *spec->mutable_life_timeout() = google::protobuf::util::TimeUtil::MicrosecondsToDuration(life_timeout);
  }

  if (!Lifecycle::MayExpire(task.record.get())) {
    relocated.terms.expire_time = kNever;
    spec->clear_expire_time();
    spec->clear_start_within();
  }
  relocated.spec = Serialize(*spec);
  return relocated;
}

}  // namespace penstock::broker::dead_letter
