#include "broker/api/result_cache/convert.h"

#include <algorithm>
#include <deque>
#include <memory>
#include <string>
#include <utility>

#include "broker/api/files/validate.h"
#include "broker/api/workflows/specs.h"
#include "broker/core/result_cache/variants.h"
#include "common/coding.h"
#include "common/crypto/digest.h"
#include "common/status.h"

namespace penstock::broker {
namespace result_cache {
namespace {

constexpr int kMaxVaryHeaders = 64;

// Keys are stored, so this function must not change.
std::string KeyWithoutHeaders(const v1::TaskSpec& spec) {
  if (!spec.cache().key().empty()) return spec.cache().key();
  std::string input;
  PutBytes(&input, spec.has_workflow() ? std::string() : spec.type());
  PutBytes(&input, workflows::CanonicalBytes(spec.workflow()));
  PutBytes(&input, spec.group());
  PutBytes(&input, spec.payload());
  if (!spec.files().empty()) PutBytes(&input, files::Fingerprint(spec));
  return HexSha256(input).substr(0, kKeyHashLength);
}

std::string EncodeHeaders(const HeaderValues& headers) {
  std::string bytes;
  for (const auto& [name, value] : headers) {
    PutBytes(&bytes, name);
    PutBytes(&bytes, value);
  }
  return bytes;
}

void SetKey(const v1::TaskSpec& spec, Lookup* lookup) {
  std::string key = KeyWithoutHeaders(spec);
  const HeaderValues headers = KeyHeaders(spec);
  if (!headers.empty()) key.append(kVariantMark).append(HexSha256(EncodeHeaders(headers)), 0, kKeyHashLength);
  lookup->is_explicit = !spec.cache().key().empty();
  lookup->readable_by_base_key = lookup->is_explicit && (headers.empty() || !spec.cache().has_vary());
  const std::string& type = spec.has_workflow() ? spec.workflow().name() : spec.type();
  lookup->key = lookup->is_explicit && !spec.group().empty() ? ScopedKey(key, type, spec.group()) : key;
}

absl::Status CheckCacheKey(const FieldPath& field, std::string_view key, const ApiLimits& limits) {
  return CheckSize(field, BaseKey(key), 1, std::max(limits.key, kKeyHashLength));
}

absl::Status CheckVary(const FieldPath& field, const v1::CacheVary& vary) {
  constexpr size_t kMaxNameBytes = 8 << 10;
  if (vary.headers_size() > kMaxVaryHeaders) return BadField(field, "can have at most 64 names");
  for (int i = 0; i < vary.headers_size(); ++i) {
    RETURN_IF_ERROR(CheckSize(field.At(i), vary.headers(i), 1, kMaxNameBytes));
    // HTTP's syntax would select no header, so all callers would share one result.
    if (vary.headers(i).find_first_of(",*") != std::string::npos) {
      return BadField(field.At(i), "must be the name of one header; list each name separately");
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<Lookup> ToLookup(const FieldPath& task, const v1::TaskSpec& spec, const ApiLimits& limits) {
  const FieldPath at(task, "cache");
  const v1::CachePolicy& policy = spec.cache();
  if (spec.has_unique_key()) {
    return BadField(at, "cannot be combined with unique_key; omit it, because the cache key already deduplicates");
  }
  if (spec.has_delay() || spec.has_run_time()) {
    return BadField(at, "cannot be combined with delay or run_time; omit them, because other callers join the task");
  }
  if (!policy.has_ttl()) return BadField(FieldPath(at, "ttl"), "is required; set how long a result stays fresh");
  Lookup lookup;
  ASSIGN_OR_RETURN(lookup.ttl, CheckSpan(FieldPath(at, "ttl"), policy.ttl(), kMilli, limits.postpone_max));
  RETURN_IF_ERROR(ReadSpan(FieldPath(at, "stale_while_revalidate"), policy.has_stale_while_revalidate(),
                           policy.stale_while_revalidate(), 0, limits.postpone_max, &lookup.stale_while_revalidate));
  RETURN_IF_ERROR(ReadSpan(FieldPath(at, "stale_if_error"), policy.has_stale_if_error(), policy.stale_if_error(), 0,
                           limits.postpone_max, &lookup.stale_if_error));
  RETURN_IF_ERROR(CheckVary(FieldPath(at, "vary.headers"), policy.vary()));
  SetKey(spec, &lookup);
  RETURN_IF_ERROR(CheckCacheKey(FieldPath(at, "key"), lookup.key, limits));
  return lookup;
}

absl::StatusOr<std::string> KeyOfTask(const v1::InvalidateCacheRequest& request, const ApiLimits& limits) {
  const FieldPath at("task");
  const v1::TaskSpec& spec = request.task();
  if (!spec.queue().empty() && spec.queue() != request.queue()) {
    return BadField(FieldPath(at, "queue"), "must be empty or equal to queue");
  }
  if (!spec.has_workflow()) RETURN_IF_ERROR(CheckName(FieldPath(at, "type"), spec.type(), limits.name));
  std::string key = KeyWithoutHeaders(spec);
  RETURN_IF_ERROR(CheckCacheKey(FieldPath(at, "cache.key"), key, limits));
  return key;
}

}  // namespace

absl::Status AddLookups(const FieldPath& field, bool is_list, const v1::TaskSpec* const* specs, const ApiLimits& limits,
                        Sized<EnqueueCommand>* sized) {
  struct Buffers {
    std::shared_ptr<const void> original;
    std::deque<std::string> keyed_specs;
  };
  EnqueueCommand& command = sized->command;
  const auto buffers = std::make_shared<Buffers>();
  buffers->original = std::exchange(command.keepalive, buffers);
  for (size_t i = 0; i < command.tasks.size(); ++i) {
    if (!specs[i]->has_cache()) continue;
    ASSIGN_OR_RETURN(Lookup lookup, ToLookup(is_list ? field.At(static_cast<int>(i)) : field, *specs[i], limits));
    lookup.index = i;
    v1::TaskSpec keyed = *specs[i];
    keyed.mutable_cache()->set_effective_key(lookup.key);
    NewTask& task = command.tasks[i];
    task.cached = true;
    task.spec = buffers->keyed_specs.emplace_back(keyed.SerializeAsString());
    sized->bytes += sizeof(Lookup) + lookup.key.size() + task.spec.size();
    command.cache_lookups.push_back(std::move(lookup));
  }
  return absl::OkStatus();
}

void ShowCachedResult(const CachedResult& cached, v1::CachedResult* out) {
  out->set_task_id(cached.task.ToString());
  SetDuration(cached.age, out->mutable_age());
  out->set_result_included(cached.included);
  out->set_result(cached.result);
  out->set_result_content_type(cached.content_type);
}

void ShowLookup(const LookupReply& lookup, v1::CacheLookup* out) {
  out->set_status(static_cast<v1::CacheStatus>(lookup.status));
  out->set_key(lookup.key);
  if (lookup.cached) ShowCachedResult(*lookup.cached, out->mutable_cached());
  if (!lookup.refresh.empty()) out->set_refresh_task_id(lookup.refresh.ToString());
  if (lookup.fallback_max_age != 0) SetDuration(lookup.fallback_max_age, out->mutable_fallback_max_age());
}

}  // namespace result_cache

absl::StatusOr<result_cache::GetCommand> ToCommand(const v1::GetCachedResultRequest& request, const ApiLimits& limits) {
  RETURN_IF_ERROR(CheckName(FieldPath("queue"), request.queue(), limits.name));
  RETURN_IF_ERROR(result_cache::CheckCacheKey(FieldPath("key"), request.key(), limits));
  result_cache::GetCommand command;
  command.queue = request.queue();
  command.key = request.key();
  RETURN_IF_ERROR(ReadSpan(FieldPath("max_age"), request.has_max_age(), request.max_age(), kMilli,
                           2 * limits.postpone_max, &command.max_age));
  return command;
}

absl::StatusOr<result_cache::InvalidateCommand> ToCommand(const v1::InvalidateCacheRequest& request,
                                                          const ApiLimits& limits) {
  RETURN_IF_ERROR(CheckName(FieldPath("queue"), request.queue(), limits.name));
  result_cache::InvalidateCommand command;
  command.queue = request.queue();
  if (request.has_task()) {
    ASSIGN_OR_RETURN(command.key, result_cache::KeyOfTask(request, limits));
  } else if (!request.all()) {
    if (request.key().empty()) return BadField(FieldPath("key"), "is required, unless task or all is set");
    RETURN_IF_ERROR(result_cache::CheckCacheKey(FieldPath("key"), request.key(), limits));
    command.key = request.key();
  }
  return command;
}

}  // namespace penstock::broker
