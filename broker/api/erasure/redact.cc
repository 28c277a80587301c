#include "broker/api/erasure/redact.h"

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "broker/api/erasure/convert.h"
#include "common/crypto/digest.h"
#include "penstock/v1/task_service.pb.h"

namespace penstock::broker::erasure {
namespace {

constexpr std::string_view kHashPrefix = "sha256:";
constexpr size_t kHashDigits = 16;

bool IsRedacted(const std::string* text) {
  return text->starts_with(kHashPrefix) && text->size() == kHashPrefix.size() + kHashDigits;
}

void Redact(std::string* text) {
  if (!text->empty() && !IsRedacted(text)) *text = std::string(kHashPrefix) + HexSha256(*text).substr(0, kHashDigits);
}

std::vector<std::string*> SensitiveValues(v1::TaskFilter* filter) {
  return {filter->mutable_unique_key(), filter->mutable_key(),  filter->mutable_group(), filter->mutable_tag(),
          filter->mutable_where(),      filter->mutable_text(), filter->mutable_error()};
}

void RedactAuditedSpec(v1::BulkJobSpec* spec) {
  *spec = Redacted(*spec);
  Redact(spec->mutable_reason());
  if (spec->has_filter() && (spec->action() == v1::BULK_ACTION_CANCEL || spec->action() == v1::BULK_ACTION_DELETE)) {
    Redact(spec->mutable_filter()->mutable_tag());
  }
}

}  // namespace

bool HasRedactedValue(v1::TaskFilter filter) { return absl::c_any_of(SensitiveValues(&filter), IsRedacted); }

v1::BulkJobSpec Scrubbed(v1::BulkJobSpec spec) {
  absl::c_for_each(SensitiveValues(spec.mutable_filter()), Redact);
  Redact(spec.mutable_reason());
  return spec;
}

v1::BulkJobSpec Redacted(v1::BulkJobSpec spec) { return Erases(spec) ? Scrubbed(std::move(spec)) : std::move(spec); }

void RedactRequest(google::protobuf::Message* request) {
  if (auto* one = dynamic_cast<v1::DeleteTaskRequest*>(request)) {
    Redact(one->mutable_unique_key());
  } else if (auto* cancel = dynamic_cast<v1::CancelTaskRequest*>(request)) {
    Redact(cancel->mutable_reason());
  } else if (auto* bulk = dynamic_cast<v1::StartBulkJobRequest*>(request)) {
    RedactAuditedSpec(bulk->mutable_spec());
  } else if (auto* selected = dynamic_cast<v1::StartSelectedBulkJobRequest*>(request)) {
    RedactAuditedSpec(selected->mutable_spec());
  }
}

bool MayReveal(const v1::BulkJobSpec& other, const v1::BulkJobSpec& erasure) {
  if (!other.reason().empty()) return true;
  v1::TaskFilter others = Scrubbed(other).filter();
  v1::TaskFilter erased = Scrubbed(erasure).filter();
  const auto is_same = [](const std::string* a, const std::string* b) { return !a->empty() && *a == *b; };
  const std::vector<std::string*> values = SensitiveValues(&others);
  return std::ranges::find_first_of(values, SensitiveValues(&erased), is_same) != values.end();
}

}  // namespace penstock::broker::erasure
