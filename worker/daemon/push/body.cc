#include "worker/daemon/push/body.h"

#include <zlib.h>

#include <cstdint>
#include <memory>

#include "absl/strings/ascii.h"
#include "fmt/format.h"

namespace penstock::push {
namespace {

constexpr int kGzipOrZlibWindow = MAX_WBITS + 32;
constexpr int kRawDeflateWindow = -MAX_WBITS;

absl::StatusOr<std::string> Inflate(std::string& compressed, int window, size_t bytes_max) {
  z_stream stream = {};
  stream.next_in = reinterpret_cast<Bytef*>(compressed.data());
  stream.avail_in = static_cast<uInt>(compressed.size());
  if (inflateInit2(&stream, window) != Z_OK) return absl::UnavailableError("out of memory");
  const std::unique_ptr<z_stream, int (*)(z_stream*)> end(&stream, inflateEnd);
  std::string body;
  while (true) {
    char part[16 << 10];
    stream.next_out = reinterpret_cast<Bytef*>(part);
    stream.avail_out = sizeof(part);
    const int code = inflate(&stream, Z_NO_FLUSH);
    if (code != Z_OK && code != Z_STREAM_END) return absl::DataLossError("its compressed data is corrupt or truncated");
    body.append(part, sizeof(part) - stream.avail_out);
    if (body.size() > bytes_max) return BodyTooLargeError(bytes_max);
    if (code == Z_STREAM_END && stream.avail_in == 0) return body;
    if (code == Z_STREAM_END) inflateReset(&stream);  // gzip data can have several members
  }
}

}  // namespace

absl::Status BodyTooLargeError(size_t bytes_max) {
  return absl::OutOfRangeError(fmt::format("it exceeds the broker's limits.result of {} bytes", bytes_max));
}

absl::StatusOr<std::string> DecodeBody(std::string body, const std::string& encoding, size_t bytes_max) {
  const std::string name = absl::AsciiStrToLower(absl::StripAsciiWhitespace(encoding));
  if (body.empty() || name.empty() || name == "identity" || name == "none") return body;
  if (name != "gzip" && name != "x-gzip" && name != "deflate")
    return absl::UnimplementedError("its Content-Encoding is not gzip, deflate or identity");
  absl::StatusOr<std::string> decoded = Inflate(body, kGzipOrZlibWindow, bytes_max);
  // Some servers omit the zlib header.
  if (name == "deflate" && absl::IsDataLoss(decoded.status())) return Inflate(body, kRawDeflateWindow, bytes_max);
  return decoded;
}

bool IsTruncatedJson(std::string_view text) {
  int64_t depth = 0;
  bool quoted = false;
  for (size_t i = 0; i < text.size(); ++i) {
    const char c = text[i];
    if (c == '"') {
      quoted = !quoted;
    } else if (quoted) {
      if (c == '\\') ++i;
    } else if (c == '[' || c == '{') {
      ++depth;
    } else if (c == ']' || c == '}') {
      --depth;
    }
  }
  return quoted || depth > 0;
}

}  // namespace penstock::push
