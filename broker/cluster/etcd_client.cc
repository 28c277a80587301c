#include "broker/cluster/etcd_client.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "broker/cluster/etcd/endpoint.h"
#include "broker/cluster/etcd/errors.h"
#include "broker/cluster/etcd/selector.h"
#include "broker/cluster/wire.h"
#include "common/clock.h"
#include "common/logging.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

// A request is repeated sooner, but a late answer is as good as any.
constexpr absl::Duration kEtcdDeadline = absl::Seconds(3);
constexpr absl::Duration kKeepRevisions = absl::Minutes(1);
// An etcd with the recommended --auto-compaction-retention has compacted a revision by then.
constexpr absl::Duration kAutoCompactionTime = absl::Minutes(15);
constexpr int kCompareModRevision = 2;

etcd::pb::TxnRequest TransactionOf(const std::string& key, const RecordRequest& request) {
  etcd::pb::TxnRequest txn;
  if (request.read_only) {
    // etcd serves a transaction without writes as a linearizable read.
    txn.mutable_success()->mutable_get()->set_key(key);
    return txn;
  }
  txn.mutable_compare()->set_target(kCompareModRevision);
  txn.mutable_compare()->set_key(key);
  // A poll has a write that never happens, so that etcd orders it like a write.
  txn.mutable_compare()->set_mod_revision(request.change ? request.if_revision : -1);
  txn.mutable_success()->mutable_put()->set_key(key);
  if (request.change) txn.mutable_success()->mutable_put()->set_value(EncodeRecord(*request.change));
  txn.mutable_failure()->mutable_get()->set_key(key);
  return txn;
}

// Absent: the key holds something else than a record.
std::optional<RecordAnswer> AnswerOf(const RecordRequest& request, const etcd::pb::TxnResponse& response) {
  if (response.succeeded() && request.change) {
    return RecordAnswer{request.number, response.header().revision(), *request.change};
  }
  if (!response.result().has_range()) return std::nullopt;
  const etcd::pb::TxnResponse::Range& range = response.result().range();
  if (!range.has_found()) return RecordAnswer{request.number, 0, {}};
  std::optional<ClusterRecord> record = DecodeRecord(range.found().value());
  if (!record) return std::nullopt;
  return RecordAnswer{request.number, range.found().mod_revision(), *std::move(record)};
}

}  // namespace

EtcdClient::EtcdClient(const ClusterOptions& options, uint8_t partition, uint64_t last_cluster_id,
                       std::function<void(RecordAnswer)> on_answer)
    : options_(options),
      key_(fmt::format("/penstock/{}/{}", options.name, partition)),
      on_answer_(std::move(on_answer)),
      members_(etcd::Connect(options)),
      selector_(std::make_unique<etcd::Selector>(options, key_, last_cluster_id, [this] { OnSelected(); })) {}

EtcdClient::~EtcdClient() {
  {
    MutexLock lock(mu_);
    stopping_ = true;
  }
  members_.clear();
}

void EtcdClient::Send(const RecordRequest& request) {
  MutexLock lock(mu_);
  const auto is_earlier = [&](const Call& call) { return call.request.number == request.number; };
  if (const auto earlier = std::find_if(calls_.rbegin(), calls_.rend(), is_earlier); earlier != calls_.rend()) {
    figures_.error = fmt::format("{}: no response", members_[earlier->member]->address());
    members_[earlier->member]->OnNoResponse();
    Leave(earlier->member);
  }
  Start(request, members_.size());
}

void EtcdClient::Leave(size_t member) {
  ++figures_.retries;
  if (member == current_) current_ = (current_ + 1) % members_.size();
}

void EtcdClient::Start(const RecordRequest& request, size_t tries) {
  const auto call = calls_.insert(calls_.end(), {current_, tries, ElapsedNow(), request});
  const auto done = [this, call](const absl::Status& status, const etcd::pb::TxnResponse& response) {
    if (!status.ok()) return OnDone(call, status, false);
    std::optional<RecordAnswer> answer = AnswerOf(call->request, response);
    if (!answer) {
      return OnDone(call, absl::AlreadyExistsError(fmt::format("the key {} does not contain Penstock metadata", key_)),
                    false);
    }
    const absl::Status origin = CheckOrigin(*call, response.header().cluster_id(), *answer);
    origin.ok() ? OnDone(call, *std::move(answer), response.succeeded()) : OnDone(call, origin, false);
  };
  members_[current_]->Call<etcd::pb::TxnResponse>("/etcdserverpb.KV/Txn", TransactionOf(key_, request), kEtcdDeadline,
                                                  done);
}

absl::Status EtcdClient::CheckOrigin(const Call& call, uint64_t cluster_id, const RecordAnswer& answer) {
  MutexLock lock(mu_);
  if (stopping_) return absl::CancelledError();
  if (selector_->Accepts(cluster_id, answer.revision != 0 && answer.record.halt == Halt::kNone)) {
    figures_.cluster_id = cluster_id;
    return absl::OkStatus();
  }
  const bool is_starting = !has_selection_ && (!ignored_poll_ || members_.size() == 1);
  if (!call.request.change && !call.request.read_only) ignored_poll_ = call.request;
  // Waiting for the first survey is no failure of the member.
  if (is_starting) return absl::CancelledError();
  if (members_.size() == 1) {
    members_[call.member]->Reconnect();
    return absl::UnavailableError("a member of another etcd cluster responds");
  }
  return absl::FailedPreconditionError("its etcd cluster does not respond at most addresses");
}

void EtcdClient::OnSelected() {
  MutexLock lock(mu_);
  if (stopping_) return;
  has_selection_ = true;
  old_revision_ = denied_revision_ = 0;
  if (const auto poll = std::exchange(ignored_poll_, std::nullopt)) Start(*poll, members_.size());
}

void EtcdClient::OnDone(Calls::iterator call, const absl::StatusOr<RecordAnswer>& answer, bool changed) {
  if (answer.ok()) on_answer_(*answer);
  MutexLock lock(mu_);
  if (stopping_) return;
  const absl::Status& status = answer.status();
  if (absl::IsCancelled(status) || (status.ok() && call->request.read_only)) {
    // Reads stay out of the statistics, where they would hide a slow or full disk.
    calls_.erase(call);
    return;
  }
  if (status.ok() || call->member == rejected_by_) figures_.rejection.clear();
  const std::string& address = members_[call->member]->address();
  if (status.ok() || address == figures_.ignored_address) figures_.ignored_address.clear();
  if (absl::IsFailedPrecondition(status)) figures_.ignored_address = address;
  if (status.ok()) {
    CountAnswer(ElapsedNow() - call->began);
    if (changed) CompactIfDue(call->member, answer->revision);
  } else if (!absl::IsDeadlineExceeded(status)) {
    figures_.error = fmt::format("{}: {}", address, ToStd(status.message()));
    if (std::string rejection = etcd::ExplainRejection(status, options_); !rejection.empty()) {
      figures_.rejection = std::move(rejection);
      rejected_by_ = call->member;
    }
    Leave(call->member);
    if (call->tries > 1) Start(call->request, call->tries - 1);
  }
  calls_.erase(call);
}

void EtcdClient::CountAnswer(absl::Duration took) {
  const int64_t micros = absl::ToInt64Microseconds(took);
  const auto bound = std::lower_bound(kEtcdLatencyBounds.begin(), kEtcdLatencyBounds.end(), micros);
  ++figures_.latency_counts[static_cast<size_t>(bound - kEtcdLatencyBounds.begin())];
  figures_.latency_micros_sum += static_cast<uint64_t>(micros);
  figures_.error.clear();
  recent_.push_back(took);
  if (recent_.size() > kEtcdAnswersKept) recent_.pop_front();
}

void EtcdClient::CompactIfDue(size_t member, int64_t revision) {
  if (ElapsedNow() < compact_at_) return;
  compact_at_ = ElapsedNow() + kKeepRevisions;
  const int64_t old = std::exchange(old_revision_, revision);
  if (old == 0) return;
  etcd::pb::CompactionRequest request;
  request.set_revision(old);
  members_[member]->Call<etcd::pb::CompactionResponse>(
      "/etcdserverpb.KV/Compact", request, kKeepRevisions,
      [this, member, old](const absl::Status& status, const auto&) { OnCompacted(member, old, status); });
}

void EtcdClient::OnCompacted(size_t member, int64_t revision, const absl::Status& status) {
  MutexLock lock(mu_);
  if (stopping_) return;
  // Out of range: somebody else has compacted further.
  if (status.ok() || absl::IsOutOfRange(status)) {
    figures_.compaction_denied = false;
    denied_revision_ = 0;
    return;
  }
  if (!absl::IsPermissionDenied(status)) {
    return LogFor("cluster").warn("etcd was not compacted error=\"{}\"", ToStd(status.message()));
  }
  // Newer versions of etcd reserve compaction for root. If etcd compacts itself, the revision becomes unreadable.
  if (denied_revision_ == 0) {
    denied_revision_ = revision;
    denied_at_ = ElapsedNow();
  }
  if (ElapsedNow() - denied_at_ < kAutoCompactionTime) return;
  etcd::pb::RangeRequest read;
  read.set_key(key_);
  read.set_revision(denied_revision_);
  members_[member]->Call<etcd::pb::RangeResponse>("/etcdserverpb.KV/Range", read, kEtcdDeadline,
                                                  [this](const absl::Status& outcome, const auto&) {
                                                    MutexLock relock(mu_);
                                                    figures_.compaction_denied = !absl::IsOutOfRange(outcome);
                                                  });
}

EtcdFigures EtcdClient::figures() const {
  MutexLock lock(mu_);
  EtcdFigures figures = figures_;
  std::vector<absl::Duration> recent(recent_.begin(), recent_.end());
  if (recent.empty()) return figures;
  const auto p99 = recent.begin() + static_cast<std::ptrdiff_t>(recent.size() * 99 / 100);
  std::nth_element(recent.begin(), p99, recent.end());
  figures.latency_p99 = *p99;
  return figures;
}

}  // namespace penstock::broker
