#include "broker/cluster/uplink.h"

#include <utility>

#include "broker/cluster/channels.h"
#include "common/logging.h"
#include "common/status.h"
#include "common/text.h"

namespace penstock::broker {
namespace {

constexpr Span kConnectEvery = 100 * kMilli;
constexpr Span kReportEvery = 250 * kMilli;
// Each copy makes the leader write out its memtables.
constexpr Span kFetchPause = 5 * kSecond;

}  // namespace

Uplink::Uplink(const ClusterOptions& options, uint8_t partition, BrokerId self, const ClusterFolder& folder,
               const EntryLog& log, const repair::Integrity& integrity, bool was_member,
               std::function<void(wire::FromLeader)> on_message, std::function<void()> wake)
    : partition_(partition),
      self_(self),
      folder_(folder),
      log_(log),
      integrity_(integrity),
      credentials_(ClusterCredentials(options.tls)),
      on_message_(std::move(on_message)),
      wake_(std::move(wake)),
      avoids_replay_(was_member) {}

absl::Status Uplink::Tend(const ClusterRecord& record, absl::FunctionRef<wire::FromFollower::Report()> report,
                          Span now) {
  const BrokerCard* const named =
      record.leader == self_ || record.halt != Halt::kNone ? nullptr : record.CardOf(record.leader);
  if (named == nullptr ? !leader_.address.empty() : *named != leader_) {
    leader_ = named == nullptr ? BrokerCard() : *named;
    link_.reset();
    fetch_.reset();
    last_end_.clear();
    verdict_ = wire::FromLeader::VERDICT_UNSPECIFIED;
    fetch_failure_ = absl::OkStatus();
    suspects_leader_ = false;
    heard_ = connect_at_ = fetch_at_ = now;
  }
  cluster_ = record.cluster;
  leader_has_commits_ = record.last.sequence > 0;
  if (const std::optional<std::string> end = link_ == nullptr ? std::nullopt : link_->end()) {
    last_end_ = *end;
    link_.reset();
  }
  if (link_ == nullptr && named != nullptr && now >= connect_at_) {
    link_ =
        std::make_unique<LinkClient>(ClusterChannel(leader_.address, credentials_, kLinkPing), partition_, on_message_);
    connect_at_ = now + kConnectEvery;
    report_at_ = now;
  }
  if (link_ != nullptr && now >= report_at_) {
    wire::FromFollower message;
    *message.mutable_report() = report();
    link_->Send(std::move(message));
    report_at_ = now + kReportEvery;
  }
  return LookAtFetch(now);
}

absl::Status Uplink::LookAtFetch(Span now) {
  if (fetch_ == nullptr) return absl::OkStatus();
  const std::optional<absl::Status> outcome = fetch_->outcome();
  if (!outcome) {
    if (now > fetch_at_ + kFetchPause) fetch_failure_ = absl::OkStatus();
    return absl::OkStatus();
  }
  const bool may_discard = fetch_->may_discard();
  fetch_.reset();
  if (may_discard) {
    RETURN_IF_ERROR(folder_.DiscardStore());
    return absl::AbortedError("its store is discarded to make room for a copy");
  }
  if (outcome->ok()) {
    // Its owner confirms nothing after this, since the log may go with the old store.
    const bool repairs = integrity_.health() != StoreHealth::kIntact;
    RETURN_IF_ERROR(
        folder_.CompleteCopy(repairs ? ClusterFolder::Replacement::kRepair : ClusterFolder::Replacement::kCatchUp));
    return absl::AbortedError("a copy of the leader's store has arrived");
  }
  fetch_failure_ = *outcome;
  // The first copy that fails its verification is requested again at once, so that the leader checks its own store.
  const bool is_corrupt = repair::IsCorruption(*outcome);
  fetch_at_ = is_corrupt && !suspects_leader_ ? now : now + kFetchPause;
  // A leader that cannot provide an intact copy may be waiting for this follower to catch up.
  if (absl::IsFailedPrecondition(*outcome) || (is_corrupt && suspects_leader_)) avoids_replay_ = false;
  suspects_leader_ |= is_corrupt;
  return absl::OkStatus();
}

bool Uplink::PrefersCopy() const {
  return avoids_replay_ && leader_has_commits_ && log_.last().sequence == 0 &&
         integrity_.health() == StoreHealth::kIntact;
}

void Uplink::Send(const Progress& progress) {
  if (link_ == nullptr || progress.to != leader_.id) return;
  wire::FromFollower message;
  ToWire(progress, message.mutable_progress());
  link_->Send(std::move(message));
}

void Uplink::OnHeard(wire::FromLeader::Verdict verdict, bool may_copy, Span now) {
  heard_ = now;
  last_end_.clear();
  const bool needs_copy = verdict == wire::FromLeader::VERDICT_NEEDS_COPY;
  verdict_ = needs_copy && !may_copy ? wire::FromLeader::VERDICT_FOREIGN : verdict;
  const bool is_corrupt = integrity_.health() != StoreHealth::kIntact;
  const bool wants_copy = may_copy && verdict == wire::FromLeader::VERDICT_UNSPECIFIED && (is_corrupt || PrefersCopy());
  if (verdict_ != wire::FromLeader::VERDICT_NEEDS_COPY && !wants_copy) {
    fetch_.reset();
    fetch_failure_ = absl::OkStatus();
  } else if (fetch_ == nullptr && now >= fetch_at_ && !leader_.address.empty()) {
    LogFor("cluster").info("fetching a copy of the store from={}", leader_.name);
    wire::CopyStoreRequest request;
    request.set_cluster(cluster_);
    request.set_skip_verification(!suspects_leader_);
    std::optional<wire::DiscardRequest> discard;
    if (is_corrupt || log_.last().sequence > 0) {
      discard.emplace().set_cluster(cluster_);
      discard->set_broker(self_.value());
    }
    fetch_ = std::make_unique<StoreFetch>(ClusterChannel(leader_.address, credentials_, 5 * kLinkPing), partition_,
                                          request, log_.base().sequence, std::move(discard), folder_, wake_);
    fetch_at_ = now;
  }
}

bool Uplink::leader_is_gone() const {
  return last_end_ == kNoMember || last_end_.find("Connection refused") != std::string::npos;
}

std::string Uplink::Silence(Span time, Span now) const {
  if (leader_.address.empty() || now - heard_ < time) return "";
  return last_end_.empty() ? "no response" : last_end_;
}

}  // namespace penstock::broker
