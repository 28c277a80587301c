#include "common/task_id.h"

#include <array>

#include "common/random.h"
#include "common/task_uuid.h"

namespace penstock {
namespace {

constexpr std::string_view kDigits = "0123456789abcdefghjkmnpqrstvwxyz";
constexpr int kLength = 13;

constexpr std::array<int8_t, 256> kValues = [] {
  std::array<int8_t, 256> values{};
  for (auto& value : values) value = -1;
  for (size_t i = 0; i < kDigits.size(); ++i) values[static_cast<unsigned char>(kDigits[i])] = static_cast<int8_t>(i);
  return values;
}();

// Each i is a hexadecimal digit of the id, and each x is one of its hash, XORed with the salt and the salt's hash.
constexpr std::string_view kUuidPattern = "xxxxxxxx-xxxx-4xxi-8iii-iiiiiiiiiiii";
constexpr int kUuidHashBits = 56;
constexpr int kSaltShift = 64 - kUuidSaltBits;

std::optional<TaskId> ParseTaskUuid(std::string_view text) {
  if (text.size() != kUuidPattern.size()) return std::nullopt;
  uint64_t value = 0;
  uint64_t hash = 0;
  for (size_t i = 0; i < text.size(); ++i) {
    if (kUuidPattern[i] != 'i' && kUuidPattern[i] != 'x') continue;
    uint64_t& part = kUuidPattern[i] == 'i' ? value : hash;
    part = part << 4 | static_cast<uint64_t>(kValues[static_cast<unsigned char>(text[i])] & 15);
  }
  const uint64_t salt = ((hash << (64 - kUuidHashBits)) ^ MixBits(value)) >> kSaltShift;
  if (SaltedUuid(TaskId(value), salt) != text) return std::nullopt;
  return TaskId(value);
}

}  // namespace

std::string TaskId::ToUuid() const { return SaltedUuid(*this, 0); }

std::string SaltedUuid(TaskId task, uint64_t salt) {
  std::string text(kUuidPattern);
  uint64_t id = task.value();
  uint64_t checksum = MixBits(id);
  if (salt != 0) checksum ^= salt << kSaltShift | MixBits(salt) >> kUuidSaltBits;
  for (char& c : text) {
    if (c != 'i' && c != 'x') continue;
    uint64_t& rest = c == 'i' ? id : checksum;
    c = kDigits[rest >> 60];
    rest <<= 4;
  }
  return text;
}

std::string TaskId::ToString() const {
  std::string text(kLength, '0');
  uint64_t rest = value_;
  for (int i = kLength - 1; i >= 0; --i, rest >>= 5) text[i] = kDigits[rest & 31];
  return text;
}

std::optional<TaskId> TaskId::Parse(std::string_view text) {
  if (text.size() != kLength) return ParseTaskUuid(text);
  uint64_t value = 0;
  for (char c : text) {
    const int digit = kValues[static_cast<unsigned char>(c)];
    if (digit < 0 || value >> 59 != 0) return std::nullopt;
    value = value << 5 | static_cast<uint64_t>(digit);
  }
  return TaskId(value);
}

}  // namespace penstock
