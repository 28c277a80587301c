#ifndef PENSTOCK_BROKER_OPTIONS_OPTIONS_H_
#define PENSTOCK_BROKER_OPTIONS_OPTIONS_H_

// The broker's options: plain values with their defaults. What each does, why one would change it and its bounds stand
// in option_declarations.cc, once; help, the commented deploy/broker.yaml and `penstock limits` are made from there.
//
// Read once in main, validated, then passed down as constants.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "broker/api/access/audit_options.h"
#include "broker/api/api_limits.h"
#include "broker/cluster/cluster_options.h"
#include "broker/core/options.h"
#include "broker/engine/mailbox.h"
#include "broker/monitoring/http_server.h"
#include "broker/rpc/grpc_server.h"
#include "broker/sqs/options.h"
#include "broker/web/web_options.h"
#include "common/config/option_set.h"
#include "common/logging.h"

namespace penstock::v1 {
class GetLimitsResponse;
}

namespace penstock::broker {

struct BrokerOptions {
  std::string data_dir = "./penstock-data";
  TlsOptions tls;                       // no certificate: plaintext
  std::optional<bool> grpc_reflection;  // absent: on loopback only; see ServesReflection
  std::string access_file;              // empty: everybody may do everything
  bool insecure_allow_plaintext = false;
  bool insecure_allow_unauthenticated = false;
  absl::Duration shutdown_grace = absl::Seconds(10);

  // What the parts are told. The server adds what follows from it, and tells the API what others are told, too.
  LogOptions log;
  HttpOptions http;  // no address: no HTTP server
  GrpcServerOptions grpc = {.memory_max = 1 << 30};
  WebOptions web;
  sqs::Options sqs;
  AuditOptions audit = {.retention = 90 * 24 * kHour};
  ClusterOptions cluster;
  CoreOptions core;
  MailboxLimits mailbox;
  ApiLimits api;
  uint32_t reads = 1'000;
  uint32_t bulk_jobs = 16;  // that run at a time

  struct Disk {
    std::optional<uint64_t> watermark;  // bytes; absent: see DiskWatermark
    std::optional<uint64_t> ballast;    // bytes; absent: see DiskBallast
  } disk;

  struct Storage {
    uint64_t block_cache = 128 << 20;
    uint64_t memtables = 96 << 20;
    absl::Duration scrub_interval = absl::Hours(24);  // 0: only when asked
    uint64_t scrub_rate = 16 << 20;                   // bytes a second; 0: no limit
  } storage;

  struct Backup {
    std::string dir;                                  // empty: no backups
    uint64_t rate = 64 << 20;                         // bytes a second; 0: no limit
    absl::Duration keep_logs = absl::ZeroDuration();  // 0: no restore to a moment
    // Scheduled backups; 0: none.
    absl::Duration every = absl::ZeroDuration();
    uint32_t keep = 24;
    absl::Duration offsite_max_age = absl::ZeroDuration();
  } backup;

  // Every contradiction between values, and every file that is named but cannot be read. Empty if all is well.
  ConfigErrors Validate() const;
  // Likely mistakes in the access file.
  std::vector<std::string> Warnings() const;
  bool HasProxyUsers() const;

  bool UsesTls() const { return !tls.certificate_file.empty(); }
  bool ServesReflection() const;
  // What web.address stands for. Empty: there is no web port.
  std::string WebAddress() const;
  // Free bytes below which enqueues are refused, on a disk of that size.
  uint64_t DiskWatermark(uint64_t disk_bytes) const;
  // Bytes that are kept for finishing tasks on a full disk.
  uint64_t DiskBallast() const;
};

// Binds all options to `set`, for LoadOptions (common/config/loader.h). `options` must outlive the set.
void DeclareOptions(BrokerOptions* options, OptionSet* set);

// The limits, as AdminService.GetLimits tells them.
v1::GetLimitsResponse ListLimits(const BrokerOptions& options);

// deploy/broker.yaml: every option at its default, with what it does.
std::string CommentedBrokerConfig();

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_OPTIONS_OPTIONS_H_
