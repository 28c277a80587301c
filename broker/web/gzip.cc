#include "broker/web/gzip.h"

#define ZLIB_CONST
#include <zlib.h>

#include <memory>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "common/text.h"

namespace penstock::broker {
namespace {

constexpr int kGzipWindow = MAX_WBITS + 16;

z_stream StreamOf(std::string_view in) {
  z_stream stream{};
  stream.next_in = reinterpret_cast<const Bytef*>(in.data());
  stream.avail_in = static_cast<uInt>(in.size());
  return stream;
}

}  // namespace

bool AcceptsGzip(std::string_view accepted) {
  for (const absl::string_view item : absl::StrSplit(ToAbsl(accepted), ',')) {
    const std::pair<absl::string_view, absl::string_view> parts = absl::StrSplit(item, ';');
    if (!absl::EqualsIgnoreCase(absl::StripAsciiWhitespace(parts.first), "gzip")) continue;
    double weight = 1;
    return !absl::SimpleAtod(parts.second.substr(parts.second.find('=') + 1), &weight) || weight > 0;
  }
  return false;
}

std::string Gzip(std::string_view bytes, GzipEffort effort) {
  z_stream stream = StreamOf(bytes);
  const int level = effort == GzipEffort::kFast ? Z_BEST_SPEED : Z_BEST_COMPRESSION;
  if (deflateInit2(&stream, level, Z_DEFLATED, kGzipWindow, 8, Z_DEFAULT_STRATEGY) != Z_OK) return "";
  std::string packed(deflateBound(&stream, bytes.size()), '\0');
  stream.next_out = reinterpret_cast<Bytef*>(packed.data());
  stream.avail_out = static_cast<uInt>(packed.size());
  packed.resize(deflate(&stream, Z_FINISH) == Z_STREAM_END ? stream.total_out : 0);
  deflateEnd(&stream);
  return packed;
}

absl::StatusOr<std::string> Gunzip(std::string_view packed, size_t bytes_max) {
  z_stream stream = StreamOf(packed);
  if (inflateInit2(&stream, kGzipWindow) != Z_OK)
    return absl::UnavailableError("not enough memory to decompress the request");
  const std::unique_ptr<z_stream, int (*)(z_stream*)> end(&stream, inflateEnd);
  std::string bytes;
  while (true) {
    char part[16 << 10];
    stream.next_out = reinterpret_cast<Bytef*>(part);
    stream.avail_out = sizeof(part);
    const int code = inflate(&stream, Z_NO_FLUSH);
    if (code != Z_OK && code != Z_STREAM_END)
      return absl::InvalidArgumentError("the request body is invalid or truncated gzip data");
    bytes.append(part, sizeof(part) - stream.avail_out);
    if (bytes.size() > bytes_max) return absl::OutOfRangeError("the request is too large");
    if (code == Z_STREAM_END && stream.avail_in == 0) return bytes;
    // Files that were packed one by one and put together are one.
    if (code == Z_STREAM_END) inflateReset(&stream);
  }
}

}  // namespace penstock::broker
