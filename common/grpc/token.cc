#include "common/grpc/token.h"

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "absl/strings/ascii.h"
#include "common/clock.h"
#include "common/input.h"
#include "common/status.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock {
namespace {

constexpr size_t kTokenMax = 14 << 10;  // a JWT with 200 groups fits, and so does the call's other metadata
constexpr size_t kTokenFileMax = 32 << 10;

std::string ValueOfVariable(const char* name) {
  const char* value = std::getenv(name);
  return value == nullptr ? "" : value;
}

absl::StatusOr<std::string> ReadTokenFile(const std::string& path) {
  const absl::StatusOr<std::string> text = ReadFile(path, kTokenFileMax);
  absl::StatusOr<std::string> token = text.ok() ? ParseToken(*text) : text.status();
  if (token.ok()) return token;
  return absl::InvalidArgumentError(fmt::format("the token file {}: {}", path, ToStd(token.status().message())));
}

}  // namespace

absl::StatusOr<std::string> ParseToken(std::string_view text) {
  std::string token(text.substr(text.starts_with("\xEF\xBB\xBF") ? 3 : 0));
  absl::StripAsciiWhitespace(&token);
  if (token.empty()) return absl::InvalidArgumentError("the token is empty");
  const auto visible = [](char c) { return absl::ascii_isgraph(static_cast<unsigned char>(c)); };
  if (token.size() <= kTokenMax && std::all_of(token.begin(), token.end(), visible)) return token;
  return absl::InvalidArgumentError("the token must be at most 14,336 ASCII characters, without whitespace");
}

absl::StatusOr<std::shared_ptr<TokenSource>> TokenSource::Open(std::string token, std::string file) {
  if (!token.empty() && !file.empty()) return absl::InvalidArgumentError("set token or token_file, not both");
  const char* const origin = token.empty() ? "PENSTOCK_TOKEN" : "token";
  if (token.empty() && file.empty()) file = ValueOfVariable("PENSTOCK_TOKEN_FILE");
  if (token.empty() && file.empty()) token = ValueOfVariable("PENSTOCK_TOKEN");
  if (token.empty() && file.empty()) return std::shared_ptr<TokenSource>();
  absl::StatusOr<std::string> read = file.empty() ? ParseToken(token) : ReadTokenFile(file);
  if (!read.ok()) return file.empty() ? Annotate(read.status(), origin) : read.status();
  return std::shared_ptr<TokenSource>(new TokenSource(*std::move(read), std::move(file)));
}

TokenSource::TokenSource(std::string token, std::string file)
    : file_(std::move(file)), token_(std::move(token)), read_at_(ElapsedNow()) {}

std::string TokenSource::Get(absl::Duration max_age) {
  MutexLock lock(mu_);
  if (!file_.empty() && ElapsedNow() - read_at_ >= max_age) {
    read_at_ = ElapsedNow();
    if (absl::StatusOr<std::string> read = ReadTokenFile(file_); read.ok()) token_ = *std::move(read);
  }
  return token_;
}

}  // namespace penstock
