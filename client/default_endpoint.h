#ifndef PENSTOCK_CLIENT_DEFAULT_ENDPOINT_H_
#define PENSTOCK_CLIENT_DEFAULT_ENDPOINT_H_

#include <cstdlib>
#include <string>

namespace penstock {

// The value of PENSTOCK_ENDPOINT, or the default address of a local broker.
inline std::string DefaultEndpoint() {
  const char* endpoint = std::getenv("PENSTOCK_ENDPOINT");
  return endpoint == nullptr || *endpoint == '\0' ? "127.0.0.1:7420" : endpoint;
}

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_DEFAULT_ENDPOINT_H_
