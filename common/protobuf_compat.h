#ifndef PENSTOCK_COMMON_PROTOBUF_COMPAT_H_
#define PENSTOCK_COMMON_PROTOBUF_COMPAT_H_

// Calls that differ between Protobuf 3.21, which Debian ships, and current versions.

#include "google/protobuf/arena.h"
#include "google/protobuf/message.h"

namespace penstock {

// Returns null if `message` has another type.
template <class T>
T* MessageAs(google::protobuf::Message* message) {
#if GOOGLE_PROTOBUF_VERSION >= 5028000
  return google::protobuf::DynamicCastMessage<T>(message);
#else
  return google::protobuf::DynamicCastToGenerated<T>(message);
#endif
}

template <class T>
const T* MessageAs(const google::protobuf::Message* message) {
  return MessageAs<T>(const_cast<google::protobuf::Message*>(message));
}

// Creates a message whose fields are allocated on the arena, too.
template <class T>
T* NewOnArena(google::protobuf::Arena* arena) {
#if GOOGLE_PROTOBUF_VERSION >= 5026000
  return google::protobuf::Arena::Create<T>(arena);
#else
  return google::protobuf::Arena::CreateMessage<T>(arena);
#endif
}

}  // namespace penstock

#endif  // PENSTOCK_COMMON_PROTOBUF_COMPAT_H_
