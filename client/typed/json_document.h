#ifndef PENSTOCK_CLIENT_TYPED_JSON_DOCUMENT_H_
#define PENSTOCK_CLIENT_TYPED_JSON_DOCUMENT_H_

// Reads and writes JSON documents. A value that would change on the way is an error that names its field. These are
// templates, so that only programs that use nlohmann::json need its header.

#include <cmath>
#include <cstdint>
#include <exception>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "common/utf8.h"

namespace penstock::internal {

// nlohmann::json or nlohmann::ordered_json.
template <class T>
concept JsonDocument = requires {
  typename T::json_sax_t;
};

// Describes what a decoded value has lost, because its type cannot represent it. Empty strings mean nothing.
struct UnknownData {
  std::string field = {};      // the first one that was dropped or changed
  std::string enum_name = {};  // the first unknown one, with its field
};

// Rejects data that is declared as Protobuf or another binary format.
absl::Status CheckJsonContentType(std::string_view content_type);
// Whether `text` may contain an integer beyond 64 bits.
bool HasLongNumber(std::string_view text);
// Whether `text` is an integer that `parsed` does not represent.
bool IsRoundedInteger(std::string_view text, double parsed);
// Whether `after` is what a cast to a too small integer type leaves of `before`.
bool IsNarrowedInteger(long double before, long double after);

// Finds the field with a syntax error, or with an integer beyond 64 bits, which nlohmann::json would silently round.
template <class Json>
class JsonProblemFinder {
 public:
  // Returns the problem, or an empty string.
  static std::string Find(std::string_view text) {
    JsonProblemFinder finder;
    if (Json::sax_parse(text, &finder)) return "";
    std::string path = "value";
    for (const Level& level : finder.path_) path += "/" + (level.is_array ? std::to_string(level.index) : level.key);
    return path + ": " + finder.problem_;
  }

  bool number_float(double value, const std::string& text) { return !IsRoundedInteger(text, value) && Next(); }
  bool null() { return Next(); }
  bool boolean(bool) { return Next(); }
  bool number_integer(int64_t) { return Next(); }
  bool number_unsigned(uint64_t) { return Next(); }
  bool string(std::string&) { return Next(); }
  bool binary(typename Json::binary_t&) { return Next(); }
  bool start_object(size_t) { return Enter(false); }
  bool start_array(size_t) { return Enter(true); }
  bool end_object() { return Leave(); }
  bool end_array() { return Leave(); }
  bool key(std::string& name) {
    path_.back().key = name;
    return true;
  }
  bool parse_error(size_t, const std::string&, const std::exception& error) {
    problem_ = error.what();
    return false;
  }

 private:
  struct Level {
    bool is_array = false;
    size_t index = 0;
    std::string key = {};
  };

  bool Next() {
    if (path_.empty()) return true;
    ++path_.back().index;
    path_.back().key.clear();
    return true;
  }
  bool Enter(bool is_array) {
    path_.push_back({is_array});
    return true;
  }
  bool Leave() {
    path_.pop_back();
    return Next();
  }

  std::vector<Level> path_;
  std::string problem_ = "the integer does not fit 64 bits; send it as a string";
};

// Returns "/path: problem" for the first value that JSON cannot represent, or an empty string.
template <class Json>
std::string FindUnencodable(const Json& value) {
  if (value.is_number_float() && !std::isfinite(value.template get<double>())) return ": JSON has no NaN or infinity";
  if (value.is_binary() || value.is_discarded()) return std::string(": JSON has no ") + value.type_name() + " values";
  if (value.is_string() && !IsUtf8(value.template get_ref<const std::string&>())) {
    return ": the string is not UTF-8; encode binary data as Base64";
  }
  if (!value.is_structured()) return "";
  for (auto item = value.begin(); item != value.end(); ++item) {
    if (value.is_object() && !IsUtf8(item.key())) return ": a key is not UTF-8";
    if (std::string problem = FindUnencodable(*item); !problem.empty()) {
      return problem.insert(0, "/" + (value.is_object() ? item.key() : std::to_string(item - value.begin())));
    }
  }
  return "";
}

// Empty text becomes null.
template <class Json>
absl::StatusOr<Json> ParseJson(std::string_view text, std::string_view content_type) {
  if (text.empty()) return Json();
  if (absl::Status status = CheckJsonContentType(content_type); !status.ok()) return status;
  Json value = Json::parse(text, nullptr, /*allow_exceptions=*/false);
  if (value.is_discarded() || HasLongNumber(text)) {
    const std::string problem = JsonProblemFinder<Json>::Find(text);
    if (!problem.empty()) return absl::InvalidArgumentError(problem);
  }
  return value;
}

}  // namespace penstock::internal

#endif  // PENSTOCK_CLIENT_TYPED_JSON_DOCUMENT_H_
