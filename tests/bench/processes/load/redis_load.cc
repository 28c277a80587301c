// A producer or a worker of a Redis list. A worker keeps its task in a list of its own until it has finished.

#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cstdio>
#include <initializer_list>
#include <string>
#include <string_view>
#include <thread>

#include "tests/bench/processes/load/load.h"

namespace penstock::bench_load {
namespace {

std::string Command(std::initializer_list<std::string_view> words) {
  std::string command = fmt::format("*{}\r\n", words.size());
  for (const std::string_view word : words) command += fmt::format("${}\r\n{}\r\n", word.size(), word);
  return command;
}

// Stays open until the process ends.
class Connection {
 public:
  explicit Connection(uint16_t port) {
    const sockaddr_in address{AF_INET, htons(port), {htonl(INADDR_LOOPBACK)}, {}};
    Require(connect(socket_, reinterpret_cast<const sockaddr*>(&address), sizeof(address)) == 0, "cannot connect");
    const int on = 1;
    Require(setsockopt(socket_, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on)) == 0, "cannot set TCP_NODELAY");
  }

  void Send(const std::string& commands) const {
    Require(write(socket_, commands.data(), commands.size()) == std::ssize(commands), "cannot write to Redis");
  }

  // The result is valid until the next call. Payloads contain no line breaks.
  std::string_view ReadLine(std::string_view expected_prefix) {
    Require(std::fgets(line_.data(), static_cast<int>(line_.size()), input_) != nullptr, "cannot read from Redis");
    const std::string_view line(line_.data());
    Require(line.starts_with(expected_prefix), line);
    return line.substr(0, line.find('\r'));
  }

 private:
  const int socket_ = socket(AF_INET, SOCK_STREAM, 0);
  std::FILE* const input_ = fdopen(socket_, "r");
  std::array<char, 1'024> line_ = {};
};

void Work(Connection& redis, Recorder& recorder) {
  const std::string running = fmt::format("running:{}", getpid());
  const std::string take = Command({"BLMOVE", "bench", running, "RIGHT", "LEFT", "0"});
  redis.Send(take);
  while (true) {
    redis.ReadLine("$");
    const std::string_view payload = redis.ReadLine("");
    recorder.Record(payload);
    redis.Send(Command({"LREM", running, "-1", payload}) + take);
    redis.ReadLine(":1");
  }
}

}  // namespace
}  // namespace penstock::bench_load

int main(int argc, char** argv) {
  namespace load = penstock::bench_load;
  load::Require(argc == 3, "usage: redis_load produce|work PORT");
  load::Connection redis(static_cast<uint16_t>(std::stoi(argv[2])));
  if (std::string_view(argv[1]) == "produce") {
    load::Produce([&](const std::string& payload) {
      redis.Send(load::Command({"LPUSH", "bench", payload}));
      redis.ReadLine(":");
    });
    return 0;
  }
  load::Recorder recorder;
  const std::thread worker([&] { load::Work(redis, recorder); });
  recorder.Serve();
}
