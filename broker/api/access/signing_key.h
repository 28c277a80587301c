#ifndef PENSTOCK_BROKER_API_ACCESS_SIGNING_KEY_H_
#define PENSTOCK_BROKER_API_ACCESS_SIGNING_KEY_H_

#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "broker/api/api_context.h"
#include "common/mutex.h"

namespace penstock::broker {

// What the broker signs links and browsers' sessions with. It is made at the first start and stored when it is first
// used, so that both outlive a restart. Any thread.
class SigningKey {
 public:
  explicit SigningKey(ApiContext& context);

  // Takes the key that the store has.
  void Read(const StoreReader& store);
  // Calls `done` as soon as the key is on disk, or cannot be.
  void Keep(std::function<void(const absl::Status&)> done);
  // False on a follower until it has received the cluster's key.
  bool stored() const {
    MutexLock lock(mu_);
    return stored_;
  }

  // `text` and its signature, fit for a URL and a cookie. What is signed for one purpose is of no use for another.
  std::string Seal(std::string_view purpose, std::string_view text) const;
  // Nothing: this broker has not sealed it for this purpose.
  std::optional<std::string> Unseal(std::string_view purpose, std::string_view sealed) const;

 private:
  std::string Sign(std::string_view purpose, std::string_view text) const;

  ApiContext& context_;
  mutable Mutex mu_;
  std::string key_ ABSL_GUARDED_BY(mu_);
  bool stored_ ABSL_GUARDED_BY(mu_) = false;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_ACCESS_SIGNING_KEY_H_
