#ifndef PENSTOCK_BROKER_API_SHARED_ANSWERS_H_
#define PENSTOCK_BROKER_API_SHARED_ANSWERS_H_

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "common/mutex.h"
#include "google/protobuf/message.h"

namespace penstock::broker {

// Answers that callers share who ask the same and are content with one that is a little old: so many pages that poll
// cost the core what one does. Only for methods whose answers do not depend on who asks. Times are elapsed time. Any
// thread.
class SharedAnswers {
 public:
  static constexpr absl::Duration kAgeMax = absl::Seconds(5);
  // Answers that are kept at a time, and their bytes together.
  static constexpr size_t kAnswersMax = 256;
  static constexpr size_t kBytesMax = 32 << 20;

  // `response` is null unless `status` is OK.
  using Done =
      std::function<void(const absl::Status& status, std::shared_ptr<const google::protobuf::Message> response)>;

  // Calls `done` once: with the answer to an equal request of up to `max_age` ago, or with what `ask` finds.
  void Get(const google::protobuf::Message& request, absl::Duration max_age, absl::Duration now,
           const std::function<void(Done found)>& ask, Done done);
  // Lets go of what is too old for anybody.
  void Forget(absl::Duration now);

 private:
  struct Shared {
    absl::Duration asked;
    std::vector<Done> waiting;  // none: it is answered
    std::shared_ptr<const google::protobuf::Message> response;
    size_t bytes = 0;
  };

  void OnFound(const std::string& key, const absl::Status& status,
               const std::shared_ptr<const google::protobuf::Message>& response);

  Mutex mu_;
  std::map<std::string, Shared> answers_ ABSL_GUARDED_BY(mu_);
  size_t bytes_ ABSL_GUARDED_BY(mu_) = 0;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_SHARED_ANSWERS_H_
