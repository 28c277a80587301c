#ifndef PENSTOCK_BROKER_API_UIDS_RESOLVE_H_
#define PENSTOCK_BROKER_API_UIDS_RESOLVE_H_

// Requests that name tasks by the uids of their outbox rows; see broker/core/uids/README.md. The uids are replaced with
// task IDs first, so routing, permissions, the audit log and the handler treat them like any other request.

#include <memory>
#include <vector>

#include "broker/api/methods.h"

namespace penstock::broker::uids {

// The value of Method::task_id_fields.
std::vector<FieldChain> TaskIdFieldsOf(const Method& method);

// Like Run and Open in guard.h. False: the request has no uid or will be refused, and nothing was done.
bool RunWithUids(const Method& method, Api& api, const google::protobuf::Message& request,
                 google::protobuf::Message* response, Call& call);
bool OpenWithUid(const Method& method, Api& api, const std::shared_ptr<const google::protobuf::Message>& request,
                 const Caller& caller, const std::shared_ptr<OutStream>& stream);

}  // namespace penstock::broker::uids

#endif  // PENSTOCK_BROKER_API_UIDS_RESOLVE_H_
