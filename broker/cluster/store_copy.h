#ifndef PENSTOCK_BROKER_CLUSTER_STORE_COPY_H_
#define PENSTOCK_BROKER_CLUSTER_STORE_COPY_H_

// A copy of the leader's store, for a follower that the leader's log does not reach or whose store is corrupt.

#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <thread>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "broker/cluster/cluster_folder.h"
#include "broker/cluster/wire.h"
#include "broker/storage/disk/scrub.h"
#include "broker/storage/store.h"
#include "common/mutex.h"
#include "grpcpp/channel.h"
#include "grpcpp/client_context.h"

namespace penstock::broker {

// Gives the files of the running store, as they are at one moment, to `write` until that returns false. `scratch` is a
// path on the store's disk that does not exist. `verify`: see repair::VerifyCopy; it comes before the first piece.
absl::Status SendStore(Store& store, const std::string& scratch, bool verify, ScrubPace& pace,
                       absl::FunctionRef<bool(const wire::CopyPiece&)> write);

// Fetches a copy into the cluster's folder, on a thread of its own.
class StoreFetch {
 public:
  // `on_end` is called on that thread. A copy that ends before `least_sequence` is refused. `discard` is sent if the
  // copy fits only in place of this broker's store.
  StoreFetch(std::shared_ptr<grpc::Channel> leader, uint8_t partition, wire::CopyStoreRequest request,
             uint64_t least_sequence, std::optional<wire::DiscardRequest> discard, const ClusterFolder& folder,
             std::function<void()> on_end);
  // Gives up what is under way.
  ~StoreFetch();

  // Absent: it goes on. OK: all files are synced and verified, and ClusterFolder::CompleteCopy may follow.
  // FailedPrecondition: the leader cannot provide a copy, because its store is corrupt or its disk is full.
  std::optional<absl::Status> outcome() const;
  // It has failed for lack of space, and the leader has approved ClusterFolder::DiscardStore.
  bool may_discard() const { return may_discard_; }

 private:
  absl::Status Fetch(const std::shared_ptr<grpc::Channel>& leader, const wire::CopyStoreRequest& request);
  absl::Status Verify() const;
  // After a copy did not fit. Returns the error to report.
  absl::Status FindRoom(const std::shared_ptr<grpc::Channel>& leader, uint8_t partition, const absl::Status& failure);

  const ClusterFolder& folder_;
  const uint64_t least_sequence_;
  const std::optional<wire::DiscardRequest> discard_;
  uint64_t total_bytes_ = 0;
  std::atomic<bool> cancelled_ = false;
  std::atomic<bool> may_discard_ = false;
  grpc::ClientContext context_;
  grpc::ClientContext discard_context_;
  mutable Mutex mu_;
  std::optional<absl::Status> outcome_ ABSL_GUARDED_BY(mu_);
  std::thread thread_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CLUSTER_STORE_COPY_H_
