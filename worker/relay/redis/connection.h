#ifndef PENSTOCK_WORKER_RELAY_REDIS_CONNECTION_H_
#define PENSTOCK_WORKER_RELAY_REDIS_CONNECTION_H_

#include <openssl/bio.h>

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "worker/relay/messages/endpoint.h"

namespace penstock::relay::redis {

// A RESP2 value. The members for other types, and all members of a null, are empty.
struct Reply {
  int64_t number = 0;
  std::string text;
  std::vector<Reply> items;

  // Returns a null beyond the end of the array.
  const Reply& operator[](size_t index) const;
};

// A blocking connection to Redis. Debian 12's hiredis has no TLS, so this class speaks RESP2 over OpenSSL's BIOs.
class Connection {
 public:
  absl::Status Open(const messages::EndpointOptions& options);
  // The connection stays open after an error reply, and is closed after any other error.
  absl::StatusOr<Reply> Call(const std::vector<std::string>& command);

  bool is_open() const { return bio_ != nullptr; }
  const std::string& database() const { return database_; }

 private:
  absl::Status StartTls(const messages::EndpointOptions& options, const std::string& host);
  absl::Status Push(BIO* filter);
  absl::StatusOr<Reply> Exchange(const std::string& request);
  absl::StatusOr<Reply> ReadReply(int depth);

  std::unique_ptr<BIO, decltype(&BIO_free_all)> bio_{nullptr, BIO_free_all};
  std::string database_;
  bool error_reply_ = false;  // the last reply was an error, and has been read completely
};

// Whether Redis replied with this error code, such as "NOPERM".
bool IsErrorReply(const absl::Status& status, std::string_view code);

}  // namespace penstock::relay::redis

#endif  // PENSTOCK_WORKER_RELAY_REDIS_CONNECTION_H_
