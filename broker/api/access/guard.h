#ifndef PENSTOCK_BROKER_API_ACCESS_GUARD_H_
#define PENSTOCK_BROKER_API_ACCESS_GUARD_H_

// The one way from a transport to the table of methods: it checks the caller's rights, takes out of the answer what the
// caller may not see, and writes the audit.

#include <functional>
#include <memory>
#include <string_view>

#include "absl/status/statusor.h"
#include "broker/api/methods.h"

namespace penstock::broker {

// For a method that is no stream. The call ends when its entry in the audit is on disk.
void Run(const Method& method, Api& api, const google::protobuf::Message& request, google::protobuf::Message* response,
         Call& call);

// For one that answers with a stream.
void Open(const Method& method, Api& api, std::shared_ptr<const google::protobuf::Message> request, Caller caller,
          std::shared_ptr<OutStream> stream);

// The same two for the router (router.h): the call is this API's, and goes nowhere else.
void RunHere(const Method& method, Api& api, const google::protobuf::Message& request,
             google::protobuf::Message* response, Call& call);
void OpenHere(const Method& method, Api& api, std::shared_ptr<const google::protobuf::Message> request, Caller caller,
              std::shared_ptr<OutStream> stream);

// For a stream both ways: lets its caller in, if he has the method's right for any queue. Null: without a pass.
absl::StatusOr<std::shared_ptr<const Pass>> Admit(const Method& method, Api& api, const Caller& caller);
// And for each of its requests that names queues.
absl::Status CheckRequest(const Gate& gate, const Caller& caller, const Pass* pass,
                          const google::protobuf::Message& request);

// Stores the entry in partition 0. Calls `done` as AuditLog::Add does.
void StoreAuditEntry(Api& api, v1::AuditEntry entry, std::function<void()> done);
// Audits a successful event that is not a method of the API, such as "SignIn". Calls `done` as AuditLog::Add does.
void AuditEvent(Api& api, std::string_view event, std::string_view who, const Caller& caller,
                std::function<void()> done);
// Audits a cooldown that a worker's handler has started.
void AuditCooldown(Api& api, const Caller& caller, const Pass* pass, const StartedCooldown& cooldown);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_ACCESS_GUARD_H_
