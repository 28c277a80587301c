#ifndef PENSTOCK_BROKER_MODEL_SETTING_SET_H_
#define PENSTOCK_BROKER_MODEL_SETTING_SET_H_

#include <cstdint>

namespace penstock::broker {

// The queue settings that can be chosen separately. The numbers are stored.
enum class Setting : uint8_t {
  kDurability,
  kMaxAttempts,
  kInitialBackoff,
  kMultiplier,
  kMaxBackoff,
  kJitter,
  kBackoff,
  kResultRetention,
  kDeadRetention,
  kRunTimeout,
  kDeadKeyPolicy,
  kGroupWeights,
  kMaxWaiting,
  kMaxWaitingBytes,
  kOverflowPolicy,
  kCancelledRetention,
  kKeepInput,
  kMaxCrashes,
  kLateThreshold,
  kDeadLetterQueue,
  kEventQueue,
  kEventStates,
  kEventResults,
  kMaxStoredBytes,
  kMaxRetention,
};
inline constexpr int kSettingCount = static_cast<int>(Setting::kMaxRetention) + 1;

struct SettingSet {
  uint64_t bits = 0;

  static SettingSet All() { return {(uint64_t{1} << kSettingCount) - 1}; }
  static SettingSet Of(Setting setting) { return {uint64_t{1} << static_cast<int>(setting)}; }

  bool empty() const { return bits == 0; }
  bool Has(Setting setting) const { return HasAny(Of(setting)); }
  bool HasAny(SettingSet other) const { return (bits & other.bits) != 0; }
  void operator|=(SettingSet other) { bits |= other.bits; }
  void operator|=(Setting setting) { *this |= Of(setting); }
  void operator-=(SettingSet other) { bits &= ~other.bits; }
  void operator-=(Setting setting) { *this -= Of(setting); }

  template <class Visit>
  void ForEach(Visit visit) const {
    for (int i = 0; i < kSettingCount; ++i) {
      if (Has(static_cast<Setting>(i))) visit(static_cast<Setting>(i));
    }
  }

  friend bool operator==(const SettingSet&, const SettingSet&) = default;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_MODEL_SETTING_SET_H_
