#ifndef PENSTOCK_BROKER_CORE_OPTIONS_H_
#define PENSTOCK_BROKER_CORE_OPTIONS_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string_view>

#include "broker/core/cache/shelf_options.h"
#include "broker/model/queue_settings.h"
#include "broker/model/quota.h"
#include "broker/model/tenancy.h"
#include "broker/model/types.h"
#include "common/placement.h"

namespace penstock::broker {

// What the core is told once. The defaults are those of docs and `penstock limits`; broker/options/options.h validates
// and documents them.
struct CoreOptions {
  uint8_t partition = 0;
  // For looking only: nothing is written, handed out, expired or forgotten, whatever the time. REQUIRES: every command
  // is read_only().
  bool paused = false;
  Span lease = 30 * kSecond;  // of a session that names none
  Span session_grace = 3 * kSecond;
  Span reclaim_window = 30 * kSecond;
  QueueSettings queue_defaults;
  // From when on epochs and block numbers follow the clock, see BrokerCore::Recover; 2024. Tests that want small
  // numbers say kNever.
  Time numbers_begin = 1'704'067'200 * kSecond;
  uint64_t id_salt = 0;  // for new tasks and events; see state/id_salts.h
  uint32_t max_queues = 10'000;
  uint32_t max_types = 10'000;
  uint32_t max_lanes = 2'000'000;
  uint32_t max_schedules = 10'000;
  size_t max_schedule_bytes = 64 << 20;  // of the tasks that they hold, in memory
  uint32_t max_throttles = 1'000;
  uint32_t max_cursors = 10'000;
  uint32_t max_sessions = 4'096;
  uint32_t max_tasks_per_worker = 1'000;
  uint32_t max_watchers = 100'000;
  uint32_t max_polls = 20'000;         // waiting polls, and separately pollers
  uint32_t max_pull_leases = 120'000;  // per queue
  uint64_t max_log_bytes_per_task = 64 << 10;
  uint64_t max_output_bytes_per_task = 64 << 20;
  // For the inputs and the output of a graph, which the core assembles.
  size_t max_payload_bytes = 1 << 20;
  size_t max_result_bytes = 1 << 20;
  size_t journal_cache_bytes = 8 << 20;
  int workflow_budget = 4'096;         // tasks and journals that workflows change in one commit, about
  Span request_window = 10 * kMinute;  // for how long a repeated request id is recognised
  size_t block_cache_bytes = 32 << 20;
  size_t young_bytes = 128 << 20;  // of young keys; further ones go to the store at once
  // These bound what is read to use one task.
  size_t block_bytes = 64 << 10;            // a larger task has a block of its own
  size_t history_record_bytes = 8 << 10;    // a record is closed when it has this much
  size_t history_value_bytes = 2 << 10;     // a larger result, input or changed spec has a key of its own
  size_t summary_blocks = 256;              // at most BlockSummary::kBlocksMax
  size_t checkpoint_bytes = 8 << 20;        // of deltas, before the next checkpoint
  size_t checkpoint_piece_bytes = 1 << 20;  // stored in one commit, about
  ShelfOptions shelves;
  // Set if the broker has an access file. Called only once a limit is reached.
  TenantOf tenant_of = nullptr;
  // For each queue without its own setting; 0: no limit.
  uint64_t max_stored_bytes = 0;
  Span max_retention = 0;
  // The queues of other partitions accept no tasks here.
  Placement placement = {};
  // Set if the broker has an access file. Called in each step; returns the same object until something changes.
  std::function<std::shared_ptr<const quota::Inputs>()> quota_inputs = nullptr;
  // For unsent deliveries, at least 64. 0: no limit, and streams need not post DeliveriesReleased.
  size_t send_budget_bytes = 0;
  // Set if the broker has an access file.
  RouteCheck check_route = nullptr;

  bool Owns(std::string_view queue) const { return !placement.divided() || placement.Of(queue) == partition; }
  bool isolates_queues() const { return tenant_of != nullptr; }
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_OPTIONS_H_
