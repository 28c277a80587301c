#ifndef PENSTOCK_BROKER_RPC_STREAMS_H_
#define PENSTOCK_BROKER_RPC_STREAMS_H_

// The methods of the API that are streams. Each begins one call, which lives until gRPC is done with it.

#include <memory>
#include <optional>

#include "absl/status/statusor.h"
#include "broker/api/api.h"
#include "broker/api/open_calls.h"
#include "common/mutex.h"
#include "google/protobuf/message.h"
#include "grpcpp/support/byte_buffer.h"
#include "grpcpp/support/server_callback.h"
#include "penstock/v1/admin_service.pb.h"
#include "penstock/v1/task_service.pb.h"

namespace penstock::broker {

// One call that is answered by a stream of messages. What is said while another message is being written waits, and
// replaces what waited: a slow reader sees the newest. Any thread; owns itself from Begin until OnDone.
class OutStream : public grpc::ServerWriteReactor<grpc::ByteBuffer>,
                  public OpenCall,
                  public std::enable_shared_from_this<OutStream> {
 public:
  explicit OutStream(OpenCalls& calls) : calls_(calls) {}

  void Begin();
  // Nothing after an end. `last`: the stream ends with it.
  void Say(const google::protobuf::Message& message, bool last = false);
  // The first end counts; it comes after what is being written.
  void End(const absl::Status& status);

  void OnWriteDone(bool ok) override;
  void OnCancel() override { End(absl::CancelledError("the caller is gone")); }
  void OnDone() override;
  void Stop() override { End(StoppingError()); }

 private:
  // Both are called without a lock held.
  virtual void OnWritten() {}
  // Nothing is written any more.
  virtual void OnEnd() {}
  // Writes what was said last, if nothing is being written, or ends the call.
  void Go();

  OpenCalls& calls_;
  std::shared_ptr<OutStream> self_;  // from Begin until OnDone
  grpc::ByteBuffer response_;        // of whoever set writing_

  Mutex mu_;
  std::optional<grpc::ByteBuffer> next_ ABSL_GUARDED_BY(mu_);
  bool writing_ ABSL_GUARDED_BY(mu_) = false;
  std::optional<absl::Status> end_ ABSL_GUARDED_BY(mu_);
  bool finished_ ABSL_GUARDED_BY(mu_) = false;
};

// An error refuses the call.
absl::StatusOr<OutStream*> StartBackup(Api& api, const v1::CreateBackupRequest& request);
absl::StatusOr<OutStream*> StartSubscription(Api& api, const v1::SubscribeTasksRequest& request);
absl::StatusOr<OutStream*> StartWatch(Api& api, const v1::WatchTaskRequest& request);

// Streams both ways.
using ByteStream = grpc::ServerBidiReactor<grpc::ByteBuffer, grpc::ByteBuffer>;
ByteStream* StartEnqueueStream(ApiContext& context);
ByteStream* StartWorkStream(ApiContext& context);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_RPC_STREAMS_H_
