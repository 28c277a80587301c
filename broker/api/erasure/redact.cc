#include "broker/api/erasure/redact.h"

#include <string>
#include <string_view>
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

}  // namespace

bool HasRedactedValue(v1::TaskFilter filter) { return absl::c_any_of(SensitiveValues(&filter), IsRedacted); }

v1::BulkJobSpec Redacted(v1::BulkJobSpec spec) {
  if (Erases(spec)) absl::c_for_each(SensitiveValues(spec.mutable_filter()), Redact);
  return spec;
}

void RedactRequest(google::protobuf::Message* request) {
  if (auto* one = dynamic_cast<v1::DeleteTaskRequest*>(request)) {
    Redact(one->mutable_unique_key());
  } else if (auto* bulk = dynamic_cast<v1::StartBulkJobRequest*>(request)) {
    *bulk->mutable_spec() = Redacted(bulk->spec());
  } else if (auto* selected = dynamic_cast<v1::StartSelectedBulkJobRequest*>(request)) {
    *selected->mutable_spec() = Redacted(selected->spec());
  }
}

}  // namespace penstock::broker::erasure
