#ifndef PENSTOCK_BROKER_SQS_HTTP_ENDPOINT_H_
#define PENSTOCK_BROKER_SQS_HTTP_ENDPOINT_H_

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "broker/sqs/http/action_call.h"
#include "broker/sqs/http/authenticator.h"
#include "broker/sqs/options.h"

namespace penstock::broker::sqs {

// Handles the requests of the SQS port: authenticates them, decodes them and starts their actions. Used only by the
// port's thread, which it must outlive.
class Endpoint {
 public:
  // `url` is sqs.url or the port's own URL, without a trailing slash. The references outlive this.
  Endpoint(Api& api, const Options& options, std::string url, std::string master_key);

  void Handle(const std::shared_ptr<Exchange>& exchange);
  // Calls that wait for a leader fail from now on. Any thread.
  void StopRetries() { environment_.stopping = true; }

 private:
  absl::Status Dispatch(const Responder& responder);
  void FillContext(const Responder& responder, std::string_view region, google::protobuf::Message* request);
  const std::string& BaseUrl(const HttpRequest& http);
  std::string NewRequestId();

  const Options& options_;
  const std::string url_;
  CallEnvironment environment_;
  Authenticator authenticator_;
  std::string last_host_;
  std::string last_base_url_;
  uint64_t request_counters_[2];  // start at random values
};

}  // namespace penstock::broker::sqs

#endif  // PENSTOCK_BROKER_SQS_HTTP_ENDPOINT_H_
