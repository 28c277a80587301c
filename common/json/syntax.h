#ifndef PENSTOCK_COMMON_JSON_SYNTAX_H_
#define PENSTOCK_COMMON_JSON_SYNTAX_H_

// Validates and splits JSON text without building a tree, so that payloads keep their exact bytes. It uses no JSON
// library because the client library must build with Protobuf and gRPC alone. The fuzzer compares it with nlohmann.

#include <string>
#include <string_view>

#include "absl/status/status.h"

namespace penstock::api_json {

// With kAny, Unquote turns an unpaired surrogate into three bytes that are not valid UTF-8.
enum class Surrogates { kPaired, kAny };

// Checks RFC 8259. INVALID_ARGUMENT names the line and column.
absl::Status CheckSyntax(std::string_view text, Surrogates surrogates = Surrogates::kPaired);

// Returns a JSON string literal.
std::string Quote(std::string_view text);
void AppendQuoted(std::string_view text, std::string* out);

// The remaining functions require parts of a text that passed CheckSyntax.

std::string Unquote(std::string_view literal);
// The text between the brackets of an object or array.
std::string_view Contents(std::string_view value);
// Removes the next name or value from `contents`, with the colon or comma after it.
std::string_view TakeValue(std::string_view* contents);

}  // namespace penstock::api_json

#endif  // PENSTOCK_COMMON_JSON_SYNTAX_H_
