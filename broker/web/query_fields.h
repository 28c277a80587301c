#ifndef PENSTOCK_BROKER_WEB_QUERY_FIELDS_H_
#define PENSTOCK_BROKER_WEB_QUERY_FIELDS_H_

// Request fields in the query string, as in GetQueue?name=mail. Each is applied or rejected, never dropped.

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "broker/web/server/exchange.h"
#include "google/protobuf/message.h"

namespace penstock::broker::web {

// The path from a request to one of its fields.
using FieldChain = std::vector<const google::protobuf::FieldDescriptor*>;
// By normalized parameter name.
using FieldIndex = std::multimap<std::string, FieldChain>;

class QueryFields {
 public:
  // Registers the request type of a method.
  void AddType(const google::protobuf::Descriptor& type);

  // Merges the parameters into `request`. `json` is the text that it was read from, or empty. Parameters that name no
  // field are allowed, as Connect requires. However, a method with side effects rejects those that may be meant as
  // fields, so that PurgeQueue?dryRun=true purges nothing. REQUIRES: the type of `request` is registered.
  absl::Status Apply(const HttpRequest& http, std::string_view json, bool has_side_effects,
                     google::protobuf::Message* request) const;

 private:
  std::map<const google::protobuf::Descriptor*, FieldIndex> indexes_;
};

}  // namespace penstock::broker::web

#endif  // PENSTOCK_BROKER_WEB_QUERY_FIELDS_H_
