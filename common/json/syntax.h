#ifndef PENSTOCK_COMMON_JSON_SYNTAX_H_
#define PENSTOCK_COMMON_JSON_SYNTAX_H_

// The definition of valid JSON and of quoting for all programs. Text is validated and split without building a tree, so
// that payloads keep their exact bytes. It uses no JSON library, because nlohmann rejects some valid payloads and the
// client library must build with Protobuf and gRPC alone. The fuzzer compares it with nlohmann.

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "absl/status/status.h"

namespace penstock::api_json {

// Whether `text` is one value in UTF-8, by the grammar of RFC 8259. That includes numbers of any size, nesting of any
// depth, duplicate names and unpaired surrogate escapes, but no byte order mark.
bool IsValid(std::string_view text);
// Like IsValid. INVALID_ARGUMENT names the line and column.
absl::Status CheckSyntax(std::string_view text, uint64_t first_line = 1);

std::string_view WithoutByteOrderMark(std::string_view text);
// Removes a byte order mark and surrounding whitespace.
std::string_view Trim(std::string_view text);

// Returns a string literal, which is valid if `text` is UTF-8. Cache keys of graph steps depend on its exact bytes.
std::string Quote(std::string_view text);
void AppendQuoted(std::string_view text, std::string* out);
// Like Quote, but replaces bytes that are not UTF-8 with '?'.
std::string QuoteLossy(std::string_view text);

// The remaining functions require parts of a valid text.

// Returns equivalent JSON whose strings contain only printable ASCII.
std::string EscapeNonAscii(std::string_view json);
bool HasUnpairedSurrogate(std::string_view json);
// An unpaired surrogate becomes three bytes that are not valid UTF-8.
std::string Unquote(std::string_view literal);
// The text between the brackets of an object or array.
std::string_view Contents(std::string_view value);
// Removes the next name or value from `contents`, with the colon or comma after it.
std::string_view TakeValue(std::string_view* contents);
// Removes the next bracket, name or scalar from `text`, skipping commas and colons. Empty at the end.
std::string_view TakeToken(std::string_view* text);

// The JSON text of each member, by its unquoted name. The last of duplicate names applies.
using Object = std::map<std::string, std::string_view>;
Object SplitObject(std::string_view object);
std::string JoinObject(const Object& members);

}  // namespace penstock::api_json

#endif  // PENSTOCK_COMMON_JSON_SYNTAX_H_
