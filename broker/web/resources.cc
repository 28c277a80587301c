#include "broker/web/resources.h"

#include <xxhash.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/strip.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

// One that is too large for 64 bits is beyond every end.
std::optional<size_t> PlaceOf(std::string_view digits) {
  if (digits.empty() || digits.find_first_not_of("0123456789") != std::string_view::npos) return std::nullopt;
  size_t place = 0;
  return absl::SimpleAtoi(ToAbsl(digits), &place) ? place : SIZE_MAX;
}

}  // namespace

ByteRange ParseRange(std::string_view header, size_t size) {
  constexpr std::string_view kUnit = "bytes=";
  const std::string text = absl::AsciiStrToLower(absl::StripAsciiWhitespace(ToAbsl(header)));
  const size_t dash = text.find('-');
  if (!text.starts_with(kUnit) || dash == std::string::npos) return {};
  const std::string from = text.substr(kUnit.size(), dash - kUnit.size());
  const std::string to = text.substr(dash + 1);
  const std::optional<size_t> first = PlaceOf(from);
  const std::optional<size_t> last = PlaceOf(to);
  ByteRange range = {ByteRange::Kind::kPart, 0, size};
  if (from.empty() && last) {
    range.begin = size - std::min(size, *last);
  } else if (first && (to.empty() || (last && *last >= *first))) {
    range.begin = *first;
    if (last && *last < size) range.end = *last + 1;
  } else {
    return {};
  }
  return range.begin < size ? range : ByteRange{ByteRange::Kind::kOutside};
}

SelectedBytes SelectBytes(Exchange& exchange, const std::string& tag, size_t size) {
  const HttpRequest& request = exchange.request;
  exchange.SetHeader("ETag", tag);
  exchange.SetHeader("Accept-Ranges", "bytes");
  const std::string_view required = request.Header("if-match");
  if (!required.empty() && required != "*" && required.find(tag) == std::string_view::npos) {
    exchange.SetHeader("Cache-Control", "no-store");
    return {412, 0, 0};
  }
  // The library sends no body with 304, but says how long it is.
  const std::string_view known = request.Header("if-none-match");
  if (known == "*" || known.find(tag) != std::string_view::npos) return {304, 0, size};
  const std::string_view only_of = request.Header("if-range");
  const ByteRange range = only_of.empty() || only_of == tag ? ParseRange(request.Header("range"), size) : ByteRange();
  if (range.kind == ByteRange::Kind::kWhole) return {200, 0, size};
  if (range.kind == ByteRange::Kind::kPart) {
    exchange.SetHeader("Content-Range", fmt::format("bytes {}-{}/{}", range.begin, range.end - 1, size));
    return {206, range.begin, range.end};
  }
  exchange.SetHeader("Content-Range", fmt::format("bytes */{}", size));
  exchange.SetHeader("Cache-Control", "no-store");
  return {416, 0, 0};
}

void AnswerResource(Exchange& exchange, std::string bytes) {
  const XXH128_hash_t hash = XXH3_128bits(bytes.data(), bytes.size());
  const std::string tag = fmt::format("\"{:016x}{:016x}\"", hash.high64, hash.low64);
  const SelectedBytes selected = SelectBytes(exchange, tag, bytes.size());
  const size_t size = selected.end - selected.begin;
  exchange.Answer(selected.status, size == bytes.size() ? std::move(bytes) : bytes.substr(selected.begin, size));
}

bool IsRead(Exchange& exchange) {
  if (exchange.request.method == "GET" || exchange.request.method == "HEAD") return true;
  exchange.SetHeader("Allow", "GET, HEAD");
  exchange.AnswerText(405, "405: method not allowed; use GET or HEAD");
  return false;
}

}  // namespace penstock::broker
