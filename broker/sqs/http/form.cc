#include "broker/sqs/http/form.h"

#include "absl/strings/str_split.h"
#include "broker/sqs/http/members.h"
#include "broker/sqs/http/port_errors.h"
#include "common/percent_encoding.h"
#include "common/text.h"

namespace penstock::broker::sqs {

absl::Status ParseForm(std::string_view text, Form* form) {
  size_t count = 0;
  for (const absl::string_view item : absl::StrSplit(ToAbsl(text), '&')) {
    if (++count > kRequestValuesMax) return TooManyValues();
    if (item.empty()) continue;
    const std::pair<absl::string_view, absl::string_view> encoded = absl::StrSplit(item, absl::MaxSplits('=', 1));
    if (!HasValidPercentEscapes(ToStd(item))) {
      return PortError(PortErrorType::kMalformedQueryString,
                       "A parameter has a % without two hexadecimal digits. Encode a percent sign as %25.");
    }
    form->emplace_back(FormDecode(ToStd(encoded.first)), FormDecode(ToStd(encoded.second)));
  }
  return absl::OkStatus();
}

std::string_view FormValue(const Form& form, std::string_view name) {
  for (const auto& [key, value] : form) {
    if (key == name) return value;
  }
  return {};
}

}  // namespace penstock::broker::sqs
