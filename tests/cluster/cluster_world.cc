#include "tests/cluster/cluster_world.h"

#include <algorithm>
#include <stdexcept>
#include <utility>

#include "fmt/format.h"

namespace penstock::broker {
namespace {

constexpr Span kWire = 200;
constexpr Span kVeryLate = 4 * kSecond;
constexpr uint64_t kAll = UINT32_MAX;
constexpr size_t kEntryBytes = 100;

}  // namespace

ClusterWorld::ClusterWorld(SimLoop& loop, uint64_t seed, const Weather& weather)
    : loop_(loop), random_(~seed), weather_(weather) {}

ClusterWorld::ClusterWorld(uint64_t seed, const Weather& weather, int brokers, uint32_t copies)
    : own_loop_(std::make_unique<SimLoop>(seed)),
      loop_(*own_loop_),
      random_(~seed),
      weather_(weather),
      size_(brokers),
      wanted_copies_(copies) {
  sending_.message_bytes = 4 * kEntryBytes;
  sending_.window_bytes = 16 * kEntryBytes;
  for (int broker = 0; broker < size_; ++broker) {
    ClusterWorld::NewDisk(broker);
    ClusterWorld::Start(broker);
  }
  Expect(RunUntil([this] { return replica(0)->Begin(0, now()); }), "the cluster can be begun");
}

void ClusterWorld::Run(Span time) {
  RunUntil([] { return false; }, time);
}

bool ClusterWorld::RunUntil(absl::FunctionRef<bool()> is_true, Span limit) {
  const Span end = now() + limit;
  loop_.At(end, [] {});
  try {
    while (problem_.empty() && !is_true()) {
      if (now() >= end) return false;
      loop_.RunOne();
    }
  } catch (const std::out_of_range&) {
    Expect(false, "a replica asks its log only for what it has");
  }
  return problem_.empty();
}

void ClusterWorld::Expect(bool kept, const char* promise) {
  if (!kept && problem_.empty()) problem_ = fmt::format("at {} us it is not true that {}", now(), promise);
}

int ClusterWorld::Find(BrokerId id) const {
  const auto found = std::find_if(brokers_.begin(), brokers_.end(), [id](const Broker& one) { return one.id == id; });
  return found == brokers_.end() ? kNobody : static_cast<int>(found - brokers_.begin());
}

int ClusterWorld::leader() const {
  const int named = Find(record_.leader);
  if (named == kNobody) return kNobody;
  const Broker& broker = brokers_[static_cast<size_t>(named)];
  return broker.replica != nullptr && broker.replica->led_epoch() == record_.epoch ? named : kNobody;
}

Span ClusterWorld::TakeLongestGap() { return std::max(std::exchange(longest_gap_, 0), now() - acknowledged_at_); }

// --- faults ---

void ClusterWorld::NewDisk(int number) {
  Broker& broker = Of(number);
  broker.id = BrokerId(random_.Bits() | 1);
  broker.applied = 0;
  broker.log = std::make_unique<MemoryLog>();
  broker.log->on_cut = [this](const CommitId& id) {
    ++seen_["an entry is cut"];
    Expect(!Counts(id), "no commit that counts is cut from a log");
  };
}

void ClusterWorld::Start(int number) {
  Broker& broker = Of(number);
  if (broker.replica != nullptr) return;
  broker.life = random_.Bits() | 1;
  Replica::Options options;
  options.self = broker.id;
  options.life = broker.life;
  options.format = broker.format;
  options.card = {broker.id, std::to_string(number), "", ""};
  options.copies = wanted_copies_;
  options.sending = sending_;
  if (weather_.unlimited_read_window) options.read_window = kHour;
  broker.replica = std::make_unique<Replica>(options, *broker.log, broker.applied, now());
  Tick(number);
}

void ClusterWorld::Stop(int number, uint64_t unsynced_kept) {
  Broker& broker = Of(number);
  broker.replica = nullptr;
  broker.log->Crash(unsynced_kept);
  broker.work.reset();
  broker.syncing = false;
  broker.paused_until = 0;
}

void ClusterWorld::Kill(int number) {
  Stop(number, kAll);
  for (int other = 0; other < size_; ++other) {
    Carry(number, other, [&, id = Of(number).id](Span when) {
      In(other, 0, when, [id](Broker& broker) { broker.replica->OnGone(id); });
    });
  }
}

void ClusterWorld::PowerOff(int number) {
  Stop(number, random_.Below(2));
  // The store is not synced with each commit.
  Of(number).applied -= random_.Below(std::min<uint64_t>(Of(number).applied, 20) + 1);
}

void ClusterWorld::LoseDisk(int number) {
  Stop(number, 0);
  lost_disks_[Of(number).id] = std::move(Of(number).log);
  NewDisk(number);
}

void ClusterWorld::Pause(int broker, Span time) { Of(broker).paused_until = now() + time; }

void ClusterWorld::HangDisk(int broker, Span time) { Of(broker).disk_hangs_until = now() + time; }

void ClusterWorld::Isolate(int end, bool cut) {
  for (int other = 0; other <= size_; ++other) {
    SetCut(end, other, cut);
    SetCut(other, end, cut);
  }
}

void ClusterWorld::RestoreEtcd(const std::optional<ClusterRecord>& record, int64_t revision) {
  record_ = record.value_or(ClusterRecord());
  revision_ = record ? revision : 0;
  ++etcd_restores_;
}

// --- a broker's process ---

void ClusterWorld::In(int number, uint64_t life, Span when, std::function<void(Broker&)> action) {
  loop_.At(when, [this, number, life, action = std::move(action)]() mutable {
    Broker& broker = Of(number);
    if (broker.replica == nullptr || (life != 0 && life != broker.life)) return;
    if (now() < broker.paused_until) return In(number, broker.life, broker.paused_until, std::move(action));
    action(broker);
    Turn(number);
  });
}

void ClusterWorld::Tick(int number) {
  In(number, Of(number).life, now() + random_.Between(Replica::kStepEvery / 2, Replica::kStepEvery),
     [this, number](Broker&) { Tick(number); });
}

void ClusterWorld::Turn(int number) {
  Broker& broker = Of(number);
  Apply(broker);
  Acknowledge(broker);
  if (broker.replica->led_epoch() != 0) Lead(broker);
  Send(number, broker.replica->Step(now(), 0));
  Sync(number);
}

void ClusterWorld::Apply(Broker& broker) {
  while (broker.applied < broker.replica->applicable()) {
    const CommitId id = broker.log->At(++broker.applied);
    Expect(Counts(id), "a store has only commits that count");
    Expect(broker.log->HasSynced(id), "a store is not ahead of its log");
  }
}

void ClusterWorld::Acknowledge(Broker& broker) {
  if (!broker.work) return;
  if (broker.replica->led_epoch() != broker.work->epoch) {
    ++seen_[broker.work->commit && Counts(*broker.work->commit) ? "an unknown outcome counts" : "a leader is deposed"];
    broker.work.reset();
    return;
  }
  if (broker.replica->waits()) return;
  const Work work = *std::exchange(broker.work, std::nullopt);
  Expect(!work.outdated, "no invalidated result is served");
  Expect(last_change_[work.epoch] > work.etcd_changes, "who acknowledges has led after it was asked");
  broker.work_at = now() + random_.About(weather_.between_commits / 2);
  In(Find(broker.id), broker.life, broker.work_at, [](Broker&) {});
  if (!work.commit) {
    ++seen_["confirmed lookups"];
    return;
  }
  Expect(Counts(*work.commit), "what is acknowledged counts");
  Expect(broker.applied == work.commit->sequence, "what is acknowledged is in the leader's store");
  ++acknowledged_;
  longest_gap_ = std::max(longest_gap_, now() - std::exchange(acknowledged_at_, now()));
}

void ClusterWorld::Lead(Broker& broker) {
  const uint64_t epoch = broker.replica->led_epoch();
  Expect(leaders_.try_emplace(epoch, broker.life).first->second == broker.life, "one process leads an epoch");
  if (broker.work || now() < broker.work_at) return;
  Expect(broker.applied == broker.log->last().sequence, "a leader's store has all of its log");
  if (hand_over_ && broker.replica->HandOver(*hand_over_ == kNobody ? BrokerId() : Of(*hand_over_).id, now())) {
    ++seen_["a leader resigns"];
    hand_over_.reset();
    return;
  }
  if (broker.replica->record().format < broker.format) return broker.replica->RaiseFormat(now());
  if (std::exchange(renew_, false)) return broker.replica->Renew(now());
  broker.work = Work{epoch, std::nullopt, etcd_changes_};
  if (random_.OneIn(weather_.lookup_one_in)) {
    broker.work->outdated = broker.applied < counted_.back().sequence;
    if (broker.work->outdated) ++seen_["lookups in an outdated store"];
    return broker.replica->Confirm(now());
  }
  const Entry entry = NextEntry(broker.log->last(), epoch, random_.Bits(), kEntryBytes);
  broker.work->commit = entry.id;
  broker.replica->Commit(entry, now());
}

void ClusterWorld::Sync(int number) {
  Broker& broker = Of(number);
  if (broker.syncing || broker.log->synced() == broker.log->last().sequence) return;
  broker.syncing = true;
  const Span done = std::max(now(), broker.disk_hangs_until) + random_.About(weather_.sync);
  In(number, broker.life, done, [this, last = broker.log->last()](Broker& same) {
    same.syncing = false;
    same.log->Sync(last);
    same.replica->OnSynced(last, now());
  });
}

// --- the network, and etcd ---

void ClusterWorld::Carry(int from, int to, absl::FunctionRef<void(Span)> arrive) {
  if (to == kNobody || cut_[static_cast<size_t>(from)][static_cast<size_t>(to)]) return;
  if (random_.Percent(weather_.lost)) return;
  const auto delay = [&](double late) { return random_.Percent(late) ? random_.Between(0, kVeryLate) : kWire; };
  arrive(now() + delay(weather_.late));
  if (random_.Percent(weather_.repeated)) arrive(now() + delay(50));
}

void ClusterWorld::Send(int from, Replica::Output output) {
  for (const Entries& message : output.entries) {
    const int to = Find(message.to);
    Carry(from, to, [&](Span when) {
      In(to, 0, when, [this, message](Broker& broker) {
        if (broker.id == message.to) broker.replica->OnEntries(message, now());
      });
    });
  }
  if (output.progress) {
    const int to = Find(output.progress->to);
    Carry(from, to, [&](Span when) {
      In(to, 0, when, [this, progress = *output.progress](Broker& broker) {
        if (broker.id == progress.to) broker.replica->OnProgress(progress, now());
      });
    });
  }
  for (const RecordRequest& request : output.requests) {
    Carry(from, size_, [&](Span when) {
      loop_.At(when + random_.About(weather_.sync),
               [this, from, life = Of(from).life, restores = etcd_restores_, request] {
                 if (restores != etcd_restores_) return;
                 const RecordAnswer answer = request.read_only ? Read(request, life) : Transact(request);
                 Carry(size_, from, [&](Span back) {
                   In(from, life, back, [this, answer](Broker& broker) { broker.replica->OnAnswer(answer, now()); });
                 });
               });
    });
  }
}

RecordAnswer ClusterWorld::Transact(const RecordRequest& request) {
  if (request.change && request.if_revision == revision_) {
    JudgeChange(*request.change);
    record_ = *request.change;
    last_written_[record_.life] = record_;
    last_change_[record_.epoch] = ++etcd_changes_;
    ++revision_;
  } else if (request.change && *request.change != record_ && request.change->beat == 0) {
    ++seen_["a claim fails"];
  }
  return {request.number, revision_, record_};
}

RecordAnswer ClusterWorld::Read(const RecordRequest& request, uint64_t life) {
  last_change_[record_.epoch] = ++etcd_changes_;
  return {request.number, revision_, weather_.stale_reads ? last_written_.at(life) : record_};
}

void ClusterWorld::JudgeChange(const ClusterRecord& change) {
  Expect(change.version() > record_.version(), "the record never goes back");
  Expect(change.format >= record_.format, "the format never goes back");
  const auto has_last = [&](BrokerId id) {
    const int broker = Find(id);
    return (broker == kNobody ? lost_disks_.at(id) : Of(broker).log)->HasSynced(change.last);
  };
  Expect(has_last(change.leader), "the leader has the last commit on disk");
  Expect(std::all_of(change.holders.begin(), change.holders.end(), has_last), "holders have the last commit on disk");
  Expect(change.holders.size() >= change.copies, "the last commit has its copies");
  if (change.last == counted_.back()) return;
  Expect(change.epoch == record_.epoch && change.last.sequence == counted_.size(), "commits count one after the other");
  const int leader = Find(change.leader);
  const MemoryLog& log = leader == kNobody ? *lost_disks_.at(change.leader) : *Of(leader).log;
  Expect(log.Has(counted_.back()), "a commit follows the one that counted before");
  counted_.push_back(change.last);
}

}  // namespace penstock::broker
