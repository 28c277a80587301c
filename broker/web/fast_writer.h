#ifndef PENSTOCK_BROKER_WEB_FAST_WRITER_H_
#define PENSTOCK_BROKER_WEB_FAST_WRITER_H_

// The fast path of json_codec.h. It writes the same bytes as Protobuf's much slower JSON printer, which remains
// responsible for unusual types and for strings that need escaping. The fuzzer compares the two.

#include <string>

#include "google/protobuf/message.h"

namespace penstock::broker::web {

// Returns false if the message needs the full printer; `out` then has unspecified contents.
bool TryWriteFast(const google::protobuf::Message& message, std::string* out);

}  // namespace penstock::broker::web

#endif  // PENSTOCK_BROKER_WEB_FAST_WRITER_H_
