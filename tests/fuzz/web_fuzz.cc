// Whatever text comes to the web port or stands in an access file: it is refused with a message in UTF-8, or
// understood, and what is written of it can be read again.

#include <string>
#include <string_view>

#include "broker/web/gzip.h"
#include "broker/web/json_codec.h"
#include "broker/web/resources.h"
#include "broker/web/web_options.h"
#include "common/access/access_file.h"
#include "common/text.h"
#include "common/utf8.h"
#include "penstock/v1/task_service.pb.h"
#include "tests/fuzz/fuzz_input.h"

namespace penstock::broker {
namespace {

template <class Request>
void TryJson(std::string_view text) {
  Request request;
  if (const absl::Status status = ReadJson(text, &request); !status.ok()) {
    FUZZ_CHECK(absl::IsInvalidArgument(status) && IsUtf8(ToStd(status.message())));
    return;
  }
  // Protobuf reads some values that it does not write, such as a path with capitals in a mask.
  const absl::StatusOr<std::string> standard = WriteJson(request, /*plain_bytes=*/false);
  const absl::StatusOr<std::string> plain = WriteJson(request, /*plain_bytes=*/true);
  FUZZ_CHECK(standard.ok() == plain.ok());
  if (!plain.ok()) return;
  Request again;
  FUZZ_CHECK(ReadJson(*plain, &again).ok());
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
  TryAccessFile(text);
  const ByteRange range = ParseRange(text, 100);
  FUZZ_CHECK(range.kind != ByteRange::Kind::kPart || (range.begin < range.end && range.end <= 100));
  if (const auto url = ParseWebUrl(text); url.ok()) FUZZ_CHECK(!url->prefix.ends_with('/'));
  (void)AcceptsGzip(text);
  if (const auto unpacked = Gunzip(text, 1'000); unpacked.ok()) FUZZ_CHECK(unpacked->size() <= 1'000);
  FUZZ_CHECK(Gunzip(Gzip(text, GzipEffort::kFast), size).value_or("x") == text);
  return 0;
}
