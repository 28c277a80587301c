#include "common/grpc/resolve.h"

#include <netdb.h>

#include <chrono>
#include <cstring>
#include <future>
#include <memory>
#include <system_error>
#include <thread>

#include "common/clock.h"

namespace penstock {

// getaddrinfo takes as long as it likes where the servers of names are silent. So it has a thread of its own, which may
// outlive whoever asks.
std::vector<sockaddr_storage> ResolveHost(const std::string& host, const std::string& port, absl::Duration time,
                                          const std::atomic<bool>& stop) {
  const auto answer = std::make_shared<std::promise<std::vector<sockaddr_storage>>>();
  std::future<std::vector<sockaddr_storage>> addresses = answer->get_future();
  const absl::Duration until = ElapsedNow() + time;
  try {
    std::thread([answer, host, port] {
      addrinfo hints{};
      hints.ai_socktype = SOCK_STREAM;
      addrinfo* found = nullptr;
      if (getaddrinfo(host.c_str(), port.c_str(), &hints, &found) != 0) found = nullptr;
      const std::unique_ptr<addrinfo, decltype(&freeaddrinfo)> owner(found, freeaddrinfo);
      std::vector<sockaddr_storage> all;
      for (; found != nullptr; found = found->ai_next) {
        std::memcpy(&all.emplace_back(), found->ai_addr, found->ai_addrlen);
      }
      answer->set_value(std::move(all));
    }).detach();
  } catch (const std::system_error&) {
    return {};  // the machine has no more threads to give
  }
  while (!stop && ElapsedNow() < until) {
    if (addresses.wait_for(std::chrono::milliseconds(50)) == std::future_status::ready) return addresses.get();
  }
  return {};
}

}  // namespace penstock
