#ifndef PENSTOCK_COMMON_JSON_FAST_READER_H_
#define PENSTOCK_COMMON_JSON_FAST_READER_H_

// The fast path of reader.h. Protobuf's JSON parser costs more than the rest of a small request, so the common forms
// are read directly into the message. Errors and unusual forms are left to Protobuf. The fuzzer compares the two.
//
// Together with broker/web/fast_writer.h, it makes HTTP enqueues 1.2 to 1.3 times as fast, and batches of 100 small
// tasks 2.2 times (wrk with 32 connections, fsync on, median of three rounds with and without both paths).

#include <string_view>

#include "google/protobuf/message.h"

namespace penstock::api_json {

// Returns false if the input needs the full parser; `message` then has unspecified contents.
// REQUIRES: `object` passed CheckSyntax and has no surrounding whitespace or unpaired surrogate.
bool TryReadFast(std::string_view object, google::protobuf::Message* message);

}  // namespace penstock::api_json

#endif  // PENSTOCK_COMMON_JSON_FAST_READER_H_
