#include "broker/cluster/record_watch.h"

namespace penstock::broker {

void RecordWatch::Poll(const Floor& floor, Span now) {
  if (!poll_) poll_ = Asked{{next_number_++, 0, std::nullopt}, floor, record_.version(), now};
}

void RecordWatch::Change(ClusterRecord change, const Floor& floor, Span now) {
  change_ = Asked{{next_number_++, revision_, std::move(change)}, floor, record_.version(), now};
}

RecordWatch::News RecordWatch::OnAnswer(const RecordAnswer& answer) {
  std::optional<Asked>& slot = change_ && change_->request.number == answer.number ? change_ : poll_;
  if (!slot || slot->request.number != answer.number) return {};
  const ClusterRecord& record = answer.record;
  const bool behind = record.version() < slot->version || record.epoch < slot->floor.epoch ||
                      record.halt != Halt::kNone || !HistoryContains(record, slot->floor.position);
  News news{.answered = true, .succeeded = change_ && change_->request.change == record};
  slot.reset();
  if (answer.revision == 0 || behind) {
    // A change of the record that has gone must not be repeated. One that is to replace what was found waits on.
    if (state_ == State::kKnown) change_.reset();
    state_ = answer.revision == 0 ? State::kAbsent : State::kBehind;
    found_ = record;
    revision_ = answer.revision;
    return news;
  }
  if (record.version() < record_.version()) return {.answered = true};
  news.moved = record != record_;
  // A poll that is under way may still tell of what this record has replaced.
  if (std::exchange(state_, State::kKnown) != State::kKnown) poll_.reset();
  record_ = record;
  revision_ = answer.revision;
  // A change of the record before this one has succeeded, or never will.
  if (news.moved) change_.reset();
  return news;
}

void RecordWatch::Send(Span now, std::vector<RecordRequest>* out) {
  for (std::optional<Asked>* slot : {&change_, &poll_}) {
    if (!*slot || now < (*slot)->send_at) continue;
    out->push_back((*slot)->request);
    (*slot)->send_at = now + repeat_after_;
  }
}

}  // namespace penstock::broker
