#include "broker/sqs/messages/tags.h"

#include <algorithm>

#include "broker/sqs/messages/errors.h"
#include "broker/sqs/messages/text.h"
#include "fmt/format.h"

namespace penstock::broker::sqs {
namespace {

bool IsTagText(std::string_view text, int min, int max) {
  const auto characters = std::count_if(text.begin(), text.end(), [](unsigned char c) { return (c & 0xC0) != 0x80; });
  return characters >= min && characters <= max && IsXmlText(text);
}

absl::Status InvalidTagKey() { return InvalidParameter("Tag keys must be between 1 and 128 characters in length."); }

}  // namespace

absl::StatusOr<TagChanges> TagsToSet(std::string_view queue,
                                     const google::protobuf::RepeatedPtrField<sqs_api::StringPair>& tags) {
  if (static_cast<size_t>(tags.size()) > QueueMetadata::kTagsMax) return TooManyTags(queue);
  TagChanges changes;
  for (const sqs_api::StringPair& tag : tags) {
    if (!IsTagText(tag.name(), 1, 128)) return InvalidTagKey();
    if (tag.name().starts_with("aws:")) return InvalidParameter("Tag keys must not start with 'aws:'.");
    if (!IsTagText(tag.value(), 0, 256)) return InvalidParameter("Tag values must be text of at most 256 characters.");
    changes[tag.name()] = tag.value();
  }
  return changes;
}

absl::StatusOr<TagChanges> TagsToRemove(const google::protobuf::RepeatedPtrField<std::string>& keys) {
  if (keys.empty()) return InvalidTagKey();
  TagChanges changes;
  for (const std::string& key : keys) {
    if (!IsTagText(key, 1, 128)) return InvalidTagKey();
    changes[key] = std::nullopt;
  }
  return changes;
}

absl::Status TooManyTags(std::string_view queue) {
  return InvalidParameter(fmt::format("Too many tags added for queue {}.", queue));
}

}  // namespace penstock::broker::sqs
