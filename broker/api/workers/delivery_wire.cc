#include "broker/api/workers/delivery_wire.h"

#include <algorithm>
#include <string_view>

#include "broker/api/fields.h"
#include "broker/api/wire_writer.h"
#include "common/logging.h"

namespace penstock::broker {
namespace {

using Wire = v1::Delivery;

// Of a delivery everything but spec, first step and checkpoint: nine tags, six varints, an id, two times.
constexpr size_t kFixedBytesMax = 128;
// Tags and lengths of the delivery, its spec, its first step and its checkpoint.
constexpr size_t kFramingBytesMax = 24;
// Where lanes take turns, each spec lies in another block, and in no cache of the processor. So the memory is asked for
// a spec so many deliveries before it is copied.
constexpr size_t kAhead = 4;
constexpr size_t kLineBytes = 64;
constexpr size_t kAheadBytes = 8 * kLineBytes;

void Write(const Delivery& delivery, WireWriter* out) {
  char fixed[kFixedBytesMax];
  WireWriter writer(fixed);
  writer.Bytes(Wire::kTaskIdFieldNumber, delivery.task.ToString());
  writer.Number(Wire::kFencingTokenFieldNumber, delivery.token.value());
  writer.Number(Wire::kAttemptFieldNumber, delivery.attempt);
  writer.Number(Wire::kMaxAttemptsFieldNumber, delivery.max_attempts);
  writer.Time(Wire::kCreateTimeFieldNumber, delivery.create_time);
  writer.Time(Wire::kRunTimeoutFieldNumber, delivery.run_timeout);
  if (delivery.has_steps) writer.Number(Wire::kHasStepsFieldNumber, 1);
  writer.Number(Wire::kClockOffsetMicrosFieldNumber, static_cast<uint64_t>(delivery.clock_offset));
  const std::string_view written(fixed, static_cast<size_t>(writer.at() - fixed));
  size_t size = written.size() + WireWriter::SizeOfBytes(Wire::kSpecFieldNumber, delivery.spec.size());
  const std::string* const first_step = delivery.first_step.get();
  if (first_step != nullptr) size += WireWriter::SizeOfBytes(Wire::kFirstStepFieldNumber, first_step->size());
  const TaskCheckpoint* const checkpoint = delivery.checkpoint.get();
  if (checkpoint != nullptr) {
    if (!checkpoint->data.empty())
      size += WireWriter::SizeOfBytes(Wire::kCheckpointFieldNumber, checkpoint->data.size());
    size += checkpoint->follow_ups.size();
  }
  out->Message(v1::WorkResponse::kDeliveriesFieldNumber, size);
  out->Raw(written);
  out->Bytes(Wire::kSpecFieldNumber, delivery.spec);
  if (first_step != nullptr) out->Bytes(Wire::kFirstStepFieldNumber, *first_step);
  if (checkpoint == nullptr) return;
  if (!checkpoint->data.empty()) out->Bytes(Wire::kCheckpointFieldNumber, checkpoint->data);
  out->Raw(checkpoint->follow_ups);
}

}  // namespace

std::string SerializeResponse(const v1::WorkResponse& rest, absl::Span<const Delivery> deliveries) {
  size_t size_max = rest.ByteSizeLong();
  for (const Delivery& delivery : deliveries) {
    size_max += kFixedBytesMax + kFramingBytesMax + delivery.bytes();
  }
  std::string bytes;
  bytes.resize(size_max);
  WireWriter writer(
      reinterpret_cast<char*>(rest.SerializeWithCachedSizesToArray(reinterpret_cast<uint8_t*>(bytes.data()))));
  for (size_t i = 0; i < deliveries.size(); ++i) {
    const std::string_view soon = i + kAhead < deliveries.size() ? deliveries[i + kAhead].spec : "";
    for (size_t at = 0; at < std::min(soon.size(), kAheadBytes); at += kLineBytes) __builtin_prefetch(&soon[at]);
    Write(deliveries[i], &writer);
  }
  bytes.resize(static_cast<size_t>(writer.at() - bytes.data()));
  return bytes;
}

std::string SerializeResponse(const DeadTask& dead) {
  v1::WorkResponse response;
  v1::DeadTask& out = *response.add_dead_tasks();
  v1::Delivery& task = *out.mutable_task();
  if (!task.mutable_spec()->ParseFromArray(dead.task.spec.data(), static_cast<int>(dead.task.spec.size()))) {
    LogFor("rpc").error("a dead task does not reach its hook, because its spec is corrupt task={}",
                        dead.task.task.ToString());
    return "";
  }
  task.mutable_spec()->set_queue(dead.queue);
  task.set_task_id(dead.task.task.ToString());
  task.set_attempt(static_cast<int32_t>(dead.task.attempt));
  task.set_max_attempts(static_cast<int32_t>(dead.task.max_attempts));
  SetTimestamp(dead.task.create_time, task.mutable_create_time());
  task.set_clock_offset_micros(dead.task.clock_offset);
  task.set_checkpoint(std::string(dead.task.checkpoint_data()));
  out.set_dead_reason(static_cast<v1::DeadReason>(dead.reason));
  out.mutable_error()->set_type(dead.error_type);
  out.mutable_error()->set_message(dead.error_message);
  out.mutable_error()->set_detail(dead.error_detail);
  return response.SerializeAsString();
}

}  // namespace penstock::broker
