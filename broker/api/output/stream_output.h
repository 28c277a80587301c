#ifndef PENSTOCK_BROKER_API_OUTPUT_STREAM_OUTPUT_H_
#define PENSTOCK_BROKER_API_OUTPUT_STREAM_OUTPUT_H_

#include <memory>

#include "absl/status/status.h"
#include "broker/api/methods.h"
#include "penstock/v1/output_service.pb.h"

namespace penstock::broker::output {

absl::Status StreamOutput(Api& api, const v1::StreamOutputRequest& request, const std::shared_ptr<OutStream>& stream);

}  // namespace penstock::broker::output

#endif  // PENSTOCK_BROKER_API_OUTPUT_STREAM_OUTPUT_H_
