#ifndef PENSTOCK_COMMON_JSON_MEDIA_TYPE_H_
#define PENSTOCK_COMMON_JSON_MEDIA_TYPE_H_

// Classifies the content types of payloads and results, in any case and with any parameters. The libraries and the
// dashboard share the cases in tests/languages/payloads/media_types.json.

#include <string_view>

namespace penstock::api_json {

// Whether the content type declares JSON: its subtype is json or ends in +json.
bool IsJsonMediaType(std::string_view content_type);
// Also true for types such as application/x-ndjson and application/x-amz-json-1.1. Their data need not be one JSON
// value, but is shown as JSON if it is.
bool MentionsJson(std::string_view content_type);
// Whether the content type is text/* and does not declare JSON.
bool IsTextMediaType(std::string_view content_type);
// Whether the subtype is proto, or ends in protobuf or +proto.
bool IsProtobufMediaType(std::string_view content_type);
// Whether the content type declares Protobuf, MessagePack, CBOR or Avro, whose bytes may happen to be valid JSON.
bool IsBinaryEncoding(std::string_view content_type);

}  // namespace penstock::api_json

#endif  // PENSTOCK_COMMON_JSON_MEDIA_TYPE_H_
