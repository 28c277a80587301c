#include "client/cli/celery_task.h"

#include <cstdint>
#include <string_view>

#include "client/cli/table.h"
#include "common/json/shallow_object.h"

namespace penstock::cli {
namespace {

constexpr char kCeleryPackedType[] = "application/x-celery-message";
constexpr int kCeleryMaxAttempts = 100;
constexpr int64_t kCeleryRunTimeoutSeconds = int64_t{30} * 86'400;
constexpr int kCeleryMetadataDepthMax = 100;

std::string_view CeleryMetadata(const v1::TaskSpec& spec) {
  if (const auto header = spec.headers().find(kCeleryHeader); header != spec.headers().end()) return header->second;
  if (spec.content_type() != kCeleryPackedType) return {};
  return std::string_view(spec.payload()).substr(0, spec.payload().find('\n'));
}

}  // namespace

bool IsCeleryTask(const v1::Task& task) {
  const v1::TaskSpec& spec = task.spec();
  if (spec.content_type() == kCeleryPackedType || CeleryMetadata(spec).starts_with('{')) return true;
  return task.withheld() && spec.retry_policy().max_attempts() == kCeleryMaxAttempts &&
         spec.run_timeout().seconds() == kCeleryRunTimeoutSeconds;
}

CeleryCall CeleryCallOf(const v1::TaskSpec& spec) {
  const nlohmann::json metadata = ParseShallowObject(CeleryMetadata(spec), kCeleryMetadataDepthMax);
  const auto headers = metadata.find("headers");
  if (headers == metadata.end()) return {};
  const auto text = [&](const char* name) -> std::string {
    const auto value = headers->find(name);
    if (value == headers->end() || value->is_null()) return "";
    return Printable(value->is_string() ? value->get<std::string>() : value->dump());
  };
  CeleryCall call;
  call.name = text("shadow").empty() ? text("task") : text("shadow");
  // Its arguments include the signature of the chord's body, whose own `argsrepr` is not applied.
  if (text("task") == "celery.chord_unlock") return call;
  call.args = text("argsrepr");
  call.kwargs = text("kwargsrepr");
  return call;
}

}  // namespace penstock::cli
