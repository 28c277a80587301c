#include "worker/daemon/push/excerpt.h"

#include <algorithm>
#include <vector>

#include "common/percent_encoding.h"

namespace penstock::push {
namespace {

constexpr size_t kExcerptBytes = 1 << 10;
// Shorter words are unlikely to be keys, and likely to occur by chance.
constexpr size_t kSecretWordBytesMin = 8;

// The start of a text, with the parts of it that are hidden.
class Excerpt {
 public:
  explicit Excerpt(std::string_view text) : text_(text), hidden_(std::min(text.size(), kExcerptBytes)) {}

  void Hide(std::string_view secret) {
    if (secret.empty()) return;
    // Includes a match that ends after the excerpt.
    const std::string_view window = text_.substr(0, hidden_.size() + secret.size() - 1);
    for (size_t at = window.find(secret); at != std::string_view::npos; at = window.find(secret, at + 1)) {
      for (size_t i = at; i < std::min(at + secret.size(), hidden_.size()); ++i) hidden_[i] = true;
    }
  }

  // Pages escape punctuation in many ways, but leave the words between it unchanged.
  void HideWords(std::string_view secret) {
    constexpr char kWordBytes[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_";
    while (!secret.empty()) {
      const std::string_view word = secret.substr(0, secret.find_first_not_of(kWordBytes));
      if (word.size() >= kSecretWordBytesMin) Hide(word);
      secret.remove_prefix(std::min(word.size() + 1, secret.size()));
    }
  }

  std::string ToString() const {
    std::string shown;
    for (size_t i = 0; i < hidden_.size(); ++i) {
      if (!hidden_[i]) {
        shown += text_[i];
      } else if (i == 0 || !hidden_[i - 1]) {
        shown += "(redacted)";
      }
    }
    return shown;
  }

 private:
  const std::string_view text_;
  std::vector<bool> hidden_;
};

}  // namespace

std::string RedactedExcerpt(const Options& options, const Request& request, std::string_view body) {
  Excerpt excerpt(body);
  const Url& url = request.url;
  // A callback URL ends with the task's ID, a dot and the signed part.
  const std::string callback_key = request.callback_url.substr(request.callback_url.rfind('.') + 1);
  for (const std::string& secret : {url.path == "/" ? "" : url.path, url.query.empty() ? "" : "?" + url.query,
                                    request.credentials.token, callback_key}) {
    for (const std::string& form : {secret, PercentDecode(secret)}) {
      excerpt.Hide(form);
      excerpt.HideWords(form);
    }
  }
  for (const auto& [name, value] : options.headers) excerpt.HideWords(value);
  return excerpt.ToString();
}

}  // namespace penstock::push
