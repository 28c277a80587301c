#ifndef PENSTOCK_BROKER_API_OUTPUT_EMIT_H_
#define PENSTOCK_BROKER_API_OUTPUT_EMIT_H_

#include <string>

#include "broker/api/methods.h"
#include "penstock/v1/output_service.pb.h"

namespace penstock::broker::output {

void Emit(Api& api, const v1::EmitRequest& request, v1::EmitResponse* response, Call& call);

// Returns equivalent JSON without line breaks. `json` must be valid.
std::string ToSingleLine(std::string json);

}  // namespace penstock::broker::output

#endif  // PENSTOCK_BROKER_API_OUTPUT_EMIT_H_
