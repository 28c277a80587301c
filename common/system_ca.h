#ifndef PENSTOCK_COMMON_SYSTEM_CA_H_
#define PENSTOCK_COMMON_SYSTEM_CA_H_

#include <unistd.h>

#include <cstdlib>
#include <string>

namespace penstock {

// A bundled libcurl knows only the path of the distribution that built it.
inline std::string FindSystemCaFile() {
  if (const char* path = std::getenv("SSL_CERT_FILE")) return path;
  for (const char* path : {"/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt",
                           "/etc/ssl/ca-bundle.pem", "/etc/ssl/cert.pem"}) {
    if (::access(path, R_OK) == 0) return path;
  }
  return "";
}

}  // namespace penstock

#endif  // PENSTOCK_COMMON_SYSTEM_CA_H_
