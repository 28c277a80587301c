#include "broker/server/access_watch.h"

#include <algorithm>
#include <map>
#include <vector>

#include "common/access/access_file.h"
#include "common/grpc/certificates.h"
#include "common/logging.h"
#include "common/status.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker {

absl::StatusOr<std::shared_ptr<const AccessPolicy>> AccessWatch::Read() {
  ASSIGN_OR_RETURN(std::string text, ReadAccessFile(file_));
  if (text == text_in_force_) return std::shared_ptr<const AccessPolicy>();
  ASSIGN_OR_RETURN(AccessPolicy policy, ParseAccessFile(text, file_));
  text_in_force_ = std::move(text);
  LogFor("access").info("access file loaded file={} rules={} tokens={}", file_, policy.rules().size(),
                        policy.tokens().size());
  return std::make_shared<const AccessPolicy>(std::move(policy));
}

std::shared_ptr<const AccessPolicy> AccessWatch::Look() {
  const absl::StatusOr<std::shared_ptr<const AccessPolicy>> policy = Read();
  const std::string wrong(policy.status().message());
  bool is_new = false;
  {
    MutexLock lock(mu_);
    is_new = std::exchange(problem_, wrong) != wrong;
  }
  if (is_new && !policy.ok()) LogFor("access").error("the last valid access file remains in effect: {}", wrong);
  return policy.value_or(nullptr);
}

std::string AccessWatch::problem() const {
  MutexLock lock(mu_);
  // Whoever may read any queue sees the status, and the cause may quote the file.
  return problem_.empty() ? ""
                          : "the access file is invalid, so the last valid version remains in effect; see the broker's "
                            "log, or run penstock-broker --check-config";
}

std::string AccessWatch::NoticeOf(const AccessPolicy& policy, absl::Time now) {
  constexpr absl::Duration kSoon = absl::Hours(7 * 24);
  std::map<std::string_view, absl::Time> last_ends;
  for (const KnownToken& token : policy.tokens()) {
    absl::Time& last = last_ends.try_emplace(token.who, token.ends).first->second;
    last = std::max(last, token.ends);
  }
  std::erase_if(last_ends, [&](const auto& one) { return one.second <= now || one.second > now + kSoon; });
  if (last_ends.empty()) return "";
  const auto first = std::min_element(last_ends.begin(), last_ends.end(),
                                      [](const auto& a, const auto& b) { return a.second < b.second; });
  return fmt::format("the last token of {} expires on {}{}; create a new one with penstock access token create",
                     first->first, DateText(first->second),
                     last_ends.size() == 1
                         ? ""
                         : fmt::format(", and the tokens of {} more expire within a week", last_ends.size() - 1));
}

}  // namespace penstock::broker
