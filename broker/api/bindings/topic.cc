#include "broker/api/bindings/topic.h"

#include <cstddef>
#include <ranges>
#include <vector>

namespace penstock::broker::bindings {
namespace {

// An empty text is one empty word.
std::vector<std::string_view> TopicWords(std::string_view text) {
  if (text.empty()) return {text};
  std::vector<std::string_view> words;
  for (const auto word : std::views::split(text, '.')) words.emplace_back(word.begin(), word.end());
  return words;
}

}  // namespace

bool TopicMatches(std::string_view pattern, std::string_view key) {
  const std::vector<std::string_view> words = TopicWords(key);
  // Element i: whether the pattern so far matches the first i words.
  std::vector<bool> matches(words.size() + 1);
  matches[0] = true;
  for (const std::string_view part : TopicWords(pattern)) {
    if (part == "#") {
      for (size_t i = 1; i <= words.size(); ++i) matches[i] = matches[i] || matches[i - 1];
      continue;
    }
    for (size_t i = words.size(); i > 0; --i) matches[i] = matches[i - 1] && (part == "*" || part == words[i - 1]);
    matches[0] = false;
  }
  return matches.back();
}

}  // namespace penstock::broker::bindings
