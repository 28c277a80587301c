#include "broker/sqs/http/signature.h"

#include <algorithm>
#include <cstdint>
#include <set>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/numbers.h"
#include "broker/sqs/http/port_errors.h"
#include "common/crypto/digest.h"
#include "common/crypto/sigv4.h"
#include "common/status.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker::sqs {
namespace {

constexpr absl::Duration kClockSkewMax = absl::Minutes(15);
constexpr uint32_t kPresignedSecondsMax = 7 * 24 * 3600;

absl::Status Incomplete(std::string_view message) { return PortError(PortErrorType::kIncompleteSignature, message); }
absl::Status Mismatch(std::string_view message) { return PortError(PortErrorType::kSignatureDoesNotMatch, message); }

std::string_view TakeUntil(char separator, std::string_view* text) {
  const std::string_view part = text->substr(0, text->find(separator));
  text->remove_prefix(std::min(part.size() + 1, text->size()));
  return part;
}

std::string_view AuthorizationPart(std::string_view header, std::string_view prefix) {
  const size_t at = header.find(prefix);
  if (at == std::string_view::npos) return {};
  header.remove_prefix(at + prefix.size());
  header = TakeUntil(',', &header);
  return TakeUntil(' ', &header);
}

// Returns the time of signing if the signature is valid now. SDKs correct their clocks when they see these messages.
absl::StatusOr<absl::Time> CheckSigningTime(const Signature& signature, const HttpRequest& http, const Form& query,
                                            absl::Time now) {
  std::string_view text = signature.presigned ? FormValue(query, "X-Amz-Date") : http.Header("x-amz-date");
  if (text.empty()) text = http.Header("date");
  absl::Time time;
  const auto parses = [&](const char* format) { return absl::ParseTime(format, ToAbsl(text), &time, nullptr); };
  if (!parses("%E4Y%m%dT%H%M%SZ") && !parses("%a, %d %b %Y %H:%M:%S GMT") && !parses("%a, %d %b %Y %H:%M:%S %z")) {
    return Incomplete("X-Amz-Date is missing or invalid. Expected a time such as 20270301T100000Z.");
  }
  absl::Duration lifetime = kClockSkewMax;
  if (const std::string_view expires = FormValue(query, "X-Amz-Expires"); signature.presigned && !expires.empty()) {
    uint32_t seconds = 0;
    if (!absl::SimpleAtoi(ToAbsl(expires), &seconds) || seconds > kPresignedSecondsMax) {
      return Incomplete(fmt::format("X-Amz-Expires must be a number of seconds up to {}.", kPresignedSecondsMax));
    }
    lifetime = absl::Seconds(seconds);
  }
  if (time < now - lifetime) {
    return Mismatch(fmt::format("Signature expired: {} is now earlier than {} ({} - {} min.)", sigv4::Timestamp(time),
                                sigv4::Timestamp(now - lifetime), sigv4::Timestamp(now),
                                absl::ToInt64Minutes(lifetime)));
  }
  if (time > now + kClockSkewMax) {
    return Mismatch(fmt::format("Signature not yet current: {} is still later than {} ({} + 15 min.)",
                                sigv4::Timestamp(time), sigv4::Timestamp(now + kClockSkewMax), sigv4::Timestamp(now)));
  }
  return time;
}

absl::StatusOr<sigv4::Pairs> ReadSignedHeaders(std::string_view names, const HttpRequest& http) {
  std::set<std::string_view> covered;
  sigv4::Pairs headers;
  while (!names.empty()) {
    const std::string_view name = TakeUntil(';', &names);
    if (!covered.insert(name).second) return Incomplete("SignedHeaders must name each header only once.");
    headers.emplace_back(name, http.JoinedHeader(name, ","));
  }
  // With an unsigned target, a recorded ReceiveMessage could be replayed as DeleteQueue.
  if (!covered.contains("host") || (!covered.contains("x-amz-target") && !http.Header("x-amz-target").empty())) {
    return Incomplete("SignedHeaders must include host, and x-amz-target if the request has it.");
  }
  return headers;
}

}  // namespace

Signature Signature::Read(const HttpRequest& http, const Form& query) {
  Signature signature;
  if (std::string_view header = http.Header("authorization"); !header.empty()) {
    signature.present = true;
    signature.algorithm = TakeUntil(' ', &header);
    signature.credential = AuthorizationPart(header, "Credential=");
    signature.signed_headers = AuthorizationPart(header, "SignedHeaders=");
    signature.digest = AuthorizationPart(header, "Signature=");
  } else {
    signature.algorithm = FormValue(query, "X-Amz-Algorithm");
    signature.credential = FormValue(query, "X-Amz-Credential");
    signature.signed_headers = FormValue(query, "X-Amz-SignedHeaders");
    signature.digest = FormValue(query, "X-Amz-Signature");
    signature.present = signature.presigned = !signature.credential.empty() || !signature.digest.empty();
  }
  std::string_view rest = signature.credential;
  signature.access_key_id = TakeUntil('/', &rest);
  signature.date = TakeUntil('/', &rest);
  signature.region = TakeUntil('/', &rest);
  return signature;
}

absl::Status CheckComplete(const Signature& signature) {
  if (signature.algorithm != sigv4::kAlgorithm)
    return Incomplete("Unsupported authorization. Sign the request with AWS4-HMAC-SHA256.");
  if (signature.access_key_id.empty() || signature.signed_headers.empty() || signature.digest.empty()) {
    return Incomplete("A signature requires Credential, SignedHeaders and Signature.");
  }
  return absl::OkStatus();
}

std::string DeriveSigningKey(std::string_view secret, const Signature& signature) {
  return sigv4::DeriveKey(secret, {signature.date, signature.region, "sqs"});
}

absl::Status VerifySignature(const Signature& signature, std::string_view signing_key, const HttpRequest& http,
                             const Form& query, absl::Time now) {
  ASSIGN_OR_RETURN(const absl::Time time, CheckSigningTime(signature, http, query, now));
  const std::string timestamp = sigv4::Timestamp(time);
  const sigv4::Scope scope = {std::string_view(timestamp).substr(0, 8), signature.region, "sqs"};
  if (signature.credential != fmt::format("{}/{}", signature.access_key_id, scope.ToString())) {
    return Mismatch("Credential must be ACCESS_KEY_ID/DATE/REGION/sqs/aws4_request, with the date of X-Amz-Date.");
  }
  sigv4::Request request = {.method = http.method,
                            .path = std::string_view(http.target).substr(0, http.target.find('?')),
                            .query = query,
                            .signed_headers = signature.signed_headers,
                            .body = http.body};
  std::erase_if(request.query, [](const auto& parameter) { return parameter.first == "X-Amz-Signature"; });
  ASSIGN_OR_RETURN(request.headers, ReadSignedHeaders(signature.signed_headers, http));
  if (ConstantTimeEquals(signature.digest, sigv4::Sign(signing_key, timestamp, scope, request))) {
    return absl::OkStatus();
  }
  return Mismatch(
      "The request signature we calculated does not match the signature you provided. Check the secret access key, and "
      "that no proxy changes the Host header or the path.");
}

}  // namespace penstock::broker::sqs
