#ifndef PENSTOCK_COMMON_JSON_FAST_READER_H_
#define PENSTOCK_COMMON_JSON_FAST_READER_H_

// The fast path of reader.h. Protobuf's JSON parser costs more than the rest of a small request, so the common forms
// are read directly into the message. Errors and unusual forms are left to Protobuf. The fuzzer compares the two.

#include <string_view>

#include "google/protobuf/message.h"

namespace penstock::api_json {

// Returns false if the input needs the full parser; `message` then has unspecified contents.
// REQUIRES: `object` passed CheckSyntax and has no surrounding whitespace or unpaired surrogate.
bool TryReadFast(std::string_view object, google::protobuf::Message* message);

}  // namespace penstock::api_json

#endif  // PENSTOCK_COMMON_JSON_FAST_READER_H_
