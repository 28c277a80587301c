#ifndef PENSTOCK_COMMON_GRPC_TOKEN_H_
#define PENSTOCK_COMMON_GRPC_TOKEN_H_

#include <memory>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "common/mutex.h"

namespace penstock {

// Strips surrounding whitespace and a UTF-8 byte order mark. InvalidArgument never quotes the text.
absl::StatusOr<std::string> ParseToken(std::string_view text);

// The token that a client or worker shows. Any thread.
class TokenSource {
 public:
  // From `token`, `file`, PENSTOCK_TOKEN_FILE or PENSTOCK_TOKEN, whichever is set first. Null: there is none.
  // InvalidArgument: it cannot be read, or is no token.
  static absl::StatusOr<std::shared_ptr<TokenSource>> Open(std::string token, std::string file);

  // Reads the file again if its last reading is older than `max_age`, so that a token is replaced without a restart.
  // If that fails, the last token stays.
  std::string Get(absl::Duration max_age);

 private:
  TokenSource(std::string token, std::string file);

  const std::string file_;  // empty: the token never changes
  Mutex mu_;
  std::string token_ ABSL_GUARDED_BY(mu_);
  absl::Duration read_at_ ABSL_GUARDED_BY(mu_);
};

}  // namespace penstock

#endif  // PENSTOCK_COMMON_GRPC_TOKEN_H_
