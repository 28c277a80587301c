#include "broker/api/warnings/reporter.h"

#include <utility>

#include "common/logging.h"
#include "common/text.h"

namespace penstock::broker {

void WarningReporter::Raise(std::string_view queue, std::string_view code, std::string_view subject,
                            std::string message) {
  constexpr size_t kMaxInFlight = 256;
  const std::array<std::string, 3> key = {std::string(queue), std::string(code), std::string(subject)};
  {
    MutexLock lock(mu_);
    if (in_flight_.size() >= kMaxInFlight || !in_flight_.insert(key).second) return;
  }
  const size_t bytes = kSmallCommandBytes + message.size();
  RaiseWarningCommand command{{}, key[0], {key[1], key[2], std::move(message)}};
  Ask(context_.door, context_.tickets, std::move(command), bytes, [this, key](const Reply& reply) {
    // The next occurrence tries again.
    if (!reply.status.ok()) {
      LogFor("api").debug("warning not stored queue={} code={} error=\"{}\"", key[0], key[1],
                          ToStd(reply.status.message()));
    }
    MutexLock lock(mu_);
    in_flight_.erase(key);
  });
}

}  // namespace penstock::broker
