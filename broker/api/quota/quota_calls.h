#ifndef PENSTOCK_BROKER_API_QUOTA_QUOTA_CALLS_H_
#define PENSTOCK_BROKER_API_QUOTA_QUOTA_CALLS_H_

#include "broker/api/access/gate.h"
#include "broker/api/methods.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker::quota {

Method ListQuotasMethod();

// Whether some quota covers only a part of the tasks.
bool SpansQuotas(const Gate& gate, const google::protobuf::RepeatedPtrField<v1::TaskSpec>& tasks);

}  // namespace penstock::broker::quota

#endif  // PENSTOCK_BROKER_API_QUOTA_QUOTA_CALLS_H_
