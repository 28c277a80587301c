#ifndef PENSTOCK_CLIENT_TYPED_JSON_VALUE_H_
#define PENSTOCK_CLIENT_TYPED_JSON_VALUE_H_

// The codec of numbers, containers, and structs with to_json and from_json. Applications include client/json.h.

#include <algorithm>
#include <cmath>
#include <exception>
#include <set>
#include <string>
#include <string_view>

#include "client/typed/codec.h"
#include "nlohmann/json.hpp"

namespace penstock::internal {

// Whether `text` is a string that spells `value`, as "12" does 12.
template <class Json>
bool Spells(const Json& text, const Json& value) {
  return text.is_string() && !value.is_string() &&
         Json::parse(text.template get_ref<const std::string&>(), nullptr, /*allow_exceptions=*/false) == value;
}

// Whether `sent` became a scalar of another kind and value, as true does in an int, or a number in an enum with names.
template <class Json>
bool ChangesKind(const Json& sent, const Json& kept) {
  if (sent.is_null() || kept.is_null() || kept.is_structured()) return false;
  return std::string_view(sent.type_name()) != kept.type_name() && !Spells(sent, kept) && !Spells(kept, sent);
}

// Whether a string changed. That may be an unknown name that became the first enumerator, or only a normalized date.
template <class Json>
bool ChangesString(const Json& sent, const Json& kept) {
  const auto text = [](const Json& value) {
    return value.is_null() ? std::string_view() : std::string_view(value.template get_ref<const std::string&>());
  };
  return (sent.is_string() || sent.is_null()) && (kept.is_string() || kept.is_null()) && text(sent) != text(kept);
}

// Returns the path of the first value of `sent` that `kept` lacks or has as another string, or an empty string.
template <class Json>
std::string FindDropped(const Json& sent, const Json& kept) {
  if (ChangesString(sent, kept)) return ": the C++ type changes this value";
  if (sent.is_object() && kept.is_object()) {
    for (auto item = sent.begin(); item != sent.end(); ++item) {
      const auto other = kept.find(item.key());
      if (other == kept.end() && item->empty()) continue;  // to_json may omit null and empty containers
      if (other == kept.end()) return "/" + item.key();
      if (std::string path = FindDropped(*item, *other); !path.empty()) return path.insert(0, "/" + item.key());
    }
  } else if (sent.is_array() && kept.is_array() && sent.size() == kept.size()) {
    for (size_t i = 0; i < sent.size(); ++i) {
      std::string path = FindDropped(sent[i], kept[i]);
      if (path.empty()) continue;
      if (std::find(kept.begin(), kept.end(), sent[i]) != kept.end()) return "";  // reordered
      return path.insert(0, "/" + std::to_string(i));
    }
  }
  return "";
}

// nlohmann::json silently truncates numbers that do not fit their C++ type. Returns "/path: problem" for the first
// such number or change of kind, or an empty string. Other differences, as in a set that sorts its items, are not
// errors.
template <class Json>
std::string FindNarrowed(const Json& sent, const Json& kept) {
  if (sent.is_number() && kept.is_number()) {
    const auto before = sent.template get<long double>();
    const auto after = kept.template get<long double>();
    const bool narrowed = kept.is_number_float() ? std::isinf(after) : IsNarrowedInteger(before, after);
    return narrowed ? ": " + sent.dump() + " does not fit the C++ type" : "";
  }
  if (ChangesKind(sent, kept)) return std::string(": must be ") + kept.type_name() + ", but is " + sent.type_name();
  if (sent.is_object() && kept.is_object()) {
    for (auto item = sent.begin(); item != sent.end(); ++item) {
      const auto other = kept.find(item.key());
      if (other == kept.end()) continue;
      if (std::string problem = FindNarrowed(*item, *other); !problem.empty())
        return problem.insert(0, "/" + item.key());
    }
  } else if (sent.is_array() && kept.is_array() && sent.size() == kept.size()) {
    for (size_t i = 0; i < sent.size(); ++i) {
      std::string problem = FindNarrowed(sent[i], kept[i]);
      if (problem.empty()) continue;
      const auto matches = [&](const Json& other) { return other == sent[i] && FindNarrowed(sent[i], other).empty(); };
      if (std::any_of(kept.begin(), kept.end(), matches)) return "";  // reordered, so positions cannot be compared
      return problem.insert(0, "/" + std::to_string(i));
    }
  }
  return "";
}

// Finds a name that NLOHMANN_JSON_SERIALIZE_ENUM has turned into its first enumerator. A type may also normalize a
// string, such as a date. So a changed string is an unknown name only if a meaningless one has the same effect.
template <class T>
class UnknownEnumFinder {
 public:
  using Json = nlohmann::json;

  // Returns "/path: name", or an empty string. `kept` is `sent` after a conversion to T and back.
  static std::string Find(const Json& sent, const Json& kept) {
    return UnknownEnumFinder(sent, kept).Visit(sent, kept, Json::json_pointer(), "");
  }

 private:
  UnknownEnumFinder(const Json& sent, const Json& kept) : sent_(sent), kept_(kept) {}

  // `field` is the path without array indexes.
  std::string Visit(const Json& sent, const Json& kept, const Json::json_pointer& path, const std::string& field) {
    if (sent.is_string() && ChangesString(sent, kept)) return Probe(sent, path, field);
    std::string found;
    if (sent.is_object() && kept.is_object()) {
      for (auto item = sent.begin(); item != sent.end() && found.empty(); ++item) {
        const auto other = kept.find(item.key());
        if (other == kept.end() || *other == *item) continue;
        found = Visit(*item, *other, path / item.key(), field + "/" + item.key());
      }
    } else if (sent.is_array() && kept.is_array()) {
      const std::set<Json> items(kept.begin(), kept.end());  // a set reorders and merges its items
      for (size_t i = 0; i < sent.size() && found.empty(); ++i) {
        if (items.contains(sent[i])) continue;
        if (sent.size() == kept.size()) {
          found = Visit(sent[i], kept[i], path / i, field);
        } else if (sent[i].is_string()) {
          found = Probe(sent[i], path / i, field);
        }
      }
    }
    return found;
  }

  std::string Probe(const Json& name, const Json::json_pointer& path, const std::string& field) {
    if (!probed_.insert(field).second) return "";  // each probe converts the whole value
    Json changed = sent_;
    changed[path] = "~no such name~";
    try {
      if (Json(changed.template get<T>()) != kept_) return "";
    } catch (const std::exception&) {
      return "";  // the type validates this string, and has accepted the original
    }
    return (path.empty() ? "/" : path.to_string()) + ": " + name.dump();
  }

  const Json& sent_;
  const Json& kept_;
  std::set<std::string> probed_;
};

template <class T>
concept WritesJson = std::is_constructible_v<nlohmann::json, const T&>;
template <class T>
concept ReadsJson = requires(const nlohmann::json& json) {
  json.template get<T>();
};
// A pointer or a view would outlive the document that it was read from.
template <class T>
concept JsonValue = !std::is_pointer_v<T> && !std::is_same_v<T, std::string_view> && (WritesJson<T> || ReadsJson<T>);

template <JsonValue T>
struct FallbackCodec<T> {
  static absl::StatusOr<StepValue> Encode(const T& value) {
    try {
      return ValueCodec<nlohmann::json>::Encode(nlohmann::json(value));
    } catch (const std::exception& error) {
      return absl::InvalidArgumentError(std::string("the value has no JSON form: ") + error.what());
    }
  }

  // An unknown enum name is an error, unless `unknown` is given. That check and the one of numbers need to_json.
  static absl::StatusOr<T> Decode(std::string_view data, std::string_view content_type,
                                  UnknownData* unknown = nullptr) {
    const absl::StatusOr<nlohmann::json> json = ParseJson<nlohmann::json>(data, content_type);
    if (!json.ok()) return json.status();
    absl::StatusOr<T> value = Convert(*json, unknown);
    if (!value.ok() && json->is_null()) {
      // "No arguments" suits a struct whose fields all have defaults.
      if (absl::StatusOr<T> defaults = Convert(nlohmann::json::object(), nullptr); defaults.ok()) return defaults;
    }
    return value;
  }

 private:
  static absl::StatusOr<T> Convert(const nlohmann::json& json, [[maybe_unused]] UnknownData* unknown) {
    try {
      T value = json.get<T>();
      if constexpr (WritesJson<T>) {
        const nlohmann::json kept(value);
        const std::string problem = FindNarrowed(json, kept);
        if (!problem.empty()) return absl::InvalidArgumentError("value" + problem);
        if (json == kept) return value;
        std::string name = UnknownEnumFinder<T>::Find(json, kept);
        if (unknown != nullptr) {
          *unknown = {FindDropped(json, kept), std::move(name)};
          if (unknown->field.starts_with(':')) unknown->field.insert(0, "/");
        } else if (!name.empty()) {
          return absl::InvalidArgumentError("the value has an unknown enum name (" + name + "); update the C++ type");
        }
      }
      return value;
    } catch (const std::exception& error) {
      return absl::InvalidArgumentError(std::string("the value does not match the C++ type: ") + error.what());
    }
  }
};

}  // namespace penstock::internal

#endif  // PENSTOCK_CLIENT_TYPED_JSON_VALUE_H_
