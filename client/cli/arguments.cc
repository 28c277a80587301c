#include "client/cli/arguments.h"

#include <algorithm>
#include <cstdlib>

#include "absl/status/statusor.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "client/cli/field_errors.h"
#include "client/proto_time.h"
#include "common/status.h"
#include "common/text.h"
#include "common/units.h"
#include "common/written_values.h"
#include "fmt/format.h"
#include "google/protobuf/util/field_mask_util.h"

namespace penstock::cli {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;
using google::protobuf::Reflection;

// An option whose value `parse` understands.
template <class T>
CLI::Option* AddParsed(CLI::App& app, const std::string& name, const Sink<T>& out, const std::string& type,
                       const std::string& help, std::function<absl::StatusOr<T>(const std::string&)> parse) {
  return app
      .add_option_function<std::string>(
          name, [parse, out](const std::string& text) { out(*parse(text)); }, help)
      ->check([parse](const std::string& text) { return std::string(parse(text).status().message()); })
      ->type_name(type);
}

// KEY=VALUE; may be given several times.
CLI::Option* AddPairs(CLI::App& app, const std::string& name, const Sink<std::pair<std::string, std::string>>& out,
                      const std::string& help) {
  return AddTexts(
             app, name, [out](const std::string& text) { out(ToPair(text, text.find('='))); }, "KEY=VALUE", help)
      ->check([](const std::string& text) {
        if (!ToPair(text, text.find('=')).first.empty()) return std::string();
        const size_t colon = text.find(':');
        std::string problem = "'" + text + "' is invalid; expected KEY=VALUE";
        if (colon != 0 && colon != std::string::npos && text.find('=') == std::string::npos) {
          // As HTTP has it.
          problem +=
              "; use " + text.substr(0, colon) + "=" + std::string(absl::StripAsciiWhitespace(text.substr(colon + 1)));
        }
        return problem;
      });
}

// -1: it is none of them.
int NumberOf(const std::string& word, const std::string& words) {
  const std::vector<std::string> all = absl::StrSplit(words, '|');
  const auto found =
      std::find_if(all.begin(), all.end(), [&](const std::string& one) { return absl::EqualsIgnoreCase(one, word); });
  return found == all.end() ? -1 : static_cast<int>(found - all.begin());
}

CLI::Option* TakeWords(CLI::Option* option, const std::string& words) {
  return option->type_name(words)->check([words](const std::string& word) {
    return NumberOf(word, words) < 0 ? "'" + word + "' is invalid; expected one of " + words : std::string();
  });
}

}  // namespace

CLI::Option* AddDuration(CLI::App& app, const std::string& name, const Sink<absl::Duration>& out,
                         const std::string& help, absl::Duration min) {
  return AddParsed<absl::Duration>(
      app, name, out, "DURATION", help, [min](const std::string& text) -> absl::StatusOr<absl::Duration> {
        ASSIGN_OR_RETURN(const absl::Duration value, ParseDuration(text));
        if (value >= min) return value;
        return absl::InvalidArgumentError(
            fmt::format("must be at least {}, got {}", penstock::FormatDuration(min), text));
      });
}

CLI::Option* AddMoment(CLI::App& app, const std::string& name, const Sink<Moment>& out, const std::string& help) {
  return AddParsed<Moment>(app, name, out, "TIME", help, [](const std::string& text) -> absl::StatusOr<Moment> {
    const auto time = ParseTime(text);
    if (time.ok()) return Moment{*time, {}};
    // As lists print it: "2m 5s ago".
    const auto ago = ParseDuration(ToStd(absl::StripSuffix(text, " ago")));
    if (ago.ok()) return Moment{std::nullopt, *ago};
    if (text.find('-') != std::string::npos) return time.status();
    return absl::InvalidArgumentError(
        fmt::format("invalid time '{}'; expected a timestamp such as 2026-11-22T15:04:05Z or an age such as 2h", text));
  });
}

CLI::Option* AddRate(CLI::App& app, const std::string& name, const Sink<Rate>& out, const std::string& help,
                     uint32_t max) {
  return AddParsed<Rate>(app, name, out, "TASKS/PERIOD", help, [max](const std::string& text) -> absl::StatusOr<Rate> {
    const absl::Status wrong = absl::InvalidArgumentError(fmt::format(
        "invalid rate '{}'; expected TASKS/PERIOD such as 100/s, with at most {} tasks and a period from 1ms to 24h",
        text, max));
    const size_t slash = text.find('/');
    if (slash == std::string::npos || slash + 1 == text.size()) return wrong;
    const auto tasks = ParseCount(std::string_view(text).substr(0, slash));
    if (!tasks.ok() || *tasks == 0 || *tasks > max) return wrong;
    std::string period(absl::StripAsciiWhitespace(text.substr(slash + 1)));
    if (period.empty() || period[0] < '0' || period[0] > '9') period = "1" + period;
    const auto duration = ParseDuration(period);
    if (!duration.ok() || *duration < absl::Milliseconds(1) || *duration > absl::Hours(24)) return wrong;
    return Rate{static_cast<uint32_t>(*tasks), *duration};
  });
}

CLI::Option* AddNumber(CLI::App& app, const std::string& name, const Sink<int>& out, int min, int max,
                       const std::string& help) {
  return AddParsed<int>(app, name, out, "NUMBER", help, [min, max](const std::string& text) -> absl::StatusOr<int> {
    const absl::StatusOr<uint64_t> value = ParseCount(text);  // no option of ours takes less than 0
    if (value.ok() && *value <= static_cast<uint64_t>(max) && *value >= static_cast<uint64_t>(min)) {
      return static_cast<int>(*value);
    }
    return absl::InvalidArgumentError(fmt::format("invalid value '{}'; expected a number from {} {}", text, min,
                                                  max == kAnyNumber ? "up" : fmt::format("to {}", max)));
  });
}

CLI::Option* AddSize(CLI::App& app, const std::string& name, const Sink<uint64_t>& out, const std::string& help,
                     uint64_t min, uint64_t max) {
  return AddParsed<uint64_t>(
      app, name, out, "SIZE", help, [min, max](const std::string& text) -> absl::StatusOr<uint64_t> {
        ASSIGN_OR_RETURN(const uint64_t value, ParseSize(text));
        if (value >= min && value <= max) return value;
        return absl::InvalidArgumentError(
            fmt::format("'{}' is out of range; expected {} to {}", text, FormatSize(min), FormatSize(max)));
      });
}

CLI::Option* AddReal(CLI::App& app, const std::string& name, const Sink<double>& out, double min, double max,
                     const std::string& help) {
  return AddParsed<double>(app, name, out, "NUMBER", help,
                           [min, max](const std::string& text) -> absl::StatusOr<double> {
                             double value = 0;
                             if (absl::SimpleAtod(text, &value) && value >= min && value <= max) return value;
                             return absl::InvalidArgumentError(
                                 fmt::format("invalid value '{}'; expected a number from {} to {}", text, min, max));
                           });
}

CLI::Option* AddText(CLI::App& app, const std::string& name, const Sink<std::string>& out, const std::string& type,
                     const std::string& help) {
  return app.add_option_function<std::string>(name, out, help)->type_name(type);
}

CLI::Option* AddTexts(CLI::App& app, const std::string& name, const Sink<std::string>& out, const std::string& type,
                      const std::string& help) {
  return app
      .add_option_function<std::vector<std::string>>(
          name, [out](const std::vector<std::string>& texts) { std::for_each(texts.begin(), texts.end(), out); }, help)
      ->type_name(type)
      ->allow_extra_args(false);
}

std::pair<std::string, std::string> ToPair(const std::string& text, size_t equals) {
  if (equals == std::string::npos) return {};
  const std::string key(absl::StripAsciiWhitespace(text.substr(0, equals)));
  const std::string value = text.substr(equals + 1);
  if (equals == 0 || text[equals - 1] != ' ') return {key, value};
  return {key, std::string(absl::StripLeadingAsciiWhitespace(value))};
}

CLI::Option* AddWord(CLI::App& app, const std::string& name, const std::string& words, const Sink<int>& out,
                     const std::string& help) {
  return TakeWords(AddText(
                       app, name, [words, out](const std::string& word) { out(NumberOf(word, words)); }, "", help),
                   words);
}

CLI::Option* AddWords(CLI::App& app, const std::string& name, const std::string& words, const Sink<int>& out,
                      const std::string& help) {
  return TakeWords(AddTexts(
                       app, name, [words, out](const std::string& word) { out(NumberOf(word, words)); }, "", help),
                   words);
}

CLI::Option* AddNames(CLI::App& app, const std::string& type, std::vector<std::string>* out, const std::string& help) {
  return app.add_option(type, *out, help)->type_name(type)->required();
}

namespace {

CLI::Option* AddFieldOption(CLI::App& app, Message* message, const std::string& name, const std::string& field,
                            const std::string& help, double min, double max, google::protobuf::FieldMask* given) {
  std::vector<const FieldDescriptor*> path;
  if (!google::protobuf::util::FieldMaskUtil::GetFieldDescriptors(message->GetDescriptor(), field, &path)) std::abort();
  const FieldDescriptor* const last = path.back();
  path.pop_back();
  // The message that has the field. Nothing makes it but a value: also an empty one would say something.
  const auto owner = [=] {
    if (given != nullptr) given->add_paths(field);
    Message* at = message;
    for (const FieldDescriptor* part : path) at = at->GetReflection()->MutableMessage(at, part);
    return at;
  };
  // Sets the field by this function of Reflection.
  const auto by = [=](auto set) {
    return [=](const auto& value) {
      Message* const at = owner();
      (at->GetReflection()->*set)(at, last, value);
    };
  };
  const auto mutable_value = [=] {
    Message* const at = owner();
    return at->GetReflection()->MutableMessage(at, last);
  };
  const size_t blank = name.find(' ');
  const std::string option = name.substr(0, blank);
  const std::string type = name.substr(blank == std::string::npos ? 0 : blank + 1);
  if (last->is_map()) {
    const auto add = [=](const std::pair<std::string, std::string>& pair) {
      Message* const at = owner();
      Message* const entry = at->GetReflection()->AddMessage(at, last);
      entry->GetReflection()->SetString(entry, last->message_type()->map_key(), pair.first);
      entry->GetReflection()->SetString(entry, last->message_type()->map_value(), pair.second);
    };
    return AddPairs(app, option, add, help);
  }
  if (last->is_repeated()) return AddTexts(app, option, by(&Reflection::AddString), type, help);
  switch (last->cpp_type()) {
    case FieldDescriptor::CPPTYPE_BOOL:
      if (type != option) {
        return AddWord(
            app, option, type, [set = by(&Reflection::SetBool)](int word) { set(word == 0); }, help);
      }
      return app.add_flag_callback(
          option, [set = by(&Reflection::SetBool)] { set(true); }, help);
    case FieldDescriptor::CPPTYPE_ENUM:
      if (type == option) {
        return app.add_flag_callback(
            option, [set = by(&Reflection::SetEnumValue), max] { set(static_cast<int>(max)); }, help);
      }
      return AddWord(
          app, option, type, [set = by(&Reflection::SetEnumValue)](int word) { set(word + 1); }, help);
    case FieldDescriptor::CPPTYPE_INT32:
      return AddNumber(app, option, by(&Reflection::SetInt32), static_cast<int>(min), static_cast<int>(max), help);
    case FieldDescriptor::CPPTYPE_UINT32:
      return AddNumber(app, option, by(&Reflection::SetUInt32), static_cast<int>(min), static_cast<int>(max), help);
    case FieldDescriptor::CPPTYPE_UINT64:
      if (type == "SIZE") return AddSize(app, option, by(&Reflection::SetUInt64), help);
      return AddParsed<uint64_t>(app, option, by(&Reflection::SetUInt64), type, help,
                                 [](const std::string& text) { return ParseCount(text); });
    case FieldDescriptor::CPPTYPE_DOUBLE:
      return AddReal(app, option, by(&Reflection::SetDouble), min, max, help);
    case FieldDescriptor::CPPTYPE_MESSAGE:
      if (type == "TIME") {
        const auto set = [=](absl::Time time) {
          SetProto(time, static_cast<google::protobuf::Timestamp*>(mutable_value()));
        };
        return AddParsed<absl::Time>(app, option, set, type, help,
                                     [](const std::string& text) { return ParseTime(text); });
      }
      return AddDuration(
          app, option,
          [=](absl::Duration value) { SetProto(value, static_cast<google::protobuf::Duration*>(mutable_value())); },
          help, absl::Seconds(min));
    default:
      using SetString = void (Reflection::*)(google::protobuf::Message*, const FieldDescriptor*, std::string) const;
      return AddText(app, option, by(static_cast<SetString>(&Reflection::SetString)), type, help);
  }
}

}  // namespace

CLI::Option* AddField(CLI::App& app, Message* message, const std::string& name, const std::string& field,
                      const std::string& help, double min, double max, google::protobuf::FieldMask* given) {
  return BindField(AddFieldOption(app, message, name, field, help, min, max, given), field);
}

void AddPageOptions(CLI::App& app, PageOptions* out) {
  AddNumber(app, "--limit", &out->limit, 0, kAnyNumber, "Print at most this many items; 0 prints all")
      ->default_str("100");
  AddText(app, "--page-token", &out->page_token, "TOKEN", "Continue from the next_page_token of an earlier listing");
}

}  // namespace penstock::cli
