#include "worker/relay/redis/connection.h"

#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <string_view>

#include "absl/strings/numbers.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::relay::redis {
namespace {

constexpr int64_t kStringMax = 32 << 20;
constexpr int64_t kItemsMax = 100'000;
constexpr int kDepthMax = 8;

absl::StatusOr<int> Dial(const std::string& host, int port) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* addresses = nullptr;
  if (const int code = getaddrinfo(host.c_str(), std::to_string(port).c_str(), &hints, &addresses); code != 0) {
    return absl::UnavailableError(fmt::format("cannot resolve {}: {}", host, gai_strerror(code)));
  }
  const std::unique_ptr<addrinfo, void (*)(addrinfo*)> owner(addresses, freeaddrinfo);
  const timeval timeout = absl::ToTimeval(absl::Seconds(10));  // SO_SNDTIMEO also limits connect
  const int on = 1;
  int error = 0;
  for (const addrinfo* address = addresses; address != nullptr; address = address->ai_next) {
    const int fd = socket(address->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof(timeout)) == 0 &&
        setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout)) == 0 &&
        setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on)) == 0 &&
        connect(fd, address->ai_addr, address->ai_addrlen) == 0) {
      return fd;
    }
    error = errno == EINPROGRESS ? ETIMEDOUT : errno;
    if (fd >= 0) close(fd);
  }
  return absl::UnavailableError(fmt::format("cannot connect to Redis at {}:{}: {}", host, port, std::strerror(error)));
}

absl::Status ConnectionFailed() {
  const std::string cause = messages::TakeTlsError();
  return absl::UnavailableError("the connection to Redis failed: " + (cause.empty() ? "closed or timed out" : cause));
}

absl::Status Malformed() { return absl::UnavailableError("the server's response is not valid in the Redis protocol"); }

}  // namespace

bool IsErrorReply(const absl::Status& status, std::string_view code) {
  return ToStd(status.message()).starts_with(fmt::format("Redis: {}", code));
}

const Reply& Reply::operator[](size_t index) const {
  static const Reply* const kNull = new Reply();
  return index < items.size() ? items[index] : *kNull;
}

absl::Status Connection::Open(const messages::EndpointOptions& options) {
  ASSIGN_OR_RETURN(const messages::Endpoint endpoint, options.Resolve());
  ASSIGN_OR_RETURN(const int fd, Dial(endpoint.host, endpoint.port != 0 ? endpoint.port : 6379));
  bio_.reset(BIO_new_socket(fd, BIO_CLOSE));
  if (bio_ == nullptr) {
    close(fd);
    return ConnectionFailed();
  }
  if (endpoint.tls) RETURN_IF_ERROR(StartTls(options, endpoint.host));
  RETURN_IF_ERROR(Push(BIO_new(BIO_f_buffer())));

  if (!endpoint.user.empty() || !endpoint.password.empty()) {
    const absl::Status status =
        Call({"AUTH", endpoint.user.empty() ? "default" : endpoint.user, endpoint.password}).status();
    if (!status.ok()) {
      // A server that lacks the command quotes its arguments.
      return absl::UnauthenticatedError(status.message().substr(0, status.message().find(", with args")));
    }
  }
  database_ = endpoint.path.empty() ? "0" : endpoint.path;
  return database_ == "0" ? absl::OkStatus()
                          : Annotate(Call({"SELECT", database_}).status(), "cannot select the database");
}

absl::Status Connection::StartTls(const messages::EndpointOptions& options, const std::string& host) {
  const std::unique_ptr<SSL_CTX, decltype(&SSL_CTX_free)> context(SSL_CTX_new(TLS_client_method()), SSL_CTX_free);
  RETURN_IF_ERROR(options.ConfigureTls(context.get(), host));
  RETURN_IF_ERROR(Push(BIO_new_ssl(context.get(), /*client=*/1)));
  SSL* ssl = nullptr;
  BIO_get_ssl(bio_.get(), &ssl);
  if (SSL_set_tlsext_host_name(ssl, host.c_str()) == 1 && BIO_do_handshake(bio_.get()) == 1) return absl::OkStatus();
  return Annotate(ConnectionFailed(), "TLS handshake");
}

absl::Status Connection::Push(BIO* filter) {
  if (filter == nullptr) return ConnectionFailed();
  bio_.reset(BIO_push(filter, bio_.release()));
  return absl::OkStatus();
}

absl::StatusOr<Reply> Connection::Call(const std::vector<std::string>& command) {
  std::string request = fmt::format("*{}\r\n", command.size());
  for (const std::string& word : command) request += fmt::format("${}\r\n{}\r\n", word.size(), word);
  error_reply_ = false;
  absl::StatusOr<Reply> reply = Exchange(request);
  if (!reply.ok() && !error_reply_) bio_.reset();
  return reply;
}

absl::StatusOr<Reply> Connection::Exchange(const std::string& request) {
  const int size = static_cast<int>(request.size());
  if (bio_ == nullptr || BIO_write(bio_.get(), request.data(), size) != size || BIO_flush(bio_.get()) != 1) {
    return ConnectionFailed();
  }
  return ReadReply(0);
}

absl::StatusOr<Reply> Connection::ReadReply(int depth) {
  char buffer[1024];
  const int length = BIO_gets(bio_.get(), buffer, sizeof(buffer));
  if (length <= 0) return ConnectionFailed();
  if (length < 3 || buffer[length - 1] != '\n') return Malformed();
  const char type = buffer[0];
  const std::string_view line(buffer + 1, length - 3);
  error_reply_ = type == '-' && depth == 0;
  if (type == '-' && line.starts_with("WRONGTYPE")) {
    return absl::FailedPreconditionError(
        "Redis: WRONGTYPE: the key has another type; check redis.stream or redis.list");
  }
  if (type == '-') return absl::UnavailableError(fmt::format("Redis: {}", line));

  Reply reply;
  int64_t number = 0;
  if (type != '+' && !absl::SimpleAtoi(ToAbsl(line), &number)) return Malformed();
  if (type == '+') {
    reply.text = line;
  } else if (type == ':') {
    reply.number = number;
  } else if (type == '$' && number <= kStringMax) {
    if (number < 0) return reply;
    reply.text.resize(number + 2);
    for (size_t done = 0, got = 0; done < reply.text.size(); done += got) {
      if (BIO_read_ex(bio_.get(), &reply.text[done], reply.text.size() - done, &got) != 1) return ConnectionFailed();
    }
    reply.text.resize(number);
  } else if (type == '*' && number <= kItemsMax && depth < kDepthMax) {
    for (int64_t i = 0; i < number; ++i) {
      ASSIGN_OR_RETURN(Reply item, ReadReply(depth + 1));
      reply.items.push_back(std::move(item));
    }
  } else {
    return Malformed();
  }
  return reply;
}

}  // namespace penstock::relay::redis
