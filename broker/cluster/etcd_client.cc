#include "broker/cluster/etcd_client.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "broker/cluster/addresses.h"
#include "broker/cluster/channels.h"
#include "broker/cluster/wire.h"
#include "common/clock.h"
#include "common/grpc/grpc_time.h"
#include "common/logging.h"
#include "fmt/format.h"
#include "grpcpp/generic/generic_stub.h"
#include "grpcpp/impl/codegen/proto_utils.h"
#include "penstock/internal/v1/etcd.pb.h"

namespace penstock::broker {
namespace {

namespace etcd = internal::etcd;

// A request is repeated sooner, but a late answer is as good as any.
constexpr absl::Duration kEtcdDeadline = absl::Seconds(3);
// etcd sends away clients that ask more often than every 5 s.
constexpr absl::Duration kEtcdPing = absl::Seconds(10);
constexpr absl::Duration kKeepRevisions = absl::Minutes(1);
constexpr int kCompareModRevision = 2;

etcd::TxnRequest TransactionOf(const std::string& key, const RecordRequest& request) {
  etcd::TxnRequest txn;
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
std::optional<RecordAnswer> AnswerOf(const RecordRequest& request, const etcd::TxnResponse& response) {
  if (response.succeeded() && request.change) {
    return RecordAnswer{request.number, response.header().revision(), *request.change};
  }
  if (!response.result().has_range()) return std::nullopt;
  const etcd::TxnResponse::Range& range = response.result().range();
  if (!range.has_found()) return RecordAnswer{request.number, 0, {}};
  std::optional<ClusterRecord> record = DecodeRecord(range.found().value());
  if (!record) return std::nullopt;
  return RecordAnswer{request.number, range.found().mod_revision(), *std::move(record)};
}

}  // namespace

// A transaction, or a compaction.
struct EtcdClient::Call {
  grpc::ClientContext context;
  size_t member = 0;
  size_t tries = 0;
  absl::Duration began;
  RecordRequest request;
  etcd::TxnRequest txn;
  etcd::TxnResponse response;
  etcd::CompactionRequest compaction;
  etcd::CompactionResponse compacted;
};

EtcdClient::EtcdClient(const ClusterOptions& options, uint8_t partition, std::function<void(RecordAnswer)> on_answer)
    : key_(fmt::format("/penstock/{}/{}", options.name, partition)), on_answer_(std::move(on_answer)) {
  const auto credentials = ClusterCredentials(options.tls);
  for (const std::string& text : options.etcd) {
    const EtcdAddress member = *ParseEtcdAddress(text, options.UsesTls());
    const std::string address = JoinAddress(member.at.host, member.at.port);
    members_.push_back(
        {address, RefreshingChannel(address, member.tls ? credentials : ClusterCredentials({}), kEtcdPing)});
    members_.back().channel.Get()->GetState(/*try_to_connect=*/true);
  }
}

EtcdClient::~EtcdClient() {
  MutexLock lock(mu_);
  stopping_ = true;
  for (Call& call : calls_) call.context.TryCancel();
  while (!calls_.empty()) ended_.Wait(mu_);
}

void EtcdClient::Send(const RecordRequest& request) {
  MutexLock lock(mu_);
  const auto is_earlier = [&](const Call& call) { return call.request.number == request.number; };
  if (const auto earlier = std::find_if(calls_.rbegin(), calls_.rend(), is_earlier); earlier != calls_.rend()) {
    figures_.error = fmt::format("{}: no answer", members_[earlier->member].address);
    members_[earlier->member].channel.OnNoResponse();
    Leave(earlier->member);
  }
  Start(request, members_.size());
}

void EtcdClient::Leave(size_t member) {
  ++figures_.retries;
  if (member == current_) current_ = (current_ + 1) % members_.size();
}

void EtcdClient::Start(const RecordRequest& request, size_t tries) {
  const auto call = calls_.emplace(calls_.end());
  call->member = current_;
  call->tries = tries;
  call->began = ElapsedNow();
  call->request = request;
  call->txn = TransactionOf(key_, request);
  call->context.set_deadline(GrpcDeadline(kEtcdDeadline));
  grpc::TemplatedGenericStub<etcd::TxnRequest, etcd::TxnResponse>(members_[current_].channel.Get())
      .UnaryCall(&call->context, "/etcdserverpb.KV/Txn", {}, &call->txn, &call->response,
                 [this, call](const grpc::Status& status) { OnDone(call, status); });
}

void EtcdClient::OnDone(Calls::iterator call, const grpc::Status& status) {
  const std::optional<RecordAnswer> answer = status.ok() ? AnswerOf(call->request, call->response) : std::nullopt;
  if (answer) on_answer_(*answer);
  MutexLock lock(mu_);
  if (answer) {
    CountAnswer(ElapsedNow() - call->began);
    if (call->response.succeeded() && !stopping_) CompactIfDue(answer->revision);
  } else if (!stopping_ && status.error_code() != grpc::StatusCode::DEADLINE_EXCEEDED) {
    const std::string cause =
        status.ok() ? fmt::format("the key {} holds no record of Penstock", key_) : CauseOf(status);
    figures_.error = fmt::format("{}: {}", members_[call->member].address, cause);
    Leave(call->member);
    if (call->tries > 1) Start(call->request, call->tries - 1);
  }
  calls_.erase(call);
  ended_.SignalAll();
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

void EtcdClient::CompactIfDue(int64_t revision) {
  if (ElapsedNow() < compact_at_) return;
  compact_at_ = ElapsedNow() + kKeepRevisions;
  const int64_t old = std::exchange(old_revision_, revision);
  if (old == 0) return;
  const auto call = calls_.emplace(calls_.end());
  call->compaction.set_revision(old);
  call->context.set_deadline(GrpcDeadline(kKeepRevisions));
  grpc::TemplatedGenericStub<etcd::CompactionRequest, etcd::CompactionResponse>(members_[current_].channel.Get())
      .UnaryCall(&call->context, "/etcdserverpb.KV/Compact", {}, &call->compaction, &call->compacted,
                 [this, call](const grpc::Status& status) {
                   MutexLock lock(mu_);
                   // Out of range: somebody else has compacted further.
                   if (!status.ok() && !stopping_ && status.error_code() != grpc::StatusCode::OUT_OF_RANGE) {
                     LogFor("cluster").warn("etcd was not compacted error=\"{}\"", status.error_message());
                   }
                   calls_.erase(call);
                   ended_.SignalAll();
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
