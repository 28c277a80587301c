#include "broker/api/shared_answers.h"

#include <utility>

namespace penstock::broker {

void SharedAnswers::Get(const google::protobuf::Message& request, absl::Duration max_age, absl::Duration now,
                        const std::function<void(Done found)>& ask, Done done) {
  const std::string key = std::string(request.GetDescriptor()->name()) + ' ' + request.SerializeAsString();
  std::shared_ptr<const google::protobuf::Message> recent;
  bool shares = true;
  {
    MutexLock lock(mu_);
    const auto found = answers_.find(key);
    if (found == answers_.end() && answers_.size() >= kAnswersMax) {
      shares = false;
    } else if (found != answers_.end() && !found->second.waiting.empty()) {
      return found->second.waiting.push_back(std::move(done));
    } else if (found != answers_.end() && now - found->second.asked <= max_age) {
      recent = found->second.response;
    } else {
      Shared& shared = answers_[key];
      bytes_ -= shared.bytes;
      shared = {now, {done}, nullptr, 0};
    }
  }
  if (recent != nullptr) return done(absl::OkStatus(), recent);
  if (!shares) return ask(done);
  ask([this, key](const absl::Status& status, const auto& response) { OnFound(key, status, response); });
}

void SharedAnswers::OnFound(const std::string& key, const absl::Status& status,
                            const std::shared_ptr<const google::protobuf::Message>& response) {
  const size_t bytes = status.ok() ? key.size() + response->SpaceUsedLong() : 0;
  std::vector<Done> waiting;
  {
    MutexLock lock(mu_);
    Shared& shared = answers_[key];
    waiting = std::exchange(shared.waiting, {});
    if (status.ok() && bytes_ + bytes <= kBytesMax) {
      shared.response = response;
      shared.bytes = bytes;
      bytes_ += bytes;
    } else {
      answers_.erase(key);
    }
  }
  for (const Done& done : waiting) done(status, response);
}

void SharedAnswers::Forget(absl::Duration now) {
  MutexLock lock(mu_);
  for (auto one = answers_.begin(); one != answers_.end();) {
    const bool old = one->second.waiting.empty() && now - one->second.asked > kAgeMax;
    if (old) bytes_ -= one->second.bytes;
    one = old ? answers_.erase(one) : std::next(one);
  }
}

}  // namespace penstock::broker
