#include "broker/server/partition.h"

#include <utility>

#include "broker/api/access/policy_audit.h"
#include "broker/cluster/cluster_folder.h"
#include "broker/cluster/repair/checked_store.h"
#include "broker/core/broker_core.h"
#include "broker/core/state/clock_note.h"
#include "broker/core/state/commit_builder.h"
#include "broker/storage/applied.h"
#include "broker/storage/disk/rocksdb_store.h"
#include "broker/storage/disk/storage_files.h"
#include "broker/storage/memory_store.h"
#include "common/coding.h"
#include "common/logging.h"
#include "common/random.h"
#include "common/status.h"
#include "common/task_uuid.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

// Unavailable is what an address that is taken is called.
absl::Status NotOfAnAddress(const absl::Status& status) {
  return absl::IsUnavailable(status) ? absl::InternalError(status.message()) : status;
}

}  // namespace

Partition::Partition(const BrokerOptions& options, EffectReceiver& receiver,
                     std::function<void(absl::Status)> on_failure)
    : options_(options), receiver_(receiver), on_failure_(std::move(on_failure)), number_(options.core.partition) {}

Partition::~Partition() { Close(); }

absl::Status Partition::OpenFolder() {
  auto folder = DataDir::Open(options_.data_dir);
  if (absl::IsUnavailable(folder.status())) {
    // The folder cannot be made or written there: for a person to mend, and no address that is taken.
    return absl::FailedPreconditionError(folder.status().message());
  }
  ASSIGN_OR_RETURN(folder_, std::move(folder));
  ASSIGN_OR_RETURN(const bool in_cluster, ClusterFolder(*folder_).Exists());
  if (!in_cluster || options_.cluster.on()) return absl::OkStatus();
  return absl::FailedPreconditionError(
      fmt::format("{} belongs to a cluster, but cluster.etcd is not set. Set it; or, to run standalone with this data, "
                  "stop the other brokers and run penstock-broker --leave-cluster",
                  folder_->path()));
}

absl::Status Partition::OpenStore() {
  auto opened = options_.cluster.on() ? OpenReplica() : OpenDatabase();
  if (!opened.ok()) return NotOfAnAddress(opened.status());
  own_store_ = *std::move(opened);
  if (options_.cluster.on()) checked_store_ = repair::MakeCheckedStore(*own_store_, integrity_);
  SetStore(own_store_.get());
  return absl::OkStatus();
}

absl::StatusOr<std::unique_ptr<Store>> Partition::OpenReplica() {
  const ClusterFolder cluster(*folder_);
  ASSIGN_OR_RETURN(const std::optional<std::string> mark, cluster.ReadCorruptMark());
  if (mark) integrity_.Report(StoreHealth::kCorrupt, *mark);
  ASSIGN_OR_RETURN(const bool replaces, cluster.HasCompleteCopy());
  RETURN_IF_ERROR(cluster.Prepare());
  if (replaces && integrity_.health() != StoreHealth::kIntact) {
    LogFor("cluster").warn("store repaired quarantine={} partition={}", cluster.quarantine_path(), number_);
    integrity_.OnReplaced();
  }
  if (integrity_.health() != StoreHealth::kUnusable) {
    auto opened = OpenDatabase();
    const absl::Status status = opened.ok() ? ReadApplied(**opened, number_).status() : opened.status();
    if (!repair::IsCorruption(status)) return opened;
    // Data that no cluster has a replica of is left to the operator.
    ASSIGN_OR_RETURN(const ClusterRecord noted, cluster.ReadRecord());
    if (noted.cluster == 0) return status;
    integrity_.Report(StoreHealth::kUnusable, ToStd(status.message()));
  }
  return std::make_unique<MemoryStore>();
}

absl::StatusOr<std::unique_ptr<Store>> Partition::OpenDatabase() {
  RocksDbStoreOptions store_options;
  store_options.path = folder_->db_path();
  store_options.block_cache_bytes = options_.storage.block_cache;
  store_options.memtable_bytes = options_.storage.memtables;
  store_options.keep_logs_seconds = static_cast<uint64_t>(absl::ToInt64Seconds(options_.backup.keep_logs));
  if (const auto space = GetDiskSpace(options_.data_dir); space.ok()) {
    store_options.scratch_spares = 2 * options_.DiskWatermark(space->total);
  }
  store_options.compactions = integrity_.health() == StoreHealth::kIntact;
  OpenReport report;
  ASSIGN_OR_RETURN(auto store, OpenRocksDbStore(store_options, &report));
  RETURN_IF_ERROR(TakeNumberOf(*store, /*has_place=*/options_.cluster.on()));
  if (report.dropped_bytes > 0) {
    LogFor("storage").warn("dropped unacknowledged bytes={} from={}", report.dropped_bytes, report.dropped_from);
  }
  return store;
}

absl::Status Partition::OpenPausedFork() {
  ASSIGN_OR_RETURN(folder_, DataDir::OpenReadOnly(options_.data_dir));
  ASSIGN_OR_RETURN(own_store_, OpenReadOnlyStore(folder_->db_path(), /*damaged_too=*/false));
  RETURN_IF_ERROR(TakeNumberOf(*own_store_, /*has_place=*/false));
  CoreOptions core_options;
  core_options.partition = number_;
  core_options.paused = true;
  ASSIGN_OR_RETURN(const Applied applied, ReadApplied(*own_store_, core_options.partition));
  ASSIGN_OR_RETURN(const ClockNote stored_clock, ReadClockNote(*own_store_, core_options.partition));
  ASSIGN_OR_RETURN(const auto core, BrokerCore::Recover(core_options, *own_store_, {applied.time_micros, 0}));
  own_store_ = WithYoungKeys(std::move(own_store_), core->young());
  const absl::Time then = ToTime(applied.time_micros + stored_clock.offset);
  still_clock_ = std::make_unique<ManualClock>(then);
  machine_clock_ = still_clock_.get();
  SetStore(own_store_.get());
  paused_ = absl::FailedPreconditionError(
      fmt::format("this broker is in read-only inspection mode (--paused-fork): it shows {} as of {}", folder_->path(),
                  ToStd(absl::FormatTime(absl::RFC3339_sec, then, absl::UTCTimeZone()))));
  slot_.RefuseChanges(paused_);
  return absl::OkStatus();
}

void Partition::Use(Store& store, const Clock& clock) {
  machine_clock_ = &clock;
  SetStore(&store);
}

absl::Status Partition::TakeNumberOf(const StoreReader& store, bool has_place) {
  ASSIGN_OR_RETURN(const std::optional<uint8_t> found, PartitionOf(store));
  if (!found || *found == number_) return absl::OkStatus();
  if (has_place) {
    return absl::FailedPreconditionError(
        fmt::format("{} is the directory for partition {}, but contains the data of partition {}; move it",
                    folder_->path(), number_, *found));
  }
  number_ = *found;
  return absl::OkStatus();
}

void Partition::SetStore(Store* store) {
  if (clock_ == nullptr) {
    clock_ = std::make_unique<PartitionClock>(*machine_clock_, machine_clock_ == &SystemClock() ? ReadBoot() : 0);
  }
  store_ = store;
  for (const auto& user : store_users_) user(StoreForUsers());
}

void Partition::AddStoreUser(std::function<void(Store*)> user) {
  user(StoreForUsers());
  store_users_.push_back(std::move(user));
}

absl::Status Partition::CheckAccessControl(const StoreReader& store) const {
  if (!options_.access_file.empty() || options_.insecure_allow_unauthenticated) return absl::OkStatus();
  ASSIGN_OR_RETURN(const bool controlled, HadAccessControl(store, number_));
  if (!controlled) return absl::OkStatus();
  return absl::FailedPreconditionError(
      fmt::format("{} was last served with access control, but access.file is not set, so every caller could read and "
                  "run its tasks. Set access.file, or, to turn access control off, pass "
                  "--insecure-allow-unauthenticated (in a container, set PENSTOCK_INSECURE_ALLOW_UNAUTHENTICATED=true)",
                  options_.data_dir));
}

absl::Status Partition::Lead(std::unique_ptr<CommitLog> log) {
  EngineOptions engine_options{.core = options_.core, .mailbox = options_.mailbox};
  engine_options.core.young_bytes = std::min<size_t>(options_.core.young_bytes, options_.grpc.memory_max / 8);
  engine_options.core.block_cache_bytes =
      std::min<size_t>(options_.core.block_cache_bytes, options_.grpc.memory_max / 16);
  engine_options.core.send_budget_bytes = options_.grpc.memory_max / 8 / options_.cluster.placement().partitions();
  engine_options.core.max_payload_bytes = options_.api.payload;
  engine_options.core.max_result_bytes = options_.api.result;
  engine_options.core.partition = number_;
  engine_options.core.id_salt = Decoder(RandomBytes(sizeof(uint64_t))).Big64() >> (64 - kUuidSaltBits);
  engine_options.core.paused = !paused_.ok();
  if (log != nullptr) {
    // Other brokers may have led since the last engine, and time does not go back behind theirs.
    clock_->Stop();
    // A commit costs six processes a sync, whatever its size. So each one takes all that came during the one before,
    // and producers may get further ahead.
    engine_options.mailbox.held_bytes = engine_options.batch_bytes;
    engine_options.tasks_beside_workers *= 4;
  }
  Store& store = log != nullptr ? *checked_store_ : *store_;
  RETURN_IF_ERROR(NotOfAnAddress(CheckAccessControl(store)));
  auto engine = std::make_shared<Engine>(engine_options, store, receiver_, *clock_, on_failure_, std::move(log));
  if (const absl::Status status = engine->Start(); !status.ok()) return NotOfAnAddress(status);
  slot_.Set(std::move(engine), absl::OkStatus());
  return absl::OkStatus();
}

std::shared_ptr<Engine> Partition::Refuse(absl::Status reason) {
  std::shared_ptr<Engine> engine = slot_.Get();
  slot_.Set(nullptr, std::move(reason));
  return engine;
}

void Partition::Leave(std::shared_ptr<Engine> engine, const std::function<void()>& leave) {
  engine->Stop();
  leave();
}

void Partition::CloseStore() {
  if (own_store_ == nullptr) return;
  SetStore(nullptr);
  own_store_.reset();
}

void Partition::StopEngine() {
  const std::shared_ptr<Engine> engine = Refuse(absl::UnavailableError("the broker is stopping"));
  if (engine != nullptr) engine->Stop();
}

void Partition::Close() {
  StopEngine();
  own_store_.reset();
  folder_.reset();
}

}  // namespace penstock::broker
