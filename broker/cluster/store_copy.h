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
  // `on_end` is called on that thread. A copy that ends before `least_sequence` is refused.
  StoreFetch(std::shared_ptr<grpc::Channel> leader, uint8_t partition, wire::CopyStoreRequest request,
             uint64_t least_sequence, const ClusterFolder& folder, std::function<void()> on_end);
  // Gives up what is under way.
  ~StoreFetch();

  // Absent: it goes on. OK: all files are synced and verified, and ClusterFolder::CompleteCopy may follow.
  std::optional<absl::Status> outcome() const;

 private:
  absl::Status Fetch(const std::shared_ptr<grpc::Channel>& leader, const wire::CopyStoreRequest& request);
  absl::Status Verify() const;

  const ClusterFolder& folder_;
  const uint64_t least_sequence_;
  std::atomic<bool> cancelled_ = false;
  grpc::ClientContext context_;
  mutable Mutex mu_;
  std::optional<absl::Status> outcome_ ABSL_GUARDED_BY(mu_);
  std::thread thread_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CLUSTER_STORE_COPY_H_
