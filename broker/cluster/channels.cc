#include "broker/cluster/channels.h"

#include <algorithm>
#include <utility>

#include "common/clock.h"
#include "common/grpc/draining_channel.h"
#include "common/grpc/grpc_threads.h"
#include "grpcpp/create_channel.h"
#include "grpcpp/security/tls_certificate_provider.h"
#include "grpcpp/security/tls_credentials_options.h"
#include "grpcpp/support/channel_arguments.h"

namespace penstock::broker {

std::shared_ptr<grpc::ChannelCredentials> ClusterCredentials(const TlsOptions& tls) {
  if (tls.certificate_file.empty()) return grpc::InsecureChannelCredentials();
  const auto refresh = static_cast<unsigned>(std::max<int64_t>(absl::ToInt64Seconds(tls.refresh_interval), 1));
  grpc::experimental::TlsChannelCredentialsOptions options;
  options.set_certificate_provider(std::make_shared<grpc::experimental::FileWatcherCertificateProvider>(
      tls.key_file, tls.certificate_file, tls.client_ca_file, refresh));
  options.watch_identity_key_cert_pairs();
  options.watch_root_certs();
  return grpc::experimental::TlsCredentials(options);
}

std::shared_ptr<grpc::Channel> ClusterChannel(const std::string& address,
                                              const std::shared_ptr<grpc::ChannelCredentials>& credentials,
                                              absl::Duration ping_after, int window_bytes) {
  constexpr absl::Duration kLongestAttempt = absl::Seconds(3);  // GRPC_ARG_MIN_RECONNECT_BACKOFF_MS, with a margin
  const auto ping = static_cast<int>(absl::ToInt64Milliseconds(ping_after));
  grpc::ChannelArguments arguments;
  arguments.SetMaxReceiveMessageSize(-1);  // a commit has no upper bound
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIME_MS, ping);
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, ping);
  arguments.SetInt(GRPC_ARG_HTTP2_MAX_PINGS_WITHOUT_DATA, 0);
  arguments.SetInt(GRPC_ARG_INITIAL_RECONNECT_BACKOFF_MS, 100);
  arguments.SetInt(GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, 500);
  arguments.SetInt(GRPC_ARG_MIN_RECONNECT_BACKOFF_MS, 2'000);  // for how long an attempt to connect may go on
  arguments.SetInt(GRPC_ARG_DNS_MIN_TIME_BETWEEN_RESOLUTIONS_MS, kDnsMinIntervalMillis);
  arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
  arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
  arguments.SetInt(GRPC_ARG_ENABLE_RETRIES, 0);  // they would keep a copy of what is sent
  if (window_bytes > 0) {
    arguments.SetInt(GRPC_ARG_HTTP2_BDP_PROBE, 0);
    arguments.SetInt(GRPC_ARG_HTTP2_STREAM_LOOKAHEAD_BYTES, window_bytes);
  }
  KeepGrpcCallbacks();
  std::shared_ptr<grpc::Channel> channel = CreateDrainingChannel(arguments, kLongestAttempt, [&](const auto& all) {
    return grpc::CreateCustomChannel("dns:///" + address, credentials, all);
  });
  CorrectTimersOf(channel);
  return channel;
}

RefreshingChannel::RefreshingChannel(std::string address, std::shared_ptr<grpc::ChannelCredentials> credentials,
                                     absl::Duration ping_after, int window_bytes)
    : address_(std::move(address)),
      credentials_(std::move(credentials)),
      ping_after_(ping_after),
      window_bytes_(window_bytes),
      refresh_(address_) {
  Replace();
}

std::shared_ptr<grpc::Channel> RefreshingChannel::Get() {
  if (refresh_.IsDue(*channel_)) Replace();
  return channel_;
}

void RefreshingChannel::OnNoResponse() {
  // A connection attempt times out by itself.
  const bool connected = channel_->GetState(/*try_to_connect=*/false) == GRPC_CHANNEL_READY;
  if (refresh_.uses_dns() && connected && ElapsedNow() - created_at_ >= 2 * DnsRefresh::kInterval) Replace();
}

void RefreshingChannel::Replace() {
  channel_ = ClusterChannel(address_, credentials_, ping_after_, window_bytes_);
  refresh_ = DnsRefresh(address_);
  created_at_ = ElapsedNow();
}

std::string CauseOf(const grpc::Status& status) {
  const std::string& message = status.error_message();
  const size_t at = message.rfind(": ");
  return at == std::string::npos ? message : message.substr(at + 2);
}

}  // namespace penstock::broker
