#ifndef PENSTOCK_BROKER_SQS_HTTP_FORM_H_
#define PENSTOCK_BROKER_SQS_HTTP_FORM_H_

// Percent-encoded parameters, in a query string or a form body.

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"

namespace penstock::broker::sqs {

using Form = std::vector<std::pair<std::string, std::string>>;

// Appends the decoded parameters to `form`.
absl::Status ParseForm(std::string_view text, Form* form);
// The first value with this name, or an empty string.
std::string_view FormValue(const Form& form, std::string_view name);

}  // namespace penstock::broker::sqs

#endif  // PENSTOCK_BROKER_SQS_HTTP_FORM_H_
