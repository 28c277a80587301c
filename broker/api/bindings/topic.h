#ifndef PENSTOCK_BROKER_API_BINDINGS_TOPIC_H_
#define PENSTOCK_BROKER_API_BINDINGS_TOPIC_H_

#include <string_view>

namespace penstock::broker::bindings {

// Compares the words between dots, as in AMQP: * matches one word, and # any number of words.
bool TopicMatches(std::string_view pattern, std::string_view key);

}  // namespace penstock::broker::bindings

#endif  // PENSTOCK_BROKER_API_BINDINGS_TOPIC_H_
