#include "client/cli/queue_resets.h"

#include <map>
#include <set>
#include <string_view>
#include <vector>

#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "client/cli/arguments.h"
#include "fmt/format.h"

namespace penstock::cli {
namespace {

constexpr std::string_view kResetPrefix = "settings.";
constexpr std::string_view kOneWeight = "group-weight.";

std::string OptionOfSetting(const std::string& path) {
  if (path == "group_weights") return "group-weight";
  return absl::StrReplaceAll(path, {{"retry_policy.", ""}, {"include_", ""}, {".", "-"}, {"_", "-"}});
}

// The paths of all settings and of their fields, by the name of the option.
std::map<std::string, std::string> SettingsByOption() {
  std::map<std::string, std::string> paths;
  const auto add = [&](const std::string& prefix, const google::protobuf::Descriptor* message) {
    for (int i = 0; i < message->field_count(); ++i) {
      const std::string path = prefix + std::string(message->field(i)->name());
      paths[OptionOfSetting(path)] = path;
    }
  };
  add("", v1::QueueSettings::descriptor());
  add("retry_policy.", v1::RetryPolicy::descriptor());
  add("events.", v1::EventSettings::descriptor());
  return paths;
}

// Empty if there is no such setting.
std::string PathToReset(const std::string& name) {
  if (name.starts_with(kOneWeight) && name.size() > kOneWeight.size()) {
    return "group_weights." + name.substr(kOneWeight.size());
  }
  return SettingsByOption()[OptionOfSetting(name)];
}

}  // namespace

void AddResetOption(CLI::App& command, v1::UpdateQueueRequest* out) {
  const auto reset = [out](const std::string& name) {
    out->mutable_update_mask()->add_paths(std::string(kResetPrefix) + PathToReset(name));
  };
  AddTexts(command, "--reset", reset, "SETTING",
           "Let a setting follow the broker again: an option's name such as run-timeout, retry-policy, events, or "
           "group-weight.GROUP (repeatable)")
      ->check([](const std::string& name) {
        if (!PathToReset(name).empty()) return std::string();
        std::vector<std::string> names;
        for (const auto& [option, path] : SettingsByOption()) names.push_back(option);
        return fmt::format("'{}' is invalid; expected one of {}", name, absl::StrJoin(names, ", "));
      });
}

absl::StatusOr<google::protobuf::FieldMask> SettingsMaskOf(const v1::UpdateQueueRequest& given) {
  std::set<std::string> set;
  std::set<std::string> reset;
  for (const std::string& path : given.update_mask().paths()) {
    if (path.starts_with(kResetPrefix)) {
      reset.insert(path.substr(kResetPrefix.size()));
    } else {
      set.insert(path);
    }
  }
  std::set<std::string> paths = set;
  for (const auto& [group, weight] : given.queue().settings().group_weights()) set.insert("group_weights." + group);
  for (const std::string& path : reset) {
    if (set.contains(path)) {
      return absl::InvalidArgumentError(
          fmt::format("cannot both set and reset {}; omit one of the options", OptionOfSetting(path)));
    }
    if (path != "retry_policy" && path != "events") {
      paths.insert(path);
      continue;
    }
    // The path of the message would merge the fields that other options set, and keep the rest.
    for (const auto& [option, field] : SettingsByOption()) {
      if (field.starts_with(path + ".")) paths.insert(field);
    }
  }
  google::protobuf::FieldMask mask;
  for (const std::string& path : paths) mask.add_paths(std::string(kResetPrefix) + path);
  return mask;
}

std::string ChosenSettingsText(const v1::Queue& queue) {
  if (queue.chosen_settings().empty()) return "none; all settings follow the broker";
  std::vector<std::string> names;
  for (const std::string& path : queue.chosen_settings()) names.push_back(OptionOfSetting(path));
  return absl::StrJoin(names, ", ") + "; other settings follow the broker";
}

}  // namespace penstock::cli
