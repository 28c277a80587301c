#ifndef PENSTOCK_BROKER_STORAGE_HISTORY_ADDRESSES_H_
#define PENSTOCK_BROKER_STORAGE_HISTORY_ADDRESSES_H_

// A block lists the history records that have its tasks, each with the range of slots that it may have.
//
//   addresses = [0:1 1:1 entry+]
//   entry     = signed(sequence - before) flags-and-first-slot:2 [signed(bucket - before) varint(queue) varint(part)]
//               [last slot:2]
//   flags:      0x4000 bucket, queue and part follow; 0x8000 the last slot follows. Before the first, all are 0.
//
// The entries of older formats cover all slots:
//
//   Formats 4 to 6: [0:1 (signed(bucket - before) signed(sequence - before))+]
//   Format 3:       (varint(bucket) varint(sequence))*, which never begins with 0

#include <compare>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "absl/status/statusor.h"
#include "broker/model/types.h"

namespace penstock::broker {

// Names a record of Family::kHistory. Addresses sort like their keys.
struct HistoryAddress {
  uint32_t bucket = 0;
  uint64_t sequence = 0;  // of the commit
  QueueId queue = {};     // empty: the record is shared by several queues
  uint32_t part = 0;

  friend bool operator==(const HistoryAddress&, const HistoryAddress&) = default;
  friend auto operator<=>(const HistoryAddress& a, const HistoryAddress& b) {
    return std::tuple(a.bucket, a.queue.value(), a.sequence, a.part) <=>
           std::tuple(b.bucket, b.queue.value(), b.sequence, b.part);
  }
};

// With many lanes nearly every task adds an entry, and the blocks of a whole backlog can have such a list in memory.
// Most entries therefore take three bytes.
class AddressList {
 public:
  // DataLoss if the list is corrupt.
  static absl::StatusOr<AddressList> Decode(std::string_view body);

  void Add(const HistoryAddress& address, uint32_t slot);
  bool empty() const { return body_.empty(); }
  // The records that may have the slot's task.
  std::vector<HistoryAddress> Find(uint32_t slot) const;
  // 0 if the list is empty.
  uint32_t LastBucket() const;
  // The list as a Finishes key and a checkpoint store it.
  const std::string& body() const { return body_; }

 private:
  void Append(const HistoryAddress& address, uint32_t slot);

  std::string body_;
  // Of the last entry:
  HistoryAddress last_;
  uint32_t slots_offset_ = 0;
  uint16_t first_slot_ = 0;
  uint16_t last_slot_ = 0;
};

// The sorted, distinct records that may have the slot's task, or any task. DataLoss if the list is corrupt.
absl::StatusOr<std::vector<HistoryAddress>> DecodeAddresses(std::string_view body,
                                                            std::optional<uint32_t> slot = std::nullopt);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_STORAGE_HISTORY_ADDRESSES_H_
