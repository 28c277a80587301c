#include "broker/cluster/replica.h"

#include <algorithm>
#include <utility>

namespace penstock::broker {
namespace {

// A broker with a newer format lets so many others claim first, since it would hand over to them.
constexpr int kTurnsOfOlderFormats = 3;
// Brokers that reach etcd but not each other would take turns at leading for ever, and use up the epochs. Each term
// without a commit doubles a broker's patience, so many times at most.
constexpr int kDoublingsMax = 5;
// A corrupt broker lets so many others claim first. It claims only to pass its log on (repair/succession.h).
constexpr int kTurnsOfIntactBrokers = 6;

void PutCard(const BrokerCard& card, std::vector<BrokerCard>* cards) {
  std::erase_if(*cards, [&](const BrokerCard& other) { return other.id == card.id || other.name == card.name; });
  const auto is_later = [&](const BrokerCard& other) { return other.name > card.name; };
  cards->insert(std::find_if(cards->begin(), cards->end(), is_later), card);
}

}  // namespace

Replica::Replica(const Options& options, EntryLog& log, uint64_t applied, Span now)
    : options_(options),
      log_(log),
      watch_(options.repeat_after),
      epoch_(log.last().epoch),
      counted_(applied),
      synced_(log.last().sequence),
      answered_(now),
      stepped_at_(now),
      still_since_(now) {}

Replica::Output Replica::Step(Span now, uint64_t least_epoch) {
  stalled_for_ = StalledFor(now);
  stepped_at_ = now;
  if (term_) {
    Lead(now);
  } else if (sees_rollback()) {
    if (!watch_.changing()) HaltCluster(now);  // rule 8
  } else if (watch_.state() == RecordWatch::State::kKnown) {
    const bool understands = record().format <= options_.format && record().placement == options_.placement;
    const bool may_claim = HasLastCommit() && understands;  // rule 3
    if (claims_ && may_claim && !watch_.changing() && still_for_ >= Patience()) Claim(record(), least_epoch, now);
    Follow(now);
  }
  if (now >= poll_at_) {
    watch_.Poll(floor(), now);
    poll_at_ = now + options_.beat_every;
  }
  watch_.Send(now, &output_.requests);
  return std::exchange(output_, {});
}

void Replica::OnAnswer(const RecordAnswer& answer, Span now) {
  if (term_ && answer.number == term_->read_request) return OnRead(answer.record, now);
  const RecordWatch::News news = watch_.OnAnswer(answer);
  if (!news.answered) return;
  // While etcd was away, the leader could not give a sign of life either.
  const bool was_away = now - std::exchange(answered_, now) > options_.beat_every + options_.repeat_after;
  stalled_for_ = 0;
  if (news.moved || was_away) still_since_ = now;
  still_for_ = now - still_since_;
  if (term_ && (watch_.state() != RecordWatch::State::kKnown || (news.moved && !news.succeeded))) EndTerm(now);
  if (!news.moved) return;
  if (log_.Has(record().last)) counted_ = std::max(counted_, record().last.sequence);
  if (record().last.epoch == record().epoch) idle_terms_ = 0;
  if (record().epoch > epoch_) {
    epoch_ = record().epoch;
    report_at_ = now;
  }
  if (!news.succeeded) return;
  if (term_) term_->read_window_end = term_->write_started + options_.read_window;
  if (!term_) {
    // The answer may come so late that a later leader has sent entries already.
    if (record().epoch == epoch_) BeginTerm(now);
  } else if (term_->wait == Wait::kRecord) {  // rule 1
    term_->wait = Wait::kNothing;
    term_->has_committed |= record().last.epoch == epoch_;
  }
}

void Replica::OnSynced(const CommitId& last, Span now) {
  if (!log_.Has(last) || last.sequence <= synced_) return;  // it may have been cut meanwhile
  synced_ = last.sequence;
  report_at_ = now;
}

void Replica::CutAfter(uint64_t sequence) {
  log_.CutAfter(sequence);
  synced_ = std::min(synced_, sequence);
}

Replica::Trouble Replica::trouble(Span now) const {
  if (now - answered_ >= options_.failover_after) return Trouble::kNoEtcd;
  if (watch_.state() == RecordWatch::State::kAbsent) return Trouble::kNoRecord;
  if (watch_.state() == RecordWatch::State::kBehind) return Trouble::kRecordBehind;
  if (term_) {
    const bool for_long = term_->wait == Wait::kCopies && now - term_->waits_since >= options_.failover_after;
    return for_long ? Trouble::kNoCopy : Trouble::kNone;
  }
  if (still_for_ < options_.failover_after) return Trouble::kNone;
  if (record().format > options_.format) return Trouble::kNewerFormat;
  return HasLastCommit() ? Trouble::kNone : Trouble::kNoLastCommit;
}

Span Replica::StalledFor(Span now) const {
  const Span gap = now - std::max(stepped_at_, answered_);
  return stalled_for_ + (gap > options_.repeat_after ? gap : 0);
}

bool Replica::was_stalled(Span now) const {
  const Span silence = now - answered_;
  return silence >= options_.failover_after && silence - StalledFor(now) < options_.failover_after;
}

// --- rollbacks of etcd ---

void Replica::SetNoted(const ClusterRecord& noted) {
  noted_ = noted;
  if (noted.halt == Halt::kEnded) epoch_ = std::max(epoch_, noted.epoch);
}

LogPosition Replica::position() const {
  // A leader makes a commit only after the previous one counts.
  const uint64_t sequence = std::max(counted_ + 1, log_.last().sequence) - 1;
  return PositionOf(log_.At(sequence), EpochStartsOf(log_, sequence, noted_.epoch_starts, 1));
}

CommitId Replica::MissingFrom(const ClusterRecord& record) const {
  // A broker that is catching up, perhaps on a new disk, knows of later commits than it has.
  const LogPosition seen = PositionOf(noted_.acknowledged.value_or(noted_.last), noted_.epoch_starts);
  const LogPosition own = position();
  const LogPosition& known = seen.commit.sequence > own.commit.sequence ? seen : own;
  return known.commit.epoch < record.superseded_before || HistoryContains(record, known) ? CommitId() : known.commit;
}

bool Replica::sees_rollback() const {
  const ClusterRecord& found = watch_.found();
  if (watch_.state() == RecordWatch::State::kAbsent) return noted_.cluster != 0;
  if (found.halt == Halt::kEnded || !AreRelated(found, noted_)) return false;
  if (found.halt != Halt::kNone) return MissingFrom(found).sequence > found.halted_at.sequence;
  return watch_.state() == RecordWatch::State::kBehind ? !is_superseded() : found.epoch == stale_epoch_;
}

bool Replica::is_superseded() const {
  const ClusterRecord& found = watch_.found();
  return watch_.state() == RecordWatch::State::kBehind && found.halt == Halt::kNone && AreRelated(found, noted_) &&
         epoch_ < found.superseded_before && !HistoryContains(found, position());
}

void Replica::OnStaleEpoch(uint64_t epoch, Span now) {
  if (!term_ || epoch != led_epoch()) return;
  stale_epoch_ = epoch;
  EndTerm(now);
}

void Replica::HaltCluster(Span now) {
  if (noted_.halt == Halt::kEnded) return watch_.Change(noted_, floor(), now);
  const bool is_lost = watch_.state() == RecordWatch::State::kAbsent;
  const ClusterRecord& old = is_lost ? noted_ : watch_.found();
  const Halt reason = is_lost || old.halt == Halt::kRecordLost ? Halt::kRecordLost : Halt::kRolledBack;
  watch_.Change(HaltedRecord(old, reason, options_.card.name, MissingFrom(old)), floor(), now);
}

// --- following ---

void Replica::OnEntries(const Entries& message, Span now) {
  if (message.epoch < epoch_) return;  // rule 4
  if (watch_.state() == RecordWatch::State::kBehind) return;
  if (term_) EndTerm(now);
  epoch_ = message.epoch;
  gone_epoch_ = 0;
  // A leader that waits for this broker's repair does not change the record.
  if (health_ != StoreHealth::kIntact) {
    still_since_ = now;
    still_for_ = 0;
  }
  if (message.take_over) {
    invited_by_ = message.epoch;
    poll_at_ = now;
  }
  if (!log_.Has(message.before)) {
    missing_ = message.round;
    report_at_ = now;
    return;
  }
  for (const Entry& entry : message.entries) {
    if (log_.Has(entry.id)) continue;
    if (entry.id.sequence <= log_.last().sequence) CutAfter(entry.id.sequence - 1);
    log_.Append(entry);
    // A leader that waits for this follower to catch up does not change the record.
    still_since_ = now;
    still_for_ = 0;
  }
  const uint64_t as_the_leader = message.before.sequence + message.entries.size();
  counted_ = std::max(counted_, std::min(message.counted, as_the_leader));
}

void Replica::OnGone(BrokerId broker) {
  if (broker == record().leader) gone_epoch_ = record().epoch;
}

void Replica::Follow(Span now) {
  if (now < report_at_ || record().leader == options_.self) return;
  // The record says who leads an epoch of which only entries have told so far.
  if (record().epoch < epoch_) return;
  output_.progress = {record().leader,  options_.self,         epoch_,
                      log_.At(synced_), log_.At(applicable()), std::exchange(missing_, 0),
                      health_};
  report_at_ = now + options_.beat_every;
}

// --- claiming ---

Span Replica::Patience() const {
  if (invited_by_ == record().epoch) return 0;
  const bool has_restarted = record().leader == options_.self && record().life != options_.life;
  int turn = options_.format > record().format ? kTurnsOfOlderFormats : 0;
  if (health_ != StoreHealth::kIntact) turn += kTurnsOfIntactBrokers;
  // It must still claim in the end, because it may have the only copy of the last commit.
  if (is_drained()) turn += static_cast<int>(record().brokers.size()) + 1;
  if (has_restarted && turn == 0) return 0;
  for (const BrokerId holder : record().holders) {
    if (holder == options_.self && holder != record().leader) break;
    turn += holder != record().leader && (is_drained() || !record().IsDrained(holder));
  }
  const bool is_gone = gone_epoch_ == record().epoch || (has_restarted && health_ != StoreHealth::kIntact);
  const Span first = is_gone && !is_drained() ? options_.failover_if_gone : options_.failover_after;
  return (first << std::min(idle_terms_, kDoublingsMax)) + turn * options_.claims_apart;
}

bool Replica::Begin(uint64_t least_epoch, Span now) {
  if (watch_.state() != RecordWatch::State::kAbsent || watch_.changing() || record().epoch != 0) return false;
  return BeginAnew(least_epoch, now, {});
}

bool Replica::BeginAnew(uint64_t least_epoch, Span now, const ClusterRecord& origin) {
  if (term_ || watch_.changing() || watch_.state() == RecordWatch::State::kUnknown) return false;
  if (synced_ < log_.last().sequence) return false;  // the tail may have been acknowledged
  ClusterRecord first;
  first.format = options_.format;
  first.last = log_.At(synced_);
  first.holders = {options_.self};
  first.cluster = origin.cluster;
  first.copies = origin.copies;
  first.brokers = origin.brokers;
  first.placement = options_.placement;
  first.epoch_starts = epoch_starts();
  first.previous_cluster = origin.previous_cluster;
  first.superseded_before = origin.superseded_before;
  first.data_loss = origin.data_loss;
  first.drained = origin.drained;
  Claim(std::move(first), least_epoch, now);
  return true;
}

void Replica::Claim(ClusterRecord claim, uint64_t least_epoch, Span now) {
  if (claim.epoch != 0 && claim.epoch < epoch_) return;  // the record has moved on
  claim.epoch = std::max(epoch_ + 1, least_epoch);
  claim.leader = options_.self;
  claim.life = options_.life;
  claim.beat = 0;
  PutCard(options_.card, &claim.brokers);
  watch_.Change(std::move(claim), floor(), now);
}

void Replica::BeginTerm(Span now) {
  CutAfter(record().last.sequence);
  term_.emplace(
      Term{Followers(options_.sending, log_, epoch_), record().brokers, record().copies, now + options_.beat_every});
  term_->data_loss = record().data_loss;
  term_->drained = record().drained;
  term_->format = record().format;
}

void Replica::EndTerm(Span now) {
  idle_terms_ = term_->has_committed ? 0 : idle_terms_ + 1;
  term_.reset();
  watch_.GiveUpChange();
  still_since_ = now;
  still_for_ = 0;
}

// --- leading ---

void Replica::Commit(const Entry& entry, Span now, bool acknowledges) {
  log_.Append(entry);
  term_->acknowledges = acknowledges;
  AwaitWrite(now);
}

void Replica::AwaitWrite(Span now) {
  term_->wait = Wait::kCopies;
  term_->waits_since = now;
  term_->read_request = 0;
}

void Replica::Confirm(Span now) {
  // Data loss is recorded before any response that it may have affected.
  if (term_->data_loss != record().data_loss) return AwaitWrite(now);
  output_.requests.push_back(watch_.NewRead());
  term_->wait = Wait::kRead;
  term_->read_request = output_.requests.back().number;
  term_->read_beat = record().beat;
}

// Rule 9. If the read proves nothing, a write decides.
void Replica::OnRead(const ClusterRecord& found, Span now) {
  const bool is_own = found.epoch == epoch_ && found.life == options_.life && found.beat >= term_->read_beat;
  if (is_own && found.halt == Halt::kNone && now < term_->read_window_end) {
    term_->wait = Wait::kNothing;
  } else if (term_->wait == Wait::kRead) {
    AwaitWrite(now);
  }
}

void Replica::OnProgress(const Progress& progress, Span now) {
  if (!term_ || progress.epoch != epoch_) return;
  const Followers::Follower& follower = term_->followers.OnProgress(progress, now);
  const uint64_t last = record().last.sequence;
  if (follower.state != Followers::Follower::State::kFollows || follower.synced < last) return;
  const auto level = static_cast<uint32_t>(1 + term_->followers.HoldersOf(last).size());
  term_->copies = std::max(term_->copies, std::min(level, options_.copies));
}

void Replica::Meet(const BrokerCard& card) { PutCard(card, &term_->brokers); }

void Replica::Forget(BrokerId broker) {
  std::erase_if(term_->brokers, [&](const BrokerCard& card) { return card.id == broker; });
}

void Replica::SetDrained(const std::string& name, bool drained) {
  if (drained) {
    term_->drained.insert(name);
  } else {
    term_->drained.erase(name);
  }
}

void Replica::RaiseFormat(Span now) {
  term_->format = options_.format;
  term_->beat_at = now;
}

void Replica::LowerCopies(uint32_t copies) { term_->copies = std::min(term_->copies, copies); }

const Followers::Follower* Replica::follower(BrokerId id) const {
  if (!term_) return nullptr;
  const auto found = term_->followers.all().find(id);
  return found == term_->followers.all().end() ? nullptr : &found->second;
}

bool Replica::HearsFollower(Span now) const {
  const auto& followers = term_->followers.all();
  return std::any_of(followers.begin(), followers.end(),
                     [&](const auto& follower) { return now - follower.second.heard < options_.failover_after; });
}

std::vector<BrokerId> Replica::Holders() const {
  std::vector<BrokerId> holders = term_->followers.HoldersOf(log_.last().sequence, WorstHolder());
  holders.insert(holders.begin(), options_.self);
  return holders;
}

// No sign of life is given while a commit waits: so others take over from a leader whose disk hangs, or that reaches
// etcd but no follower.
void Replica::Lead(Span now) {
  term_->followers.Send(counted_, now, &output_.entries);
  const bool needs_write = waits() && term_->wait != Wait::kRead;
  if (watch_.changing() || (!needs_write && now < term_->beat_at)) return;
  // A corrupt leader makes no commits, so only its silence lets brokers that cannot reach it take over.
  if (health_ != StoreHealth::kIntact && !waits() && term_->brokers == record().brokers && !HearsFollower(now)) return;
  ClusterRecord change = record();
  std::vector<BrokerId> holders = Holders();
  const bool has_copies = synced_ == log_.last().sequence && holders.size() >= term_->copies;  // rule 2
  if (has_copies) {
    if (change.last != log_.last()) AdvanceRecord(log_.last(), term_->acknowledges, &change);
    change.holders = std::move(holders);
    change.copies = term_->copies;
  } else if (log_.last() != change.last) {
    return;
  }
  change.brokers = term_->brokers;
  change.data_loss = term_->data_loss;
  change.drained = term_->drained;
  change.format = term_->format;
  ++change.beat;
  watch_.Change(std::move(change), floor(), now);
  if (waits()) term_->wait = Wait::kRecord;
  term_->write_started = now;
  term_->beat_at = now + options_.beat_every;
  poll_at_ = now + 2 * options_.beat_every;  // the answer to the change tells as much
}

void Replica::Renew(Span now) {
  EndTerm(now);
  invited_by_ = epoch_;
}

bool Replica::HandOver(BrokerId to, Span now) {
  const std::vector<BrokerId> level = term_->followers.HoldersOf(record().last.sequence, health_);
  const auto heard = [&](BrokerId id) { return term_->followers.all().at(id).heard; };
  BrokerId next;
  for (const BrokerId id : level) {
    const bool fits = (to.empty() || id == to) && now - heard(id) < options_.failover_after;
    if (fits && (next.empty() || heard(id) > heard(next))) next = id;
  }
  if (next.empty()) return false;
  output_.entries.push_back({next, epoch_, 0, record().last, {}, counted_, /*take_over=*/true});
  EndTerm(now);
  return true;
}

}  // namespace penstock::broker
