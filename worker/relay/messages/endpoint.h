#ifndef PENSTOCK_WORKER_RELAY_MESSAGES_ENDPOINT_H_
#define PENSTOCK_WORKER_RELAY_MESSAGES_ENDPOINT_H_

#include <openssl/ssl.h>

#include <string>

#include "absl/status/statusor.h"
#include "worker/relay/messages/entry_reader.h"

namespace penstock::relay::messages {

// The decoded parts of SCHEME[s]://[USER[:PASSWORD]@]HOST[:PORT][/PATH].
struct Endpoint {
  bool tls = false;
  std::string user;
  std::string password;
  std::string host;
  int port = 0;  // 0: the protocol's default
  std::string path;
};

// The address, credentials and certificates for a Redis or AMQP server.
struct EndpointOptions {
  std::string scheme = {};  // also the section of the options
  std::string url = {};
  std::string url_file = {};
  std::string password_file = {};
  std::string ca_file = {};
  std::string cert_file = {};
  std::string key_file = {};

  void Declare(OptionSet& set);
  void Validate(EntryReader& reader) const;

  // Reads the files again, so that secrets can be rotated. Errors never quote the URL.
  absl::StatusOr<Endpoint> Resolve() const;
  // Loads the certificates, and makes the handshake verify that the server is `host`.
  absl::Status ConfigureTls(SSL_CTX* context, const std::string& host) const;
};

// Returns the first of this thread's OpenSSL errors, or an empty string, and clears them.
std::string TakeTlsError();

}  // namespace penstock::relay::messages

#endif  // PENSTOCK_WORKER_RELAY_MESSAGES_ENDPOINT_H_
