#include "broker/core/admin/queue_warnings.h"

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "broker/core/warnings/warnings.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

std::string_view StoredAttribute(const QueueMetadata& metadata, const std::string& name) {
  const auto found = metadata.attributes.find(name);
  return found == metadata.attributes.end() ? std::string_view() : found->second;
}

// An update that is empty, or that repeats an existing weight, shows that its author knows that it replaces them all.
int CountOverlookedWeights(const std::map<std::string, double>& before, const std::map<std::string, double>& after) {
  if (after.empty()) return 0;
  int dropped = 0;
  for (const auto& [group, weight] : before) {
    const auto found = after.find(group);
    if (found != after.end() && found->second == weight) return 0;
    if (found == after.end() && weight != 1) ++dropped;
  }
  return dropped;
}

}  // namespace

void CheckSqsAttributes(CoreContext& context, const QueueState& queue) {
  const auto check = [&](std::string_view code, const std::string& name, std::string_view effect) {
    const std::string_view value = StoredAttribute(*queue.metadata, name);
    if (value.empty() || value == "false") return warnings::Clear(context, queue, code, name);
    warnings::Raise(context, queue, code, name, [&] { return fmt::format("the SQS attribute {} {}", name, effect); });
  };
  check("ignored-sqs-policy", "Policy", "grants and denies nothing; use an access file, and remove the attribute");
  for (const char* name : {"KmsMasterKeyId", "SqsManagedSseEnabled"}) {
    check("ignored-sqs-encryption", name, "encrypts nothing; use an encrypted disk, and remove the attribute");
  }
}

void CheckQueueUpdate(CoreContext& context, const QueueState& queue, const QueueSettings& settings,
                      const QueueMetadata& metadata) {
  CheckSqsAttributes(context, queue);
  warnings::Clear(context, queue, "recreated-queue", "");
  if (const int dropped = CountOverlookedWeights(settings.group_weights, queue.settings.group_weights)) {
    warnings::Raise(context, queue, "reset-group-weights", "", [&] {
      return fmt::format(
          "an update omitted {} of the group weights and so reset them to 1; list all weights in each update", dropped);
    });
  } else if (settings.group_weights != queue.settings.group_weights) {
    warnings::Clear(context, queue, "reset-group-weights", "");
  }

  if (queue.bytes_from == 0) {
    warnings::Clear(context, queue, "uncounted-backlog", "");
  } else if (settings.max_waiting_bytes == 0) {
    warnings::Raise(context, queue, "uncounted-backlog", "", [&] {
      return fmt::format(
          "max_waiting_bytes does not count the {} tasks that were waiting when it was set; also set "
          "max_waiting until they have finished",
          queue.waiting());
    });
  }

  const auto is_per_group = [](const QueueMetadata& of) {
    return StoredAttribute(of, "DeduplicationScope") == "messageGroup";
  };
  if (is_per_group(metadata) != is_per_group(*queue.metadata) && queue.counters.enqueued_total > 0) {
    warnings::Raise(context, queue, "reset-deduplication", "", [] {
      return "after a change of DeduplicationScope, a repeat of an earlier message is not recognized as a duplicate; "
             "change it only when nothing has been sent for 5 minutes";
    });
  }
}

void RememberDeletedQueue(CoreContext& context, const QueueState& queue) {
  constexpr size_t kMaxRemembered = 1'000;
  if (queue.settings == context.options.queue_defaults) return;
  std::vector<std::string>& names = context.deleted_configured_queues;
  if (names.size() == kMaxRemembered) names.erase(names.begin());
  names.push_back(queue.name);
}

void CheckRecreatedQueue(CoreContext& context, const QueueState& queue) {
  if (std::erase(context.deleted_configured_queues, queue.name) == 0) return;
  warnings::Raise(context, queue, "recreated-queue", "", [&] {
    return fmt::format(
        "the deleted queue was used again, which recreated it without its former settings; stop its "
        "producers and schedules before deleting it, or run `penstock queue update {}`",
        queue.name);
  });
}

}  // namespace penstock::broker
