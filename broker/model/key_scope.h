#ifndef PENSTOCK_BROKER_MODEL_KEY_SCOPE_H_
#define PENSTOCK_BROKER_MODEL_KEY_SCOPE_H_

// Two tasks of a queue are duplicates if they have the same unique key, type and group. The core stores these three as
// one name, separated by a byte that UTF-8 never contains. The keys of SQS messages and of formats 3 to 6 are stored
// without a scope.

#include <compare>
#include <optional>
#include <string>
#include <string_view>

namespace penstock::broker {

inline constexpr char kScopeSeparator = '\xff';

struct KeyScope {
  std::string type;
  std::string group;  // empty: none

  friend auto operator<=>(const KeyScope&, const KeyScope&) = default;
};

struct ScopeFilter {
  std::string type = {};                  // empty: any
  std::optional<std::string> group = {};  // absent: any

  bool exact() const { return !type.empty() && group; }
  bool Matches(const KeyScope& scope) const {
    return (type.empty() || type == scope.type) && (!group || *group == scope.group);
  }
};

inline std::string ScopedKey(std::string_view key, std::string_view type, std::string_view group) {
  std::string name;
  name.reserve(key.size() + type.size() + group.size() + 2);
  name.append(key).append(1, kScopeSeparator).append(type).append(1, kScopeSeparator).append(group);
  return name;
}

inline bool IsScoped(std::string_view name) { return name.find(kScopeSeparator) != std::string_view::npos; }

inline std::string_view KeyOfName(std::string_view name) { return name.substr(0, name.find(kScopeSeparator)); }

inline std::optional<KeyScope> ScopeOfName(std::string_view name) {
  const size_t first = name.find(kScopeSeparator);
  const size_t last = name.rfind(kScopeSeparator);
  if (first == last) return std::nullopt;
  return KeyScope{std::string(name.substr(first + 1, last - first - 1)), std::string(name.substr(last + 1))};
}

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_MODEL_KEY_SCOPE_H_
