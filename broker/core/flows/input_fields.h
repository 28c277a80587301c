#ifndef PENSTOCK_BROKER_CORE_FLOWS_INPUT_FIELDS_H_
#define PENSTOCK_BROKER_CORE_FLOWS_INPUT_FIELDS_H_

#include <map>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "common/json/syntax.h"

namespace penstock::broker::flows {

// Resolves sources such as $input.customer.id. Each object of the input is parsed at most once.
class InputFields {
 public:
  // `input` must outlive this object and its results.
  explicit InputFields(std::string_view input) : input_(input) {}

  static absl::Status CheckPath(std::string_view source);
  // Returns the field's JSON text unchanged. REQUIRES: `source` starts with "$input.".
  absl::StatusOr<std::string_view> Find(std::string_view source);

 private:
  const std::string_view input_;
  std::map<std::string, api_json::Object> objects_;  // by path
};

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_INPUT_FIELDS_H_
