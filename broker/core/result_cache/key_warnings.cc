#include "broker/core/result_cache/key_warnings.h"

#include "broker/core/result_cache/variants.h"
#include "broker/core/warnings/warnings.h"
#include "fmt/format.h"

namespace penstock::broker::result_cache {

void WarnIfKeyIsShared(CoreContext& context, QueueState& queue, std::string_view type, const Lookup& lookup,
                       const records::CacheRecord& record) {
  if (lookup.covers != Lookup::Covers::kNone || !record.has_headers_hash() ||
      record.headers_hash() == lookup.headers_hash)
    return;
  warnings::Raise(context, queue, "shared-cache-key", type, [&] {
    return fmt::format(
        "callers of {} with different headers share one result, because an explicit cache key ignores headers; set the "
        "cache option vary to all headers on which the result depends, such as a tenant's",
        type);
  });
}

void WarnIfHeadersDefeatCache(CoreContext& context, Entries& entries, QueueState& queue, std::string_view type,
                              const Lookup& lookup) {
  if (lookup.covers != Lookup::Covers::kAll || lookup.headers_hash == 0) return;
  // Tenants cause many variants too, but they also get hits.
  constexpr size_t kManyVariants = 1'000;
  const QueueTimes& counts = queue.times;
  const bool only_misses = counts.cache_hits + counts.cache_stale + counts.cache_joined == 0;
  if (!lookup.has_request_header && (!only_misses || counts.cache_misses % kManyVariants != 0)) return;
  const size_t suspicious = lookup.has_request_header ? 2 : kManyVariants;
  const auto variants = entries.ListVariants(queue, BaseKey(lookup.key), suspicious);
  if (!variants.ok()) return context.Unreadable(variants.status(), "the cache of queue " + queue.name);
  if (variants->size() < suspicious) return;
  warnings::Raise(context, queue, "per-request-cache-key", type, [&] {
    return fmt::format(
        "equal tasks of type {} miss the cache, because a header differs in each request; set the cache option vary to "
        "all headers on which the result depends, such as a tenant's",
        type);
  });
}

}  // namespace penstock::broker::result_cache
