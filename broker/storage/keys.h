#ifndef PENSTOCK_BROKER_STORAGE_KEYS_H_
#define PENSTOCK_BROKER_STORAGE_KEYS_H_

// The keys of everything stored; docs/internals/storage-format.md says what they hold. Numbers are big-endian, so that
// keys sort like them; the first byte is the partition.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "broker/model/types.h"
#include "broker/storage/history_addresses.h"
#include "common/coding.h"

namespace penstock::broker {

class Keys {
 public:
  explicit Keys(uint8_t partition) : partition_(partition) {}

  uint8_t partition() const { return partition_; }

  // Of kMeta, beside "applied" (applied.h).
  std::string Queue(QueueId queue) const { return Make('q', queue.value()); }
  std::string Type(TypeId type) const { return Make('t', type.value()); }
  std::string Session(SessionNumber session) const { return Make('s', session.value()); }
  std::string Schedule(std::string_view name) const { return First('d') + std::string(name); }
  std::string ScheduleProgress(std::string_view name) const { return First('n') + std::string(name); }
  std::string Throttle(std::string_view name) const { return First('l') + std::string(name); }
  std::string Circuit(uint64_t throttle, uint64_t scope) const { return Make('i', throttle, scope); }
  std::string OfApi(ApiRecord kind, std::string_view id) const {
    return First(static_cast<char>(kind)) + std::string(id);
  }
  std::string PinnedCount(QueueId queue, std::string_view release) const {
    return Make('y', queue.value()) + std::string(release);
  }
  std::string IdSalt(BlockId first) const { return Make('z', first.value()); }
  std::string KeyIndexProgress() const { return First('x'); }
  std::string QueueSweep() const { return First('e'); }
  std::string Clock() const { return First('w'); }
  std::string CheckpointPiece(uint64_t sequence, uint32_t piece) const { return Make('k', sequence, piece); }
  std::string CheckpointInUse() const { return First('p'); }

  // Of kBlocks and kDeltas.
  std::string Block(BlockId block) const { return Make(block.value()); }
  std::string Delta(uint64_t sequence) const { return Make(sequence); }

  // Of kTasks.
  std::string BeforeTask(TaskId task) const { return Make(task.value()); }
  std::string TaskRecord(TaskId task) const { return Make(task.value(), 'R'); }
  std::string Attempt(TaskId task, uint32_t number) const { return Make(task.value(), 'A', number); }
  std::string Log(TaskId task, uint32_t record) const { return Make(task.value(), 'L', record); }
  std::string Result(TaskId task) const { return Make(task.value(), 'O'); }
  std::string Spec(TaskId task) const { return Make(task.value(), 'S'); }
  std::string Checkpoint(TaskId task) const { return Make(task.value(), 'P'); }
  std::string OutputHead(TaskId task) const { return Make(task.value(), 'T'); }
  std::string Journal(TaskId task) const { return Make(task.value(), 'J'); }
  // A page of children, a chunk of results or a large value; see core/flows/journals.h.
  std::string JournalPart(TaskId task, uint32_t owner, char kind, uint32_t number) const {
    return Make(task.value(), 'M', owner, kind, number);
  }
  std::string CompactedBlock(BlockId block) const { return Make(TaskId(partition_, block.value(), 0).value(), 'B'); }

  // Of kIndex.
  std::string Timer(LaneId lane, Time due, TaskId task) const { return Make('T', lane.value(), due, task.value()); }
  std::string Expiry(Time time, BlockId block) const { return Make('E', time, block.value()); }
  std::string Unique(QueueId queue, std::string_view unique_key) const {
    std::string key = Make('U', queue.value());
    key += unique_key;
    return key;
  }
  static std::string_view NameOfUnique(std::string_view key) { return key.substr(1 + 1 + 4); }
  // The id is inverted, so that the newest task comes first.
  std::string KeyIndex(uint64_t hash_low, uint32_t hash_high, QueueId queue, TaskId task) const {
    return Make('I', hash_low, hash_high, queue.value(), ~task.value());
  }
  std::string Cache(QueueId queue, std::string_view key) const { return Make('C', queue.value()) + std::string(key); }
  std::string Cursor(std::string_view id) const { return First('K') + std::string(id); }
  std::string Source(std::string_view id) const { return First('H') + std::string(id); }
  std::string Request(uint64_t high, uint64_t low) const { return Make('Q', high, low); }
  std::string Done(QueueId queue, State state, Time end, TaskId task) const {
    return Make('D', queue.value(), state, end, task.value());
  }
  std::string DonePrefix(QueueId queue, State state) const { return Make('D', queue.value(), state); }
  std::string Retention(Time forget, TaskId task) const { return Make('R', forget, task.value()); }
  std::string Finishes(BlockId block) const { return Make('F', block.value()); }
  std::string Outline(BlockId block) const { return Make('o', block.value()); }
  std::string LargeSpec(TaskId task) const { return Make('p', task.value()); }
  std::string Summary(BlockId last) const { return Make('b', last.value()); }
  std::string Producers(BlockId block) const { return Make('P', block.value()); }
  std::string Relation(TaskId owner, TaskId first) const { return Make('L', owner.value(), first.value()); }
  std::string Erasure(TaskId task) const { return Make('Z', task.value()); }
  std::string Uid(std::string_view uid) const { return First('N') + std::string(uid); }
  // See core/output/records.h.
  std::string OutputPart(TaskId stream, char kind, uint64_t position) const {
    return Make('O', stream.value(), kind, position);
  }
  std::string OutputGarbage(TaskId stream) const { return Make('G', stream.value()); }
  std::string JournalWork(TaskId task) const { return Make('W', task.value()); }
  std::string ExpiryList(uint32_t bucket, uint64_t sequence) const { return Make('X', bucket, sequence); }
  std::string BucketBytes(uint32_t bucket, QueueId queue) const { return Make('Y', bucket, queue.value()); }
  std::string Segment(LaneId lane, uint64_t segment) const { return Make('S', lane.value(), segment); }

  // Of kIndex; see core/files/records.h.
  std::string FileExpiry(Time time, std::string_view id) const { return Make('e', time).append(id); }
  std::string File(std::string_view id) const { return First('f').append(id); }
  std::string FileGarbage(TaskId task, char kind) const { return Make('g', task.value(), kind); }
  std::string FileReferences(TaskId task) const { return Make('h', task.value()); }
  std::string FileReference(TaskId task, char kind, std::string_view suffix) const {
    return Make('h', task.value(), kind).append(suffix);
  }

  // Of kFiles.
  std::string FileChunk(std::string_view id, uint32_t index) const {
    std::string key(1, static_cast<char>(partition_));
    key += id;
    PutBig32(&key, index);
    return key;
  }

  // Of kHistory. A bucket has its shared records, then the detached values, then the records of each queue.
  std::string History(const HistoryAddress& address) const {
    std::string key = address.queue.empty()
                          ? Make(address.bucket, address.sequence)
                          : Make(address.bucket, kQueueRecordTag, address.queue.value(), address.sequence);
    if (address.part != 0) PutBig32(&key, address.part);
    return key;
  }
  std::string DetachedResult(uint32_t bucket, TaskId task) const {
    return Make(bucket, kDetachedTag, task.value(), 'O');
  }
  std::string DetachedPayload(uint32_t bucket, TaskId task) const {
    return Make(bucket, kDetachedTag, task.value(), 'P');
  }
  std::string FirstOfBucket(uint32_t bucket) const { return Make(bucket); }
  // The first key past a bucket's records of one queue, or past its shared records.
  std::string PastHistoryOf(uint32_t bucket, QueueId queue) const {
    return queue.empty() ? Make(bucket, kDetachedTag) : Make(bucket, kQueueRecordTag, queue.value() + 1);
  }
  static uint32_t BucketOfHistory(std::string_view key) { return Decoder(key.substr(1)).Big32(); }
  // Nullopt: the key is that of a detached value.
  static std::optional<HistoryAddress> AddressOfHistory(std::string_view key) {
    Decoder decoder(key.substr(1));
    HistoryAddress address{decoder.Big32()};
    if (decoder.rest().starts_with(kDetachedTag)) return std::nullopt;
    if (decoder.rest().starts_with(kQueueRecordTag)) {
      decoder.Byte();
      address.queue = QueueId(decoder.Big32());
    }
    address.sequence = decoder.Big64();
    if (!decoder.done()) address.part = decoder.Big32();
    return address;
  }

  // The first key of a kind, and the first that is past it: bounds of a scan.
  std::string First(char kind) const { return Make(kind); }
  std::string Past(char kind) const { return Make(static_cast<char>(kind + 1)); }
  // The first key past everything of a lane's timers or segments.
  std::string PastLane(char kind, LaneId lane) const { return Make(kind, lane.value() + 1); }
  std::string FirstOfLane(char kind, LaneId lane) const { return Make(kind, lane.value()); }

 private:
  // In place of the first byte of a sequence, which is 0.
  static constexpr char kDetachedTag = 1;
  static constexpr char kQueueRecordTag = 2;

  // The partition, then each number with as many bytes as its type has.
  template <class... Numbers>
  std::string Make(Numbers... numbers) const {
    char key[(1 + ... + sizeof(numbers))] = {static_cast<char>(partition_)};
    char* end = key + 1;
    ((end = WriteBigEndian(end, static_cast<uint64_t>(numbers), sizeof(numbers))), ...);
    return std::string(key, sizeof key);
  }

  const uint8_t partition_;
};

// The key of a timer, taken apart.
struct TimerKey {
  Time due = 0;
  TaskId task;
  LaneId lane = {};
};
inline TimerKey ParseTimerKey(std::string_view key) {
  Decoder decoder(key);
  decoder.Raw(1 + 1);
  const LaneId lane(decoder.Big32());
  return {static_cast<Time>(decoder.Big64()), TaskId(decoder.Big64()), lane};
}

// The bucket whose end is the first at or after `time`; its content is forgotten then.
inline uint32_t BucketOf(Time time) {
  const Time minute = (time + kMinute - 1) / kMinute;
  return minute <= 0 ? 0 : minute >= UINT32_MAX ? UINT32_MAX : static_cast<uint32_t>(minute);
}
inline Time EndOfBucket(uint32_t bucket) { return bucket * kMinute; }

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_STORAGE_KEYS_H_
