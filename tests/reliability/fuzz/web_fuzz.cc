// Whatever text comes to the web port or stands in an access file: it is refused with a message in UTF-8, or
// understood, and what is written of it can be read again.

#include <string>
#include <string_view>

#include "absl/strings/str_split.h"
#include "broker/web/gzip.h"
#include "broker/web/header_fields.h"
#include "broker/web/json_codec.h"
#include "broker/web/query_fields.h"
#include "broker/web/resources.h"
#include "broker/web/routes.h"
#include "broker/web/trusted_proxies.h"
#include "broker/web/web_options.h"
#include "common/access/access_file.h"
#include "common/json/fast_reader.h"
#include "common/json/reader.h"
#include "common/json/syntax.h"
#include "common/subnet.h"
#include "common/text.h"
#include "common/utf8.h"
#include "google/protobuf/util/json_util.h"
#include "nlohmann/json.hpp"
#include "penstock/v1/task_service.pb.h"
#include "penstock/v1/worker_service.pb.h"
#include "tests/reliability/fuzz/fuzz_input.h"

namespace penstock::broker {
namespace {

template <class Request>
void TryJson(std::string_view text) {
  Request request;
  if (const absl::Status status = api_json::ReadMessage(text, &request); !status.ok()) {
    FUZZ_CHECK(absl::IsInvalidArgument(status) && IsUtf8(ToStd(status.message())));
    return;
  }
  // What Protobuf's parser accepts keeps its meaning.
  if (Request expected; google::protobuf::util::JsonStringToMessage(std::string(text), &expected).ok()) {
    FUZZ_CHECK(request.DebugString() == expected.DebugString());
  }
  // The fast reader accepts nothing that the full one rejects or reads differently. Long input takes the full one.
  if (Request fast; api_json::TryReadFast(api_json::Trim(text), &fast)) {
    Request full;
    FUZZ_CHECK(api_json::ReadMessage(std::string(api_json::Trim(text)).insert(1, 250'000, ' '), &full).ok());
    FUZZ_CHECK(fast.DebugString() == full.DebugString());
  }
  // A parsed copy, so that both writers see its maps in the same order.
  Request copy;
  FUZZ_CHECK(copy.ParseFromString(request.SerializeAsString()));
  if (std::string expected; google::protobuf::util::MessageToJsonString(copy, &expected).ok()) {
    FUZZ_CHECK(WriteJson(copy, /*plain_bytes=*/false).value_or("") == expected);
  }
  // Protobuf reads some values that it does not write, such as a path with capitals in a mask.
  const absl::StatusOr<std::string> standard = WriteJson(request, /*plain_bytes=*/false);
  const absl::StatusOr<std::string> plain = WriteJson(request, /*plain_bytes=*/true);
  FUZZ_CHECK(standard.ok() == plain.ok());
  if (!plain.ok()) return;
  Request again;
  FUZZ_CHECK(api_json::ReadMessage(*plain, &again).ok());
}

void TrySyntax(std::string_view text) {
  const bool valid = api_json::CheckSyntax(text).ok();
  FUZZ_CHECK(valid == api_json::IsValid(text));
  // nlohmann skips a byte order mark and stops at a zero byte.
  if (text.starts_with("\xEF") || text.find('\0') != std::string_view::npos) {
    FUZZ_CHECK(!valid);
    return;
  }
  if (IsUtf8(text)) FUZZ_CHECK(api_json::Quote(text) == nlohmann::json(text).dump());
  try {
    const nlohmann::json value = nlohmann::json::parse(text);
    FUZZ_CHECK(valid && !api_json::HasUnpairedSurrogate(text));
    if (value.is_string()) FUZZ_CHECK(api_json::Unquote(api_json::Trim(text)) == value.get<std::string>());
  } catch (const nlohmann::json::parse_error&) {
    FUZZ_CHECK(!valid || api_json::HasUnpairedSurrogate(text));
  } catch (const nlohmann::json::out_of_range&) {
    // A number beyond double is valid JSON, but nlohmann stops there and gives no verdict.
  }
}

// Reads "name=value&..." both as a query string and as headers.
template <class Request>
void TryParameters(std::string_view text) {
  HttpRequest http;
  for (const absl::string_view item : absl::StrSplit(ToAbsl(text), '&')) {
    const std::pair<std::string, std::string> pair = absl::StrSplit(item, absl::MaxSplits('=', 1));
    http.query.insert(pair);
    http.headers.push_back(pair);
  }
  static web::QueryFields fields;
  fields.AddType(*Request::descriptor());
  Request request;
  for (const absl::Status& status : {fields.Apply(http, "{}", /*has_side_effects=*/true, &request),
                                     web::ApplyIdempotencyKey(http, /*has_side_effects=*/true, &request),
                                     web::ApplyTraceContext(http, {100, 1'000}, &request)}) {
    FUZZ_CHECK(status.ok() || (absl::IsInvalidArgument(status) && IsUtf8(ToStd(status.message()))));
  }
  FUZZ_CHECK(Request().ParseFromString(request.SerializeAsString()));
}

void TryProxyHeaders(std::string_view text) {
  if (const auto subnet = Subnet::Parse(text)) FUZZ_CHECK(subnet->Contains(subnet->address));
  WebOptions options;
  options.trusted_proxies = {"10.0.0.0/8"};
  options.user_header = "user";
  const web::TrustedProxies proxies(options);
  HttpRequest http;
  http.headers = {{"x-forwarded-for", std::string(text)}, {"user", std::string(text)}};
  http.address = "192.0.2.1";
  FUZZ_CHECK(proxies.ClientAddress(http) == http.address && proxies.User(http).empty());
  http.address = "10.0.0.1";
  FUZZ_CHECK(Subnet::Parse(proxies.ClientAddress(http)).has_value());
  http.headers.emplace_back("x-forwarded-for", "192.0.2.7");
  FUZZ_CHECK(proxies.ClientAddress(http) == "192.0.2.7");
}

void TryAccessFile(std::string_view text) {
  const KnownToken token = {"ann", std::string(64, 'f'), absl::UnixEpoch()};
  const absl::StatusOr<AccessPolicy> before = ParseAccessFile(text, "file");
  const absl::StatusOr<std::string> longer = WithToken(text, "file", token);
  if (!before.ok() || !longer.ok()) return;
  const absl::StatusOr<AccessPolicy> after = ParseAccessFile(*longer, "file");
  FUZZ_CHECK(after.ok() && after->rules().size() == before->rules().size());
}

}  // namespace
}  // namespace penstock::broker

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace penstock::broker;  // NOLINT: all of it is here
  const std::string_view text = penstock::fuzz::TextOf(data, size);
  TryJson<penstock::v1::EnqueueManyRequest>(text);
  TryJson<penstock::v1::UpdateTaskRequest>(text);
  TryJson<penstock::v1::WorkRequest>(text);
  TrySyntax(text);
  TryParameters<penstock::v1::EnqueueRequest>(text);
  TryParameters<penstock::v1::ListTasksRequest>(text);
  TryProxyHeaders(text);
  FUZZ_CHECK(text.find(web::MatchRoute(text, "/tasks").argument) != std::string_view::npos);
  if (const auto color = ParseEnvironmentColor(text)) FUZZ_CHECK(color->size() == 7);
  TryAccessFile(text);
  const ByteRange range = ParseRange(text, 100);
  FUZZ_CHECK(range.kind != ByteRange::Kind::kPart || (range.begin < range.end && range.end <= 100));
  if (const auto url = ParseWebUrl(text); url.ok()) FUZZ_CHECK(!url->prefix.ends_with('/'));
  (void)AcceptsGzip(text);
  if (const auto unpacked = Gunzip(text, 1'000); unpacked.ok()) FUZZ_CHECK(unpacked->size() <= 1'000);
  FUZZ_CHECK(Gunzip(Gzip(text, GzipEffort::kFast), size).value_or("x") == text);
  return 0;
}
