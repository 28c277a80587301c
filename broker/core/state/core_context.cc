#include "broker/core/state/core_context.h"

#include <algorithm>

#include "broker/core/conditions/failures.h"
#include "broker/core/state/queue_metadata.h"
#include "broker/model/chosen_settings.h"
#include "broker/storage/task_records.h"
#include "common/name_hash.h"

namespace penstock::broker {

records::QueueRecord MakeQueueRecord(const QueueState& queue) {
  records::QueueRecord record = StartFrom<records::QueueRecord>(queue.newer_record);
  record.set_name(queue.name);
  record.set_relaxed(queue.settings.relaxed);
  WriteRetryPolicy(queue.settings.retry_policy, record.mutable_retry_policy());
  record.set_result_retention(queue.settings.result_retention);
  record.set_dead_retention(queue.settings.dead_retention);
  record.clear_cancelled_retention();
  if (queue.settings.cancelled_retention) record.set_cancelled_retention(*queue.settings.cancelled_retention);
  record.set_run_timeout(queue.settings.run_timeout);
  record.set_dead_blocks_key(queue.settings.dead_blocks_key);
  for (const auto& [group, weight] : queue.settings.group_weights) (*record.mutable_group_weights())[group] = weight;
  record.set_max_crashes(queue.settings.max_crashes);
  if (queue.settings.late_threshold != QueueSettings().late_threshold) {
    record.set_late_threshold(queue.settings.late_threshold);
  }
  record.set_max_waiting(queue.settings.max_waiting);
  record.set_max_waiting_bytes(queue.settings.max_waiting_bytes);
  record.set_max_stored_bytes(queue.settings.max_stored_bytes);
  record.set_max_retention(queue.settings.max_retention);
  record.set_drop_oldest(queue.settings.drop_oldest);
  record.set_keep_input(queue.settings.keep_input);
  record.set_kept_input(queue.kept_input);
  record.set_waiting_bytes_from(queue.bytes_from);
  record.set_paused(queue.paused());
  for (const auto& [part, until] : queue.pauses) {
    records::QueueRecord::Pause* pause = record.add_pauses();
    pause->set_scope(static_cast<uint32_t>(part.scope));
    pause->set_name(part.name);
    if (until != kNever) pause->set_until(until);
  }
  for (const QueuePart& part : queue.cooldowns) {
    records::QueueRecord::Pause* cooldown = record.add_cooldowns();
    cooldown->set_scope(static_cast<uint32_t>(part.scope));
    cooldown->set_name(part.name);
  }
  record.set_dead_letter_queue(queue.settings.dead_letter_queue);
  record.set_event_queue(queue.settings.events.queue);
  record.set_event_states(queue.settings.events.states);
  record.set_event_results(queue.settings.events.include_result);
  record.set_chosen_settings(queue.settings.chosen.bits);
  record.set_chosen_max_backoff(queue.settings.chosen_max_backoff);
  for (const std::string& principal : queue.settings.dead_letter_owner) record.add_dead_letter_owner(principal);
  for (const std::string& principal : queue.settings.events_owner) record.add_events_owner(principal);
  WriteMetadata(*queue.metadata, &record);
  conditions::WriteFailures(queue, &record);
  record.set_draining(queue.draining);
  record.set_cache_generation(queue.cache_generation);
  record.set_create_time(queue.create_time);
  return record;
}

void PutQueueRecord(CoreContext& context, const QueueState& queue) {
  context.Put(Family::kMeta, context.keys.Queue(queue.id), MakeQueueRecord(queue));
  context.effects.needs_sync = true;
}

void SetWeights(QueueState* queue) {
  queue->weights.clear();
  for (const auto& [group, weight] : queue->settings.group_weights) {
    queue->weights[NameHash(group)] = static_cast<uint32_t>(std::clamp(weight * 1'000, 1.0, 1e6));
  }
}

void ReadQueueRecord(const records::QueueRecord& record, QueueState* queue) {
  queue->settings.relaxed = record.relaxed();
  queue->settings.retry_policy = ReadRetryPolicy(record.retry_policy());
  queue->settings.result_retention = record.result_retention();
  queue->settings.dead_retention = record.dead_retention();
  if (record.has_cancelled_retention()) queue->settings.cancelled_retention = record.cancelled_retention();
  queue->settings.run_timeout = record.run_timeout();
  queue->settings.dead_blocks_key = record.dead_blocks_key();
  for (const auto& [group, weight] : record.group_weights()) queue->settings.group_weights[group] = weight;
  SetWeights(queue);
  if (record.max_crashes() != 0) queue->settings.max_crashes = record.max_crashes();
  if (record.has_late_threshold()) queue->settings.late_threshold = record.late_threshold();
  queue->settings.max_waiting = record.max_waiting();
  queue->settings.max_waiting_bytes = record.max_waiting_bytes();
  queue->settings.max_stored_bytes = record.max_stored_bytes();
  queue->settings.max_retention = record.max_retention();
  queue->settings.drop_oldest = record.drop_oldest();
  queue->settings.keep_input = record.keep_input();
  queue->kept_input = record.kept_input();
  queue->bytes_from = record.waiting_bytes_from();
  if (record.paused()) queue->pauses[QueuePart()] = kNever;
  for (const records::QueueRecord::Pause& pause : record.pauses()) {
    queue->pauses[{static_cast<CoolScope>(pause.scope()), pause.name()}] = pause.has_until() ? pause.until() : kNever;
  }
  for (const records::QueueRecord::Pause& cooldown : record.cooldowns()) {
    queue->cooldowns.push_back({static_cast<CoolScope>(cooldown.scope()), cooldown.name()});
  }
  queue->settings.dead_letter_queue = record.dead_letter_queue();
  queue->settings.events = {record.event_states(), record.event_results(), record.event_queue()};
  queue->settings.chosen.bits = record.chosen_settings();
  queue->settings.chosen_max_backoff = record.chosen_max_backoff();
  if (!record.has_chosen_settings()) InferChoices(&queue->settings);
  queue->settings.dead_letter_owner.assign(record.dead_letter_owner().begin(), record.dead_letter_owner().end());
  queue->settings.events_owner.assign(record.events_owner().begin(), record.events_owner().end());
  queue->metadata = ReadMetadata(record);
  conditions::ReadFailures(record, queue);
  queue->has_stored_warnings = !record.warnings().empty();
  queue->draining = record.draining();
  queue->cache_generation = record.cache_generation();
  queue->create_time = record.create_time();
  queue->newer_record = IfNewer(record);
}

}  // namespace penstock::broker
