#include "worker/daemon/push/headers.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "fmt/format.h"

namespace penstock::push {

bool IsTraceHeader(std::string_view lowercase_name) {
  return std::find(std::begin(kTraceHeaders), std::end(kTraceHeaders), lowercase_name) != std::end(kTraceHeaders);
}

bool IsHeaderValue(std::string_view text) {
  return std::none_of(text.begin(), text.end(), [](unsigned char c) { return c != '\t' && absl::ascii_iscntrl(c); });
}

bool IsCustomHeaderName(const std::string& name) {
  constexpr std::string_view kReserved[] = {"connection",
                                            "content-length",
                                            "content-type",
                                            "expect",
                                            "host",
                                            "penstock-attempt",
                                            "penstock-callback",
                                            "penstock-fencing-token",
                                            "penstock-queue",
                                            "penstock-task-id",
                                            "penstock-type",
                                            "proxy-authorization",
                                            "te",
                                            "transfer-encoding",
                                            "upgrade",
                                            "webhook-id",
                                            "webhook-signature",
                                            "webhook-timestamp"};
  const std::string lower = absl::AsciiStrToLower(name);
  return !lower.empty() && lower.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-_.") == std::string::npos &&
         !IsTraceHeader(lower) && std::find(std::begin(kReserved), std::end(kReserved), lower) == std::end(kReserved);
}

std::string HeaderLine(std::string_view name, std::string_view value) {
  const bool blank = value.find_first_not_of(" \t") == std::string_view::npos;
  return blank ? fmt::format("{};", name) : fmt::format("{}: {}", name, value);
}

}  // namespace penstock::push
