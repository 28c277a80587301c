#include "broker/api/tasks/where.h"

#include <algorithm>
#include <charconv>
#include <compare>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/numbers.h"
#include "common/json/syntax.h"
#include "common/status.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

// A value of a payload, or one that a condition names.
struct JsonValue {
  enum class Kind : uint8_t { kNull, kBool, kNumber, kText, kArray, kObject };
  Kind kind = Kind::kNull;
  bool truth = false;
  long double number = 0;  // holds every 64-bit integer and every double exactly
  std::string text = {};

  friend auto operator<=>(const JsonValue&, const JsonValue&) = default;
};

// A step into an object, or into an array.
struct PathStep {
  bool is_index = false;
  uint64_t index = 0;
  std::string name;
};

using Comparison = bool (*)(const JsonValue& value, const JsonValue& literal);

bool AreEqual(const JsonValue& value, const JsonValue& literal) { return value == literal; }

// A test of the value at a path.
struct PathTest {
  std::vector<PathStep> path;
  Comparison comparison = AreEqual;
  std::vector<JsonValue> literals;  // one of them is enough
  bool looks_into_arrays = false;   // for an element that is equal

  bool Passes(const JsonValue& value) const {
    return std::any_of(literals.begin(), literals.end(), [&](const JsonValue& literal) {
      // Anything is null, or not. Otherwise they must be of one kind to be compared.
      return (literal.kind == JsonValue::Kind::kNull || literal.kind == value.kind) && comparison(value, literal);
    });
  }
};

// What the tests of a condition, by their numbers, mean together.
using Results = std::vector<bool>;
using Formula = std::function<bool(const Results& results)>;

bool IsDigit(char c) { return c >= '0' && c <= '9'; }
bool StartsName(char c) { return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '_'; }
bool IsOfName(char c) { return StartsName(c) || IsDigit(c) || c == '-'; }

// Recursive descent; the depth is that of Where::kDepthMax.
class WhereParser {
 public:
  explicit WhereParser(std::string_view text) : text_(text) {}

  absl::StatusOr<Formula> Parse() {
    ASSIGN_OR_RETURN(Formula formula, ParseOr(0));
    SkipBlanks();
    if (at_ < text_.size()) return Wrong("&&, || or end of input");
    return formula;
  }
  const std::vector<PathTest>& tests() const { return tests_; }

 private:
  // What stands there is not what could.
  absl::Status Wrong(std::string_view valid) const {
    std::string found = "end of input";
    if (at_ < text_.size()) {
      size_t size = 1;
      // A whole character of UTF-8, or a whole word.
      while (at_ + size < text_.size() && (static_cast<unsigned char>(text_[at_ + size]) & 0xC0) == 0x80) ++size;
      while (IsOfName(text_[at_]) && at_ + size < text_.size() && IsOfName(text_[at_ + size])) ++size;
      found = fmt::format("'{}'", text_.substr(at_, std::min<size_t>(size, 40)));
    }
    return absl::InvalidArgumentError(fmt::format("at {}: unexpected {}; expected {}", at_ + 1, found, valid));
  }

  void SkipBlanks() {
    while (at_ < text_.size() && std::string_view(" \t\r\n").find(text_[at_]) != std::string_view::npos) ++at_;
  }
  char Peek() {
    SkipBlanks();
    return at_ < text_.size() ? text_[at_] : '\0';
  }
  bool Take(std::string_view symbol) {
    SkipBlanks();
    if (text_.substr(at_, symbol.size()) != symbol) return false;
    at_ += symbol.size();
    return true;
  }
  // The word that stands there, without taking it.
  std::string_view Word() {
    SkipBlanks();
    size_t end = at_;
    if (end < text_.size() && StartsName(text_[end])) {
      while (end < text_.size() && IsOfName(text_[end])) ++end;
    }
    return text_.substr(at_, end - at_);
  }
  bool TakeWord(std::string_view word) {
    if (Word() != word) return false;
    at_ += word.size();
    return true;
  }

  // Parts of which one that is as `decides` decides.
  template <class ParsePart>
  absl::StatusOr<Formula> ParseChain(std::string_view symbol, bool decides, ParsePart part) {
    std::vector<Formula> parts;
    do {
      ASSIGN_OR_RETURN(parts.emplace_back(), part());
    } while (Take(symbol));
    if (parts.size() == 1) return std::move(parts[0]);
    return Formula([parts = std::move(parts), decides](const Results& results) {
      const bool decided =
          std::any_of(parts.begin(), parts.end(), [&](const Formula& one) { return one(results) == decides; });
      return decided == decides;
    });
  }
  absl::StatusOr<Formula> ParseOr(int depth) {
    return ParseChain("||", true, [&] { return ParseAnd(depth); });
  }
  absl::StatusOr<Formula> ParseAnd(int depth) {
    return ParseChain("&&", false, [&] { return ParseNot(depth); });
  }

  absl::StatusOr<Formula> ParseNot(int depth) {
    if (depth > Where::kDepthMax) {
      return absl::InvalidArgumentError(fmt::format(
          "at {}: parentheses and negations are nested more than {} levels deep", at_ + 1, Where::kDepthMax));
    }
    if (Take("!")) {
      ASSIGN_OR_RETURN(Formula inner, ParseNot(depth + 1));
      return Formula([inner = std::move(inner)](const Results& results) { return !inner(results); });
    }
    if (Take("(")) {
      ASSIGN_OR_RETURN(Formula inner, ParseOr(depth + 1));
      if (!Take(")")) return Wrong("&&, || or )");
      return inner;
    }
    return ParseTest();
  }

  absl::StatusOr<Formula> ParseTest() {
    PathTest test;
    if (Word() == "has") {
      at_ += 3;
      if (!Take("(")) return Wrong("( and a path");
      RETURN_IF_ERROR(ParsePath("a path: payload.name", &test.path));
      if (!Take(")")) return Wrong("), .name or [index]");
      test.comparison = [](const JsonValue&, const JsonValue&) { return true; };
      test.literals.emplace_back();
    } else {
      RETURN_IF_ERROR(ParsePath("a path (payload.name), has(), ! or (", &test.path));
      RETURN_IF_ERROR(ParseComparison(&test));
    }
    tests_.push_back(std::move(test));
    return Formula([number = tests_.size() - 1](const Results& results) { return results[number]; });
  }

  absl::Status ParsePath(std::string_view valid, std::vector<PathStep>* path) {
    if (!TakeWord("payload")) return Wrong(valid);
    while (true) {
      PathStep step;
      if (Take(".")) {
        step.name = std::string(Word());
        if (step.name.empty()) return Wrong("a field name (letters, digits, _ and -; otherwise use [\"name\"])");
        at_ += step.name.size();
      } else if (Take("[")) {
        const char next = Peek();
        if (next == '"' || next == '\'') {
          ASSIGN_OR_RETURN(step.name, ParseText());
        } else {
          step.is_index = true;
          const auto [end, error] = std::from_chars(text_.data() + at_, text_.data() + text_.size(), step.index);
          if (error != std::errc() || !IsDigit(next)) return Wrong("a non-negative index or a quoted name");
          at_ = static_cast<size_t>(end - text_.data());
        }
        if (!Take("]")) return Wrong("]");
      } else {
        return absl::OkStatus();
      }
      path->push_back(std::move(step));
    }
  }

  absl::Status ParseComparison(PathTest* test) {
    static constexpr std::pair<std::string_view, Comparison> kSymbols[] = {
        {"==", AreEqual},
        {"!=", [](const JsonValue& value, const JsonValue& literal) { return value != literal; }},
        {"<=", [](const JsonValue& value, const JsonValue& literal) { return value <= literal; }},
        {">=", [](const JsonValue& value, const JsonValue& literal) { return value >= literal; }},
        {"<", [](const JsonValue& value, const JsonValue& literal) { return value < literal; }},
        {">", [](const JsonValue& value, const JsonValue& literal) { return value > literal; }}};
    for (const auto& [symbol, comparison] : kSymbols) {
      if (!Take(symbol)) continue;
      test->comparison = comparison;
      return ParseLiteral(/*needs_order=*/symbol[0] == '<' || symbol[0] == '>', test);
    }
    if (TakeWord("contains")) {
      test->comparison = [](const JsonValue& value, const JsonValue& literal) {
        return literal.kind == JsonValue::Kind::kText && value.text.find(literal.text) != std::string::npos;
      };
      test->looks_into_arrays = true;
      return ParseLiteral(false, test);
    }
    if (TakeWord("in")) {
      if (!Take("[")) return Wrong("[ and a list of values");
      do {
        RETURN_IF_ERROR(ParseLiteral(false, test));
      } while (Take(","));
      return Take("]") ? absl::OkStatus() : Wrong("a comma or ]");
    }
    const char next = Peek();
    if (next != '\0' && next != '&' && next != '|' && next != ')') {
      return Wrong("==, !=, <, <=, >, >=, in, contains, &&, ||, .name or [index]");
    }
    test->literals.push_back({.kind = JsonValue::Kind::kBool, .truth = true});
    return absl::OkStatus();
  }

  absl::Status ParseLiteral(bool needs_order, PathTest* test) {
    using Kind = JsonValue::Kind;
    JsonValue literal;
    const char next = Peek();
    const size_t begin = at_;
    if (next == '"' || next == '\'') {
      literal.kind = Kind::kText;
      ASSIGN_OR_RETURN(literal.text, ParseText());
    } else if (IsDigit(next) || next == '-') {
      literal.kind = Kind::kNumber;
      RETURN_IF_ERROR(ParseNumber(&literal.number));
    } else if (TakeWord("true")) {
      literal.kind = Kind::kBool;
      literal.truth = true;
    } else if (TakeWord("false")) {
      literal.kind = Kind::kBool;
    } else if (!TakeWord("null")) {
      return Wrong("a quoted string, a number, true, false or null");
    }
    if (needs_order && literal.kind != Kind::kNumber && literal.kind != Kind::kText) {
      at_ = begin;
      return Wrong("a number or a quoted string, because other values are not ordered");
    }
    test->literals.push_back(std::move(literal));
    return absl::OkStatus();
  }

  absl::Status ParseNumber(long double* out) {
    const char* const begin = text_.data() + at_;
    const char* const end = text_.data() + text_.size();
    double real = 0;
    const auto result = std::from_chars(begin, end, real);
    *out = real;
    // Integers that fit keep all their digits.
    long double exact = 0;
    const bool is_integer = std::none_of(begin, result.ptr, [](char c) { return c == '.' || c == 'e' || c == 'E'; });
    if (is_integer && std::from_chars(begin, end, exact).ec == std::errc() && exact >= INT64_MIN &&
        exact <= UINT64_MAX) {
      *out = exact;
    }
    // Neither "nan" nor "-inf", which from_chars takes.
    const bool digits = IsDigit(*begin) || (*begin == '-' && begin + 1 < end && IsDigit(begin[1]));
    if (result.ec != std::errc() || !digits || (result.ptr < end && IsOfName(*result.ptr))) return Wrong("a number");
    at_ = static_cast<size_t>(result.ptr - text_.data());
    return absl::OkStatus();
  }

  absl::StatusOr<std::string> ParseText() {
    const size_t begin = at_;
    const char quote = text_[at_++];
    std::string text;
    while (at_ < text_.size() && text_[at_] != quote) {
      if (text_[at_] == '\\') {
        RETURN_IF_ERROR(ParseEscape(&text));
      } else {
        text.push_back(text_[at_++]);
      }
    }
    if (at_ >= text_.size()) {
      return absl::InvalidArgumentError(
          fmt::format("at {}: unterminated string; the closing {} is missing", begin + 1, quote));
    }
    ++at_;
    return text;
  }

  absl::Status ParseEscape(std::string* out) {
    const std::string_view rest = text_.substr(at_);
    if (rest.starts_with("\\'")) {  // not of JSON
      out->push_back('\'');
      at_ += 2;
      return absl::OkStatus();
    }
    // A letter, a number, or those of a pair.
    for (const size_t size : {2, 6, 12}) {
      const std::string literal = fmt::format("\"{}\"", rest.substr(0, size));
      if (!api_json::IsValid(literal) || api_json::HasUnpairedSurrogate(literal)) continue;
      *out += api_json::Unquote(literal);
      at_ += size;
      return absl::OkStatus();
    }
    return Wrong(R"(an escape: \" \' \\ \/ \b \f \n \r \t \u0041)");
  }

  const std::string_view text_;
  size_t at_ = 0;
  std::vector<PathTest> tests_;
};

// Reads a payload once, from its beginning to its end, and tells which tests its values pass. Builds no tree: it keeps
// only the way to the value at hand, as far as a path goes. Of a field that comes twice in one object the last counts.
class PayloadReader {
 public:
  PayloadReader(const std::vector<PathTest>& tests, Results* results) : tests_(tests), results_(*results) {}

  // REQUIRES: `json` is valid.
  void Read(std::string_view json) {
    for (std::string_view token = api_json::TakeToken(&json); !token.empty(); token = api_json::TakeToken(&json)) {
      if (token == "}" || token == "]") {
        Leave();
        continue;
      }
      if (skipped_ == 0 && !levels_.empty() && !levels_.back().is_array) {
        levels_.back().name = api_json::Unquote(token);
        token = api_json::TakeToken(&json);
      }
      if (token == "{" || token == "[") {
        Enter(token == "{" ? Kind::kObject : Kind::kArray);
      } else if (skipped_ == 0) {
        Arrive(ToScalar(token));
      }
    }
  }

 private:
  using Kind = JsonValue::Kind;

  // An object or array on the way to the value at hand.
  struct Level {
    bool is_array = false;
    size_t next = 0;            // of an array: the index of the next element
    std::string name;           // of an object: the field that is being read
    std::vector<size_t> tests;  // those whose paths lead to it, or through it
  };

  static JsonValue ToScalar(std::string_view token) {
    if (token.starts_with('"')) return {.kind = Kind::kText, .text = api_json::Unquote(token)};
    if (token == "true" || token == "false") return {.kind = Kind::kBool, .truth = token == "true"};
    const auto number = [](auto value) {
      return JsonValue{.kind = Kind::kNumber, .number = static_cast<long double>(value)};
    };
    if (int64_t value = 0; absl::SimpleAtoi(ToAbsl(token), &value)) return number(value);
    if (uint64_t value = 0; absl::SimpleAtoi(ToAbsl(token), &value)) return number(value);
    if (double value = 0; absl::SimpleAtod(ToAbsl(token), &value)) return number(value);  // infinite if too large
    return {.kind = Kind::kNull};
  }

  void Enter(Kind kind) {
    std::vector<size_t> tests;
    if (skipped_ == 0) tests = Arrive({.kind = kind});
    if (tests.empty()) {
      ++skipped_;
    } else {
      levels_.push_back({.is_array = kind == Kind::kArray, .name = {}, .tests = std::move(tests)});
    }
  }

  void Leave() {
    if (skipped_ > 0) {
      --skipped_;
    } else {
      levels_.pop_back();
    }
  }

  // Decides the tests of this value, and returns those whose paths lead to it or through it.
  std::vector<size_t> Arrive(const JsonValue& value) {
    std::vector<size_t> here;
    const size_t depth = levels_.size();  // steps that lead to it
    if (depth == 0) {
      for (size_t test = 0; test < tests_.size(); ++test) here.push_back(test);
    } else {
      Level& level = levels_.back();
      for (size_t test : level.tests) {
        const std::vector<PathStep>& path = tests_[test].path;
        if (path.size() + 1 == depth) {
          const bool has = level.is_array && tests_[test].looks_into_arrays;
          if (has && value == tests_[test].literals[0]) results_[test] = true;
          continue;
        }
        const PathStep& step = path[depth - 1];
        const bool leads =
            level.is_array ? step.is_index && step.index == level.next : !step.is_index && step.name == level.name;
        if (leads) here.push_back(test);
      }
      ++level.next;
    }
    for (size_t test : here) {
      // A field that comes again replaces what it was, and all that was in it.
      results_[test] = tests_[test].path.size() == depth && tests_[test].Passes(value);
    }
    return here;
  }

  const std::vector<PathTest>& tests_;
  Results& results_;
  std::vector<Level> levels_;
  size_t skipped_ = 0;  // how deep it is in a value that no path leads into
};

}  // namespace

absl::StatusOr<Where> Where::Parse(std::string_view text) {
  if (text.size() > kTextMax) {
    return absl::InvalidArgumentError(fmt::format("must be at most {} bytes, got {}", kTextMax, text.size()));
  }
  WhereParser parser(text);
  ASSIGN_OR_RETURN(Formula formula, parser.Parse());
  return Where([tests = parser.tests(), formula = std::move(formula)](std::string_view payload) {
    // A C program may have sent the terminator of its string.
    const std::string_view json = api_json::WithoutByteOrderMark(payload.substr(0, payload.find('\0')));
    if (!api_json::IsValid(json)) return false;
    Results results(tests.size());
    PayloadReader(tests, &results).Read(json);
    return formula(results);
  });
}

}  // namespace penstock::broker
