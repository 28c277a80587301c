#ifndef PENSTOCK_BROKER_SQS_HTTP_AUTHENTICATOR_H_
#define PENSTOCK_BROKER_SQS_HTTP_AUTHENTICATOR_H_

#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/statusor.h"
#include "broker/api/access/gate.h"
#include "broker/sqs/http/signature.h"

namespace penstock::broker::sqs {

// Turns a valid signature into the credentials of its token (common/access/sqs_keys.h), so that permissions, expiry,
// revocation and forwarding work as on the other ports. Used only by the port's thread.
class Authenticator {
 public:
  // `master_key` is empty without sqs.key_file. The gate outlives this.
  Authenticator(const Gate& gate, std::string master_key) : gate_(gate), master_key_(std::move(master_key)) {}

  // Without an access file, it accepts any signature or none. `action` is for the log.
  absl::StatusOr<Caller> Identify(const HttpRequest& http, const Form& query, const Signature& signature,
                                  std::string_view action);

 private:
  struct DerivedKeys {
    std::string token_hash;
    std::string signing_key;
  };

  absl::Status Authenticate(const HttpRequest& http, const Form& query, const Signature& signature,
                            Credentials* credentials);
  absl::StatusOr<const DerivedKeys*> KeysFor(const Signature& signature);

  const Gate& gate_;
  const std::string master_key_;
  std::map<std::string, DerivedKeys, std::less<>> cache_;  // by Signature::credential; saves five HMACs per request
};

}  // namespace penstock::broker::sqs

#endif  // PENSTOCK_BROKER_SQS_HTTP_AUTHENTICATOR_H_
