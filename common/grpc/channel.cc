#include "common/grpc/channel.h"

#include <openssl/crypto.h>
#include <signal.h>

#include <algorithm>
#include <cstdlib>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

#include "common/clock.h"
#include "common/grpc/dns_refresh.h"
#include "common/grpc/draining_channel.h"
#include "common/grpc/grpc_threads.h"
#include "common/grpc/loopback.h"
#include "common/grpc/token_function.h"
#include "common/logging.h"
#include "common/status.h"
#include "common/text.h"
#include "fmt/format.h"
#include "grpcpp/client_context.h"
#include "grpcpp/create_channel.h"
#include "grpcpp/support/channel_arguments.h"
#include "grpcpp/support/client_interceptor.h"

namespace penstock {
namespace {

constexpr int kReceivedMax = 64 << 20;
// How long the cause of a failure counts.
constexpr absl::Duration kKnown = absl::Seconds(30);

// OpenSSL's exit handler frees locks that gRPC's threads still use, which crashes the process. Only the first call into
// OpenSSL can disable the handler, so this runs before the application's static initializers. If it fails, so does the
// first use of TLS.
[[gnu::constructor(101)]] void DisableOpenSslExitHandler() { OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, nullptr); }

int Millis(absl::Duration time) { return static_cast<int>(absl::ToInt64Milliseconds(time)); }

bool Contains(absl::string_view text, const char* part) { return text.find(part) != absl::string_view::npos; }

// Whether TLS may be to blame for it.
bool MayBeTls(const absl::Status& status) {
  const absl::string_view message = status.message();
  return absl::IsUnavailable(status) &&
         (Contains(message, "andshake") || Contains(message, "Socket closed") || Contains(message, "reset by peer") ||
          Contains(message, "Broken pipe") || Contains(message, "not in peer certificate"));
}

bool IsThisMachine(std::string_view host) {
  constexpr std::string_view kDomain = ".localhost";
  return host == "localhost" || host == "::1" || host == "::" || host == "0.0.0.0" || host.substr(0, 4) == "127." ||
         (host.size() > kDomain.size() && host.substr(host.size() - kDomain.size()) == kDomain);
}

// gRPC's own credentials for calls work only with TLS, and a broker on this machine may have none.
class ShowToken final : public grpc::experimental::ClientInterceptorFactoryInterface {
 public:
  explicit ShowToken(std::shared_ptr<TokenSource> token) : token_(std::move(token)) {}

  grpc::experimental::Interceptor* CreateClientInterceptor(grpc::experimental::ClientRpcInfo* call) override {
    // A stream may begin because the last one was ended for its token.
    const bool unary = call->type() == grpc::experimental::ClientRpcInfo::Type::UNARY;
    call->client_context()->AddMetadata("authorization", "Bearer " + token_->Get(absl::Seconds(unary ? 1 : 0)));
    return nullptr;
  }

 private:
  const std::shared_ptr<TokenSource> token_;
};

class ShowFunctionToken final : public grpc::experimental::ClientInterceptorFactoryInterface {
 public:
  explicit ShowFunctionToken(const std::shared_ptr<TokenFunction>& function) : function_(function) {}

  grpc::experimental::Interceptor* CreateClientInterceptor(grpc::experimental::ClientRpcInfo* call) override {
    const std::shared_ptr<TokenFunction> function = function_.lock();
    return function == nullptr ? nullptr : function->Authorize(*call);
  }

 private:
  const std::weak_ptr<TokenFunction> function_;  // a channel may outlive its client
};

}  // namespace

std::string ProxyTo(std::string_view host) {
  const char* proxy = std::getenv("grpc_proxy");
  return proxy == nullptr || IsThisMachine(host) ? "" : proxy;
}

absl::StatusOr<std::shared_ptr<ChannelMaker>> ChannelMaker::Open(ChannelOptions options) {
  ASSIGN_OR_RETURN(options.tls, ResolveClientTls(options.tls));
  RETURN_IF_ERROR(ReadTlsFiles(&options.tls));
  if (!options.tls.on() && !options.tls.enabled) {
    ASSIGN_OR_RETURN(options.tls.enabled, TlsEnabledByEnvironment());  // false if plaintext was chosen
  }
  std::shared_ptr<TokenSource> token;
  std::shared_ptr<TokenFunction> function;
  if (options.token.function() == nullptr) {
    ASSIGN_OR_RETURN(token, TokenSource::Open(options.token, options.token_file));
  } else if (options.token_file.empty()) {
    function = std::make_shared<TokenFunction>(options.token.function());
  } else {
    return absl::InvalidArgumentError("set token or token_file, not both");
  }
  return std::shared_ptr<ChannelMaker>(new ChannelMaker(std::move(options), std::move(token), std::move(function)));
}

bool ChannelMaker::ExposesTokenTo(const std::string& broker) const {
  if (options_.tls.on() || options_.tls.enabled.has_value()) return false;
  return (token_ != nullptr || token_function_ != nullptr) && !IsLoopbackTarget(broker);
}

ChannelMaker::ChannelMaker(ChannelOptions options, std::shared_ptr<TokenSource> token,
                           std::shared_ptr<TokenFunction> function)
    : options_(std::move(options)), token_(std::move(token)), token_function_(std::move(function)) {
  // gRPC takes more than host:port, as "dns:///host:port".
  std::string_view address = options_.broker;
  const bool is_socket = address.substr(0, 5) == "unix:";
  address.remove_prefix(address.rfind('/') == std::string_view::npos ? 0 : address.rfind('/') + 1);
  const size_t colon = address.rfind(':');
  host_ = address.substr(0, colon);
  port_ = colon == std::string_view::npos ? "" : address.substr(colon + 1);
  if (host_.size() > 2 && host_.front() == '[' && host_.back() == ']') host_ = host_.substr(1, host_.size() - 2);
  if (!is_socket) proxy_ = ProxyTo(host_);
  if (!options_.tls.on()) {
    credentials_ = grpc::InsecureChannelCredentials();
    return;
  }
  credentials_ =
      grpc::SslCredentials({options_.tls.authorities.text, options_.tls.key.text, options_.tls.certificate.text});
}

std::shared_ptr<ChannelMaker> ChannelMaker::WithRenewedTls() {
  if (!options_.tls.on()) return nullptr;
  ChannelOptions options = options_;
  if (const absl::Status read = ReadTlsFiles(&options.tls); !read.ok()) {
    if (!warned_of_files_.exchange(true)) {
      LogFor("grpc").warn("keeping the previous TLS files problem=\"{}\"", ToStd(read.message()));
    }
    return nullptr;
  }
  if (options.tls == options_.tls) return nullptr;
  return std::shared_ptr<ChannelMaker>(new ChannelMaker(std::move(options), token_, token_function_));
}

bool ChannelMaker::UsesSystemResolver() const {
  const bool own_server = broker().starts_with("dns://") && !broker().starts_with("dns:///");
  return proxy_.empty() && !own_server && DnsRefresh(broker()).uses_dns();
}

std::shared_ptr<ChannelMaker> ChannelMaker::For(std::string broker, bool in_cluster,
                                                absl::Duration connect_timeout) const {
  ChannelOptions options = options_;
  options.broker = std::move(broker);
  if (in_cluster) {
    options.ping_after = kPingAfterInCluster;
    options.ping_timeout = absl::Milliseconds(1'500);
    options.connect_timeout = connect_timeout;
    // gRPC also pings a connection that is still being set up, which would cut a longer timeout short.
    options.ping_when_idle = connect_timeout < options.ping_after + options.ping_timeout;
    options.reconnect_max = std::min(options.reconnect_max, absl::Milliseconds(500));
    options.reconnect_min = std::min(options.reconnect_min, options.reconnect_max);
  }
  return std::shared_ptr<ChannelMaker>(new ChannelMaker(std::move(options), token_, token_function_));
}

std::shared_ptr<grpc::Channel> ChannelMaker::Make() const {
  grpc::ChannelArguments arguments;
  arguments.SetMaxReceiveMessageSize(kReceivedMax);
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIME_MS, Millis(options_.ping_after));
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, Millis(options_.ping_timeout));
  arguments.SetInt(GRPC_ARG_KEEPALIVE_PERMIT_WITHOUT_CALLS, options_.ping_when_idle ? 1 : 0);
  arguments.SetInt(GRPC_ARG_HTTP2_MAX_PINGS_WITHOUT_DATA, 0);
  arguments.SetInt(GRPC_ARG_INITIAL_RECONNECT_BACKOFF_MS, Millis(options_.reconnect_min));
  arguments.SetInt(GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, Millis(options_.reconnect_max));
  arguments.SetInt(GRPC_ARG_MIN_RECONNECT_BACKOFF_MS, Millis(options_.connect_timeout));  // gRPC calls it a pause
  arguments.SetInt(GRPC_ARG_DNS_MIN_TIME_BETWEEN_RESOLUTIONS_MS, kDnsMinIntervalMillis);
  // We retry calls ourselves. gRPC 1.51's retry filter aborts the process if a proxy sends trailers without a status.
  arguments.SetInt(GRPC_ARG_ENABLE_RETRIES, 0);
  arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
  if (!options_.tls.server_name.empty()) arguments.SetSslTargetNameOverride(options_.tls.server_name);
  arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, proxy_.empty() ? 0 : 1);
  // Otherwise it would take https_proxy and http_proxy, too.
  if (!proxy_.empty()) arguments.SetString(GRPC_ARG_HTTP_PROXY, proxy_);
  std::vector<std::unique_ptr<grpc::experimental::ClientInterceptorFactoryInterface>> interceptors;
  if (token_ != nullptr) interceptors.push_back(std::make_unique<ShowToken>(token_));
  if (token_function_ != nullptr) interceptors.push_back(std::make_unique<ShowFunctionToken>(token_function_));
  // An attempt lasts for the connect timeout or for the jittered backoff, whichever is longer.
  const absl::Duration longest_attempt = options_.connect_timeout + 2 * options_.reconnect_max;
  std::shared_ptr<grpc::Channel> channel = CreateDrainingChannel(arguments, longest_attempt, [&](const auto& all) {
    return grpc::experimental::CreateCustomChannelWithInterceptors(options_.broker, credentials_, all,
                                                                   std::move(interceptors));
  });
  CorrectTimersOf(channel);
  return channel;
}

std::optional<absl::Status> ChannelMaker::Explain(const absl::Status& status, absl::Duration time) {
  // Behind a proxy the way that we would look at is another.
  if (!MayBeTls(status) || !proxy_.empty()) return status;
  const std::string message(status.message());
  const absl::Duration until = ElapsedNow() + time;
  MutexLock lock(mu_);
  while (true) {
    const absl::Duration now = ElapsedNow();
    const auto found = causes_.find(message);
    const Cause cause = found == causes_.end() ? Cause() : found->second;
    // Looks again early, so that whoever asks all the time is always answered.
    if (!looking_ && now >= cause.known_until - kKnown / 2) Look(message);
    if (now < cause.known_until) return cause.problem.empty() ? status : absl::Status(status.code(), cause.problem);
    if (!looking_) return status;
    if (now >= until) return std::nullopt;
    looked_.WaitFor(mu_, until - now);
  }
}

void ChannelMaker::Look(const std::string& message) {
  if (looker_.joinable()) looker_.join();  // it is at its end
  std::erase_if(causes_, [now = ElapsedNow()](const auto& cause) { return now >= cause.second.known_until; });
  try {
    looker_ = std::thread([this, message] {
      // OpenSSL writes to connections that may be closed.
      sigset_t pipe;
      sigemptyset(&pipe);
      sigaddset(&pipe, SIGPIPE);
      pthread_sigmask(SIG_BLOCK, &pipe, nullptr);
      std::string problem = TlsProblem(host_, port_, options_.tls, options_.look, stop_);
      MutexLock lock(mu_);
      causes_[message] = {std::move(problem), ElapsedNow() + kKnown};
      looking_ = false;
      looked_.SignalAll();
    });
    looking_ = true;
  } catch (const std::system_error&) {
    // The machine has no more threads to give.
  }
}

ChannelMaker::~ChannelMaker() {
  stop_ = true;
  if (looker_.joinable()) looker_.join();
}

}  // namespace penstock
