#ifndef PENSTOCK_WORKER_JSON_CODEC_H_
#define PENSTOCK_WORKER_JSON_CODEC_H_

// Decodes the payloads and encodes the results of JSON handlers. A value that would change on the way is an error that
// names its field.

#include <algorithm>
#include <charconv>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "client/json.h"
#include "nlohmann/json.hpp"
#include "worker/outcome.h"

namespace penstock::internal {

// Finds the field with a syntax error, or with an integer beyond 64 bits, which nlohmann::json would silently round.
class JsonProblemFinder final : public nlohmann::json::json_sax_t {
 public:
  // Returns the problem, or an empty string.
  static std::string Find(std::string_view text, const char* root) {
    JsonProblemFinder finder;
    if (nlohmann::json::sax_parse(text, &finder)) return "";
    std::string path = root;
    for (const Level& level : finder.path_) path += "/" + (level.is_array ? std::to_string(level.index) : level.key);
    return path + ": " + finder.problem_;
  }

  bool number_float(double value, const std::string& text) override {
    if (text.find_first_of(".eE") != std::string::npos) return Next();
    // JavaScript and Go write the double 1e20 like an integer: its shortest digits, padded with zeros.
    char buffer[32];
    char* const end = std::to_chars(buffer, buffer + sizeof(buffer), value, std::chars_format::scientific).ptr;
    std::string digits(buffer, std::find(buffer, end, 'e'));
    std::erase(digits, '.');
    return digits == text.substr(0, text.find_last_not_of('0') + 1) && Next();
  }
  bool null() override { return Next(); }
  bool boolean(bool) override { return Next(); }
  bool number_integer(number_integer_t) override { return Next(); }
  bool number_unsigned(number_unsigned_t) override { return Next(); }
  bool string(std::string&) override { return Next(); }
  bool binary(binary_t&) override { return Next(); }
  bool start_object(size_t) override { return Enter(false); }
  bool start_array(size_t) override { return Enter(true); }
  bool end_object() override { return Leave(); }
  bool end_array() override { return Leave(); }
  bool key(std::string& name) override {
    path_.back().key = name;
    return true;
  }
  bool parse_error(size_t, const std::string&, const nlohmann::json::exception& error) override {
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

// Returns the problem, with a path that starts at `root`, or an empty string. Empty text becomes null.
inline std::string DecodeJson(std::string_view text, const char* root, nlohmann::json* value) {
  *value = text.empty() ? nlohmann::json() : nlohmann::json::parse(text, nullptr, /*allow_exceptions=*/false);
  constexpr int kLongDigits = 19;
  const auto is_digit = [](char c, char) { return c >= '0' && c <= '9'; };
  const bool has_long_number = std::search_n(text.begin(), text.end(), kLongDigits, '0', is_digit) != text.end();
  return value->is_discarded() || has_long_number ? JsonProblemFinder::Find(text, root) : "";
}

// Returns the problem, or an empty string. Empty and null payloads become an empty object.
inline std::string DecodeJsonPayload(std::string_view payload, nlohmann::json* value) {
  std::string problem = DecodeJson(payload, "payload", value);
  if (value->is_null()) *value = nlohmann::json::object();
  return problem;
}

// Rejects the task if its result cannot be encoded, because a retry would repeat finished work.
inline Outcome EncodeJsonResult(const nlohmann::json& result) {
  absl::StatusOr<std::string> text = EncodeJson(result, "result");
  if (text.ok()) return Outcome::Done(*std::move(text), "application/json");
  return Outcome::Reject({"result", std::string(text.status().message()), ""});
}

}  // namespace penstock::internal

#endif  // PENSTOCK_WORKER_JSON_CODEC_H_
