#include "broker/cluster/etcd/selector.h"

#include <map>
#include <set>

#include "broker/cluster/wire.h"
#include "common/clock.h"
#include "common/logging.h"

namespace penstock::broker::etcd {
namespace {

constexpr absl::Duration kSurveyTimeout = absl::Seconds(3);
// The least time between surveys, while responses are being ignored and while they are accepted.
constexpr absl::Duration kUrgentSurveyInterval = absl::Milliseconds(200);
constexpr absl::Duration kSurveyInterval = absl::Seconds(5);
// A load balancer that picks among three members at random shows only the stray one in 1 of 6,561 surveys.
constexpr int kSamplesOfSingleAddress = 8;

}  // namespace

Selector::Selector(const ClusterOptions& options, std::string key, uint64_t last_used, std::function<void()> on_change)
    : key_(std::move(key)), last_used_(last_used), on_change_(std::move(on_change)), endpoints_(Connect(options)) {}

Selector::~Selector() {
  {
    MutexLock lock(mu_);
    stopping_ = true;
  }
  endpoints_.clear();
}

bool Selector::Accepts(uint64_t cluster_id, bool is_usable) {
  MutexLock lock(mu_);
  const bool accepts = selected_ == cluster_id;
  if (accepts && is_usable && has_majority_) return true;
  if (calls_ == 0 && ElapsedNow() - surveyed_at_ >= (accepts ? kSurveyInterval : kUrgentSurveyInterval)) StartSurvey();
  return accepts;
}

void Selector::StartSurvey() {
  votes_.assign(endpoints_.size(), std::nullopt);
  for (size_t address = 0; address < votes_.size(); ++address) {
    Read(address, votes_.size() == 1 ? kSamplesOfSingleAddress : 1);
  }
}

template <class Response, class Request, class Done>
void Selector::Call(size_t address, const char* method, const Request& request, Done done) {
  ++calls_;
  const auto on_response = [this, done](const absl::Status& status, const Response& response) {
    {
      MutexLock lock(mu_);
      if (stopping_) return;
      done(status, response);
      if (--calls_ == 0) surveyed_at_ = ElapsedNow();
      if (!Decide()) return;
    }
    on_change_();
  };
  endpoints_[address]->Call<Response>(method, request, kSurveyTimeout, on_response);
}

void Selector::Read(size_t address, int samples) {
  pb::RangeRequest read;
  read.set_key(key_);
  // A member that has lost its quorum still votes.
  read.set_serializable(true);
  const auto done = [this, address, samples](const absl::Status& status, const pb::RangeResponse& response)
                        ABSL_NO_THREAD_SAFETY_ANALYSIS {
                          if (status.ok()) AddVote(address, response);
                          if (samples > 1) {
                            endpoints_[address]->Reconnect();
                            Read(address, samples - 1);
                          } else if (status.ok() && !Majority()) {
                            CountMembers(address);
                          }
                        };
  Call<pb::RangeResponse>(address, "/etcdserverpb.KV/Range", read, done);
}

void Selector::AddVote(size_t address, const pb::RangeResponse& response) {
  Vote vote;
  vote.cluster_id = response.header().cluster_id();
  if (const auto record = DecodeRecord(response.found().value())) vote.record_version = record->version();
  const auto rank = [selected = selected_](const Vote& one) {
    return std::pair(one.record_version, selected == one.cluster_id);
  };
  std::optional<Vote>& best = votes_[address];
  if (!best || rank(vote) > rank(*best)) best = vote;
}

void Selector::CountMembers(size_t address) {
  const auto done = [this, address](const absl::Status& status, const pb::MemberListResponse& response)
                        ABSL_NO_THREAD_SAFETY_ANALYSIS {
                          std::optional<Vote>& vote = votes_[address];
                          if (status.ok() && vote && vote->cluster_id == response.header().cluster_id()) {
                            vote->members = static_cast<size_t>(response.members_size());
                          }
                        };
  Call<pb::MemberListResponse>(address, "/etcdserverpb.Cluster/MemberList", pb::EmptyRequest(), done);
}

bool Selector::Decide() {
  // A majority does not wait for an address that hangs, but a single address votes only after its last sample.
  if (calls_ > 0 && votes_.size() == 1) return false;
  const std::optional<uint64_t> majority = Majority();
  const std::optional<uint64_t> next = majority || calls_ > 0 ? majority : OnlyCandidate();
  if (!next) return false;
  has_majority_ = majority.has_value();
  const std::optional<uint64_t> before = std::exchange(selected_, next);
  if (before && before != next) {
    LogFor("cluster").warn("switching to another etcd cluster id={:x} previous={:x}", *next, *before);
  }
  return before != next;
}

std::optional<uint64_t> Selector::Majority() const {
  std::map<uint64_t, size_t> addresses;
  for (const std::optional<Vote>& vote : votes_) {
    if (vote && 2 * ++addresses[vote->cluster_id] > votes_.size()) return vote->cluster_id;
  }
  return std::nullopt;
}

std::optional<uint64_t> Selector::OnlyCandidate() const {
  std::set<uint64_t> candidates;
  for (const std::optional<Vote>& vote : votes_) {
    if (!vote) continue;
    if (selected_ == vote->cluster_id) return std::nullopt;
    if (!selected_ && last_used_ != 0 && vote->cluster_id == last_used_) return last_used_;
    if (vote->record_version && 2 * vote->members > votes_.size()) candidates.insert(vote->cluster_id);
  }
  return candidates.size() == 1 ? std::optional(*candidates.begin()) : std::nullopt;
}

}  // namespace penstock::broker::etcd
