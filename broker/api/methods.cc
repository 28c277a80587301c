#include "broker/api/methods.h"

#include <algorithm>
#include <vector>

#include "broker/api/calls.h"
#include "penstock/v1/worker_service.pb.h"

namespace penstock::broker {

absl::Span<const Method> Methods() {
  static const std::vector<Method> methods = [] {
    std::vector<Method> all = {Unaudited(BothWays<v1::WorkRequest, v1::WorkResponse>(kChanges, Right::kWork))};
    for (const std::vector<Method>& part : {TaskMethods(), StatusMethods(), QueueMethods(), BackupMethods(),
                                            ScheduleMethods(), ThrottleMethods(), BulkMethods(), AccessMethods()}) {
      all.insert(all.end(), part.begin(), part.end());
    }
    return all;
  }();
  return methods;
}

const Method* FindMethod(std::string_view name) {
  const absl::Span<const Method> methods = Methods();
  const auto found = std::find_if(methods.begin(), methods.end(), [&](const Method& one) { return one.name == name; });
  return found == methods.end() ? nullptr : &*found;
}

const Method& MethodFor(const google::protobuf::Message& request) {
  const absl::Span<const Method> methods = Methods();
  return *std::find_if(methods.begin(), methods.end(),
                       [&](const Method& one) { return one.request->GetDescriptor() == request.GetDescriptor(); });
}

std::string_view MethodOf(const google::protobuf::Descriptor& request) {
  const google::protobuf::ServiceDescriptor& service = *request.file()->service(0);
  int i = 0;
  while (service.method(i)->input_type() != &request) ++i;
  return service.method(i)->full_name();
}

}  // namespace penstock::broker
