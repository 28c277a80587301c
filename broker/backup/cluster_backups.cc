#include "broker/backup/cluster_backups.h"

#include <algorithm>
#include <atomic>
#include <future>
#include <memory>
#include <utility>

#include "broker/api/admin/backup_calls.h"
#include "broker/cluster/addresses.h"
#include "common/clock.h"
#include "common/logging.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker::backup {
namespace {

constexpr absl::Duration kRefreshInterval = absl::Seconds(2);
// Half of the CLI's default timeout, so that a list still shows the brokers that respond.
constexpr absl::Duration kListTimeout = absl::Seconds(5);
constexpr absl::Duration kStalledAfter = absl::Minutes(1);
constexpr absl::Duration kRotationTimeout = absl::Minutes(1);  // for deleting one backup
constexpr size_t kQueuedMax = 64;

// After a restore or a rebuild, an epoch starts before the end of the history that it replaces.
std::vector<HistoryFork> EpochStartsAsForks(const ClusterRecord& record) {
  std::vector<HistoryFork> forks;
  forks.reserve(record.epoch_starts.size());
  for (const CommitId& start : record.epoch_starts) {
    forks.push_back({start.epoch, forks.empty() ? start.epoch - 1 : forks.back().epoch, start.sequence - 1});
  }
  return forks;
}

void WarnNotRotated(const absl::Status& status) {
  LogFor("backup").warn("cannot rotate a broker's backups error=\"{}\"", ToStd(status.message()));
}

bool IsOfLeader(const ClusterRecord& record, const Listing& listing) {
  const BrokerCard* const leader = record.CardOf(record.leader);
  return leader != nullptr && leader->name == listing.broker;
}

}  // namespace

ClusterBackups::ClusterBackups(const ClusterOptions& options, const DataDir& data, uint8_t partition,
                               BackupKeeper* local, std::function<bool()> is_leader)
    : name_(BrokerName(options)),
      partition_(partition),
      folder_(data),
      local_(local),
      is_leader_(std::move(is_leader)),
      client_(options.tls),
      refreshed_(ElapsedNow()),
      thread_([this] { Run(); }) {
  if (local_ != nullptr) local_->SetClusterRotation(std::bind_front(&ClusterBackups::Rotate, this));
}

void ClusterBackups::Stop() {
  {
    MutexLock lock(mu_);
    stopping_ = true;
  }
  changed_.SignalAll();
  if (thread_.joinable()) thread_.join();
  client_.Stop();
}

void ClusterBackups::Post(Job job) {
  absl::Status rejected;
  {
    MutexLock lock(mu_);
    if (!stopping_ && jobs_.size() < kQueuedMax) {
      jobs_.push_back(std::move(job));
      changed_.SignalAll();
      return;
    }
    rejected = stopping_ ? absl::UnavailableError("the broker is stopping")
                         : absl::ResourceExhaustedError("too many requests are waiting for backup.dir; check its disk");
  }
  job(rejected);
}

void ClusterBackups::Run() {
  absl::Duration refresh_at = ElapsedNow();
  for (bool stopping = false; !stopping;) {
    std::vector<Job> jobs;
    {
      MutexLock lock(mu_);
      if (jobs_.empty() && !stopping_) changed_.WaitFor(mu_, std::max(refresh_at - ElapsedNow(), absl::ZeroDuration()));
      jobs.swap(jobs_);
      stopping = stopping_;
    }
    const absl::StatusOr<ClusterRecord> record =
        stopping ? absl::UnavailableError("the broker is stopping") : folder_.ReadRecord();
    for (const Job& job : jobs) job(record);
    if (stopping || ElapsedNow() < refresh_at) continue;
    // Requests report an unreadable record; the directory is checked regardless.
    if (local_ != nullptr) Refresh(record.value_or(ClusterRecord()));
    refresh_at = ElapsedNow() + kRefreshInterval;
  }
}

void ClusterBackups::Refresh(const ClusterRecord& record) {
  local_->SetEpochStarts(EpochStartsAsForks(record));
  local_->Inspect();
  PeerRequest request;
  request.mutable_newest();
  std::vector<std::string> brokers = BrokersOf(record);
  std::erase(brokers, name_);
  for (const std::string& broker : brokers) {
    Send(record, broker, request, [this, broker, epoch = record.epoch](const absl::StatusOr<PeerResponse>& response) {
      // The backups of a broker that is down still exist.
      if (!response.ok()) return;
      MutexLock lock(mu_);
      std::vector<CorruptBackup>& corrupt = corrupt_[broker];
      corrupt.clear();
      for (const auto& one : response->corrupt())
        corrupt.push_back({one.folder(), one.id(), one.create_seconds(), broker});
      // A replica that has not caught up with a recovery still takes its backups for current.
      if (local_->HasRecovered(response->epoch(), epoch)) return;
      const absl::Duration age =
          response->has_newest() ? absl::Microseconds(response->newest().age_micros()) : absl::InfiniteDuration();
      newest_[broker] = {ElapsedNow() - age,          response->newest().bytes(), response->complete_seconds(),
                         response->offsite_seconds(), response->abandoned(),      response->epoch()};
    });
  }
  MutexLock lock(mu_);
  const auto has_left = [&](const auto& entry) { return !std::ranges::contains(brokers, entry.first); };
  std::erase_if(newest_, has_left);
  std::erase_if(newest_, [&](const auto& entry) { return local_->HasRecovered(entry.second.epoch, record.epoch); });
  std::erase_if(corrupt_, has_left);
  refreshed_ = ElapsedNow();
}

BackupFigures ClusterBackups::figures() const {
  BackupFigures figures = local_->figures();
  MutexLock lock(mu_);
  for (const auto& [broker, newest] : newest_) {
    figures.freshness.Merge(newest.complete, newest.offsite);
    figures.freshness.abandoned |= newest.abandoned;
    if (newest.time <= figures.last_success) continue;
    figures.last_success = newest.time;
    figures.last_bytes = newest.bytes;
  }
  for (const auto& [broker, backups] : corrupt_) {
    for (const CorruptBackup& backup : backups) {
      // Every broker reports the backups of a shared directory.
      const auto is_same = [&](const CorruptBackup& known) {
        return known.folder == backup.folder && known.id == backup.id && known.create_seconds == backup.create_seconds;
      };
      if (std::ranges::none_of(figures.corrupt, is_same)) figures.corrupt.push_back(backup);
    }
  }
  if (figures.last_success > figures.last_failure) figures.failure.clear();
  if (ElapsedNow() - refreshed_ > kStalledAfter) {
    figures.obstacle = "cannot create backups: backup.dir is not responding. Check its disk or mount";
  }
  return figures;
}

std::vector<std::string> ClusterBackups::BrokersOf(const ClusterRecord& record) const {
  std::vector<std::string> names;
  names.reserve(record.brokers.size() + 1);
  for (const BrokerCard& card : record.brokers) names.push_back(card.name);
  names.push_back(name_);
  std::sort(names.begin(), names.end());
  names.erase(std::unique(names.begin(), names.end()), names.end());
  return names;
}

void ClusterBackups::Send(const ClusterRecord& record, const std::string& broker, PeerRequest request, PeerDone done,
                          std::optional<absl::Duration> timeout) {
  request.set_cluster(record.cluster);
  request.set_partition(partition_);
  request.set_broker(broker);
  const auto card = std::find_if(record.brokers.begin(), record.brokers.end(),
                                 [&](const BrokerCard& one) { return one.name == broker; });
  if (broker != name_ && card == record.brokers.end()) {
    return done(absl::NotFoundError(fmt::format("the cluster has no broker {}", broker)));
  }
  const auto named = [broker, done = std::move(done)](const absl::StatusOr<PeerResponse>& response) {
    response.ok() ? done(response) : done(Annotate(response.status(), "broker " + broker));
  };
  if (broker == name_) {
    return Post([this, request, named](const absl::StatusOr<ClusterRecord>& current) {
      current.ok() ? RunLocally(request, named) : named(current.status());
    });
  }
  if (!timeout) timeout = request.has_verify() || request.has_remove() ? absl::InfiniteDuration() : kListTimeout;
  client_.Send(card->address, std::move(request), *timeout, named);
}

void ClusterBackups::Rotate(const BackupKeeper::Request& request, const v1::Backup& created, Done<uint64_t> done) {
  Post([this, request, created, done = std::move(done)](const absl::StatusOr<ClusterRecord>& record) {
    if (!record.ok()) return done(record.status());
    v1::ListBackupsRequest list;
    list.set_folder(request.folder);
    const auto rotate = [this, record, request, created, done](std::vector<Listing> listings) {
      for (const Listing& listing : listings) {
        if (!listing.response.ok()) WarnNotRotated(listing.response.status());
      }
      // The backups of a shared directory then count as this broker's.
      std::ranges::stable_partition(listings, [&](const Listing& one) { return one.broker == name_; });
      const absl::StatusOr<std::vector<v1::Backup>> expired = FindExpired(listings, created, request.keep);
      expired.ok() ? DeleteEach(*record, request.folder, *expired, 0, done) : done(expired.status());
    };
    Gather(*record, list, rotate, /*for_rotation=*/true);
  });
}

void ClusterBackups::DeleteEach(const ClusterRecord& record, const std::string& folder, std::vector<v1::Backup> backups,
                                uint64_t deleted, const Done<uint64_t>& done) {
  if (backups.empty()) return done(deleted);
  const std::string broker = backups.front().broker();
  PeerRequest request;
  request.mutable_remove()->set_folder(folder);
  request.mutable_remove()->set_backup_id(backups.front().backup_id());
  backups.erase(backups.begin());
  const auto proceed = [=, this](const absl::StatusOr<PeerResponse>& response) {
    std::vector<v1::Backup> rest = backups;
    if (!response.ok()) {
      WarnNotRotated(response.status());
      std::erase_if(rest, [&](const v1::Backup& backup) { return backup.broker() == broker; });
    }
    DeleteEach(record, folder, std::move(rest), deleted + (response.ok() ? 1 : 0), done);
  };
  Send(record, broker, std::move(request), proceed, kRotationTimeout);
}

void ClusterBackups::Serve(const PeerRequest& request, PeerDone done) {
  Post([this, request, done = std::move(done)](const absl::StatusOr<ClusterRecord>& record) {
    if (!record.ok()) return done(record.status());
    if (record->cluster == 0 || record->cluster != request.cluster() || request.broker() != name_) {
      return done(
          absl::FailedPreconditionError("the broker at that address has a different name or is not in this cluster"));
    }
    RunLocally(request, done);
  });
}

void ClusterBackups::RunLocally(const PeerRequest& request, const PeerDone& done) {
  if (request.has_list() || request.has_newest()) return done(local_ == nullptr ? PeerResponse() : Read(request));
  if (request.has_last_commit()) return done(ReadLastCommit());
  const auto respond = [done](const absl::StatusOr<v1::Backup>& backup) {
    if (!backup.ok()) return done(backup.status());
    PeerResponse response;
    *response.mutable_backup() = *backup;
    done(response);
  };
  if (!request.has_verify() && !request.has_remove()) return done(absl::UnimplementedError("unknown operation"));
  const absl::Status valid =
      request.has_verify() ? CheckBackupCall(local_, request.verify()) : CheckBackupCall(local_, request.remove());
  if (!valid.ok()) return done(valid);
  request.has_verify() ? local_->Verify(request.verify(), respond) : local_->Delete(request.remove(), respond);
}

absl::StatusOr<PeerResponse> ClusterBackups::Read(const PeerRequest& request) const {
  PeerResponse response;
  if (request.has_list()) {
    RETURN_IF_ERROR(CheckBackupRequest(request.list()));
    ASSIGN_OR_RETURN(*response.mutable_list(), request.list().all_folders()
                                                   ? local_->ReadAllCatalogs()
                                                   : local_->ReadCatalog(request.list().folder()));
    if (!request.for_rotation()) return response;
    ASSIGN_OR_RETURN(const auto worths, local_->ReadWorths(request.list().folder()));
    for (const auto& [id, worth] : worths) (*response.mutable_worths())[id] = std::to_underlying(worth);
    return response;
  }
  const BackupFigures own = local_->figures();
  for (const CorruptBackup& backup : own.corrupt) {
    PeerResponse::Corrupt* out = response.add_corrupt();
    out->set_folder(backup.folder);
    out->set_id(backup.id);
    out->set_create_seconds(backup.create_seconds);
  }
  if (own.last_success != -absl::InfiniteDuration()) {
    response.mutable_newest()->set_age_micros(absl::ToInt64Microseconds(ElapsedNow() - own.last_success));
    response.mutable_newest()->set_bytes(own.last_bytes);
  }
  response.set_complete_seconds(own.freshness.complete);
  response.set_offsite_seconds(own.freshness.offsite);
  response.set_abandoned(own.freshness.abandoned);
  response.set_epoch(own.epoch);
  return response;
}

absl::StatusOr<PeerResponse> ClusterBackups::ReadLastCommit() const {
  if (!is_leader_()) return absl::UnavailableError("it is not the leader; see penstock cluster status");
  if (local_ == nullptr) return NoBackupDir();
  ASSIGN_OR_RETURN(const Applied commit, local_->LastCommit());
  PeerResponse response;
  response.mutable_last_commit()->set_epoch(commit.epoch);
  response.mutable_last_commit()->set_sequence(commit.sequence);
  return response;
}

absl::StatusOr<Applied> ClusterBackups::LeaderCommit() {
  ASSIGN_OR_RETURN(const ClusterRecord record, folder_.ReadRecord());
  const BrokerCard* const leader = record.CardOf(record.leader);
  if (leader == nullptr) return absl::UnavailableError("it has no leader; see penstock cluster status");
  PeerRequest request;
  request.mutable_last_commit();
  const auto outcome = std::make_shared<std::promise<absl::StatusOr<PeerResponse>>>();
  auto received = outcome->get_future();
  Send(record, leader->name, request,
       [outcome](const absl::StatusOr<PeerResponse>& result) { outcome->set_value(result); });
  ASSIGN_OR_RETURN(const PeerResponse response, received.get());
  Applied commit;
  commit.epoch = response.last_commit().epoch();
  commit.sequence = response.last_commit().sequence();
  return commit;
}

void ClusterBackups::Gather(const ClusterRecord& record, const v1::ListBackupsRequest& list, Gathered done,
                            bool for_rotation) {
  PeerRequest request;
  request.set_for_rotation(for_rotation);
  *request.mutable_list() = list;
  const std::string& only = list.broker();
  const std::vector<std::string> brokers = only.empty() ? BrokersOf(record) : std::vector{only};
  const auto listings = std::make_shared<std::vector<Listing>>(brokers.size());
  if (only.empty() && record.cluster == 0) {
    listings->push_back(
        {name_, absl::UnavailableError(
                    fmt::format("broker {} has not joined the cluster and does not know any other brokers", name_))});
  }
  const auto missing = std::make_shared<std::atomic<size_t>>(brokers.size());
  const auto finish = std::make_shared<Gathered>(std::move(done));
  for (size_t i = 0; i < brokers.size(); ++i) {
    (*listings)[i].broker = brokers[i];
    Send(record, brokers[i], request, [listings, missing, finish, i](const absl::StatusOr<PeerResponse>& response) {
      (*listings)[i].response = response;
      if (--*missing == 0) (*finish)(*listings);
    });
  }
}

void ClusterBackups::Create(std::string folder, std::string label, uint32_t keep, Progress progress,
                            Done<v1::CreateBackupResponse> done) {
  if (local_ == nullptr) return done(Annotate(NoBackupDir(), "broker " + name_));
  local_->Create(std::move(folder), std::move(label), keep, std::move(progress), std::move(done));
}

void ClusterBackups::CreateComplete(std::string folder, std::string label, uint32_t keep, Progress progress,
                                    Done<v1::CreateBackupResponse> done) {
  if (local_ == nullptr) return done(Annotate(NoBackupDir(), "broker " + name_));
  local_->CreateComplete(std::move(folder), std::move(label), keep, std::move(progress), std::move(done));
}

void ClusterBackups::List(const v1::ListBackupsRequest& request, Done<v1::ListBackupsResponse> done) {
  Post([this, request, done = std::move(done)](const absl::StatusOr<ClusterRecord>& record) {
    if (!record.ok()) return done(record.status());
    Gather(*record, request, [request, done](const std::vector<Listing>& listings) {
      const absl::Status& first = listings.front().response.status();
      request.broker().empty() || first.ok() ? done(MergeListings(listings)) : done(first);
    });
  });
}

template <class Request>
void ClusterBackups::SendToHolder(const Request& request, const PeerRequest& operation, Done<v1::Backup> done) {
  Post([this, request, operation, done = std::move(done)](const absl::StatusOr<ClusterRecord>& record) {
    if (!record.ok()) return done(record.status());
    const auto send = [this, record, operation, done](const std::string& broker) {
      Send(*record, broker, operation, [broker, done](const absl::StatusOr<PeerResponse>& response) {
        if (!response.ok()) return done(response.status());
        v1::Backup backup = response->backup();
        backup.set_broker(broker);
        done(backup);
      });
    };
    if (!request.broker().empty()) return send(request.broker());
    const bool deletes = operation.has_remove();
    v1::ListBackupsRequest list;
    list.set_folder(request.folder());
    Gather(*record, list, [record, request, deletes, send, done](std::vector<Listing> listings) {
      // In a shared directory the leader is chosen, since a new or corrupt replica cannot prove that it is an owner.
      std::stable_partition(listings.begin(), listings.end(),
                            [&](const Listing& one) { return IsOfLeader(*record, one); });
      const absl::StatusOr<std::string> holder = FindHolder(listings, request.backup_id(), /*needs_all=*/deletes);
      holder.ok() ? send(*holder) : done(holder.status());
    });
  });
}

void ClusterBackups::Verify(const v1::VerifyBackupRequest& request, Done<v1::Backup> done) {
  PeerRequest operation;
  *operation.mutable_verify() = request;
  SendToHolder(request, operation, std::move(done));
}

void ClusterBackups::Delete(const v1::DeleteBackupRequest& request, Done<v1::Backup> done) {
  PeerRequest operation;
  *operation.mutable_remove() = request;
  SendToHolder(request, operation, std::move(done));
}

}  // namespace penstock::broker::backup
