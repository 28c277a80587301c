#include "broker/storage/history_addresses.h"

#include <algorithm>

#include "absl/status/status.h"
#include "common/coding.h"
#include "common/status.h"

namespace penstock::broker {
namespace {

// In formats 4 to 6, these bytes would begin with bucket -1.
constexpr std::string_view kAddressListMark("\0\1", 2);
constexpr uint32_t kLastSlot = TaskId::kSlotsMax - 1;
constexpr uint32_t kHasRecordName = 0x4000;
constexpr uint32_t kHasLastSlot = 0x8000;
static_assert(kLastSlot < kHasRecordName);

// Calls `visit` with each entry's address, first slot and last slot.
template <class Visit>
absl::Status VisitAddresses(std::string_view body, Visit visit) {
  const bool has_slots = body.starts_with(kAddressListMark);
  const bool has_differences = body.starts_with('\0');
  Decoder decoder(body.substr(has_slots ? kAddressListMark.size() : size_t{has_differences}));
  const auto next = [&](uint64_t before) {
    return has_differences ? before + static_cast<uint64_t>(decoder.Signed()) : decoder.Varint();
  };
  HistoryAddress address;
  while (decoder.ok() && !decoder.done()) {
    if (!has_slots) address.bucket = static_cast<uint32_t>(next(address.bucket));
    address.sequence = next(address.sequence);
    uint32_t first = 0;
    uint32_t last = kLastSlot;
    if (has_slots) {
      const auto head = static_cast<uint32_t>(decoder.BigEndian(2));
      if ((head & kHasRecordName) != 0) {
        address.bucket = static_cast<uint32_t>(next(address.bucket));
        address.queue = QueueId(static_cast<uint32_t>(decoder.Varint()));
        address.part = static_cast<uint32_t>(decoder.Varint());
      }
      first = head & kLastSlot;
      last = (head & kHasLastSlot) != 0 ? static_cast<uint32_t>(decoder.BigEndian(2)) & kLastSlot : first;
    }
    if (decoder.ok()) visit(address, first, last);
  }
  return decoder.ok() ? absl::OkStatus() : absl::DataLossError("a list of history addresses is corrupt");
}

}  // namespace

absl::StatusOr<AddressList> AddressList::Decode(std::string_view body) {
  AddressList list;
  RETURN_IF_ERROR(VisitAddresses(body, [&list](const HistoryAddress& address, uint32_t first, uint32_t last) {
    list.Add(address, first);
    list.Add(address, last);
  }));
  return list;
}

void AddressList::Add(const HistoryAddress& address, uint32_t slot) {
  if (empty() || address != last_) return Append(address, slot);
  if (first_slot_ <= slot && slot <= last_slot_) return;
  const bool is_single = first_slot_ == last_slot_;
  if (is_single) body_.append(2, '\0');
  if (is_single || slot < first_slot_) {
    first_slot_ = std::min(first_slot_, static_cast<uint16_t>(slot));
    const uint32_t flags = (static_cast<uint8_t>(body_[slots_offset_]) << 8U & kHasRecordName) | kHasLastSlot;
    WriteBigEndian(&body_[slots_offset_], flags | first_slot_, 2);
  }
  last_slot_ = std::max(last_slot_, static_cast<uint16_t>(slot));
  WriteBigEndian(&body_[body_.size() - 2], last_slot_, 2);
}

void AddressList::Append(const HistoryAddress& address, uint32_t slot) {
  char entry[kAddressListMark.size() + 5 * kVarintBytesMax];
  char* end = entry + (empty() ? kAddressListMark.copy(entry, kAddressListMark.size()) : 0);
  end = WriteVarint(end, ZigZag(static_cast<int64_t>(address.sequence - last_.sequence)));
  slots_offset_ = static_cast<uint32_t>(body_.size() + static_cast<size_t>(end - entry));
  const bool has_name = address.bucket != last_.bucket || address.queue != last_.queue || address.part != last_.part;
  end = WriteBigEndian(end, (has_name ? kHasRecordName : 0) | slot, 2);
  if (has_name) {
    end = WriteVarint(end, ZigZag(int64_t{address.bucket} - last_.bucket));
    end = WriteVarint(WriteVarint(end, address.queue.value()), address.part);
  }
  body_.append(entry, static_cast<size_t>(end - entry));
  last_ = address;
  first_slot_ = last_slot_ = static_cast<uint16_t>(slot);
}

std::vector<HistoryAddress> AddressList::Find(uint32_t slot) const { return *DecodeAddresses(body_, slot); }

uint32_t AddressList::LastBucket() const {
  uint32_t bucket = 0;
  const auto raise = [&bucket](const HistoryAddress& address, uint32_t, uint32_t) {
    bucket = std::max(bucket, address.bucket);
  };
  VisitAddresses(body_, raise).IgnoreError();  // Add has encoded it
  return bucket;
}

absl::StatusOr<std::vector<HistoryAddress>> DecodeAddresses(std::string_view body, std::optional<uint32_t> slot) {
  std::vector<HistoryAddress> addresses;
  RETURN_IF_ERROR(VisitAddresses(body, [&](const HistoryAddress& address, uint32_t first, uint32_t last) {
    if (!slot || (first <= *slot && *slot <= last)) addresses.push_back(address);
  }));
  std::ranges::sort(addresses);
  addresses.erase(std::ranges::unique(addresses).begin(), addresses.end());
  return addresses;
}

}  // namespace penstock::broker
