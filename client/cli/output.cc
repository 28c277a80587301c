#include "client/cli/output.h"

#include <algorithm>
#include <cerrno>
#include <cmath>
#include <cstring>
#include <fstream>

#include "absl/strings/ascii.h"
#include "absl/strings/str_replace.h"
#include "client/cli/yaml_output.h"
#include "common/units.h"
#include "fmt/format.h"
#include "fmt/ostream.h"
#include "google/protobuf/message.h"
#include "google/protobuf/util/json_util.h"
#include "nlohmann/json.hpp"

namespace penstock::cli {
namespace {

using Json = nlohmann::ordered_json;

Json ToTree(const google::protobuf::Message& message) {
  google::protobuf::util::JsonPrintOptions options;
  options.preserve_proto_field_names = true;
#if GOOGLE_PROTOBUF_VERSION >= 5026000
  options.always_print_fields_with_no_presence = true;
#else
  options.always_print_primitive_fields = true;
#endif
  std::string text;
  const auto status = google::protobuf::util::MessageToJsonString(message, &text, options);
  // Fails only for times outside what JSON can hold, which the broker never sends.
  return status.ok() ? Json::parse(text, nullptr, /*allow_exceptions=*/false) : Json::object();
}

// Replaces what is not UTF-8, so that a message never fails to print.
std::string Dump(const Json& tree, int indent) {
  return tree.dump(indent, ' ', /*ensure_ascii=*/false, Json::error_handler_t::replace);
}

// Every line but the first moved to the right.
std::string Indented(const std::string& text, int by) {
  return absl::StrReplaceAll(text, {{"\n", "\n" + std::string(static_cast<size_t>(by), ' ')}});
}

void Print(CommandContext& context, Format format, const std::function<Json()>& tree, std::string_view name,
           const std::function<std::string()>& table) {
  std::ostream& out = context.console.out;
  switch (format) {
    case Format::kTable:
      out << table();
      break;
    case Format::kJson:
      out << Dump(tree(), 2) << "\n";
      break;
    case Format::kJsonl:
      out << Dump(tree(), -1) << "\n";
      break;
    case Format::kYaml:
      // Several objects are several documents.
      if (std::exchange(context.yaml_begun, true)) out << "---\n";
      out << ToYaml(tree()) << "\n";
      break;
    case Format::kName:
      if (!name.empty()) out << name << "\n";
      break;
  }
}

absl::Status PrintOne(CommandContext& context, const std::function<Json()>& tree, std::string_view name,
                      const std::function<std::string()>& table) {
  if (context.globals.format == Format::kName && name.empty()) return absl::InvalidArgumentError(kHasNoName);
  Print(context, context.globals.format, tree, name, table);
  context.console.out.flush();
  return absl::OkStatus();
}

// Of a message of the API: its first field is its name, or its number.
std::string NameOf(const google::protobuf::Message& message) {
  const google::protobuf::FieldDescriptor* const name = message.GetDescriptor()->field(0);
  const google::protobuf::Reflection& reflection = *message.GetReflection();
  if (name->cpp_type() == google::protobuf::FieldDescriptor::CPPTYPE_STRING) return reflection.GetString(message, name);
  const bool wide = name->cpp_type() == google::protobuf::FieldDescriptor::CPPTYPE_UINT64;
  return std::to_string(wide ? reflection.GetUInt64(message, name) : reflection.GetUInt32(message, name));
}

}  // namespace

std::string MessageJson(const google::protobuf::Message& message) { return Dump(ToTree(message), -1); }

absl::Status PrintMessage(CommandContext& context, const google::protobuf::Message& message, std::string_view name,
                          const std::function<std::string()>& table) {
  return PrintOne(
      context, [&] { return ToTree(message); }, name, table);
}

absl::Status PrintStory(CommandContext& context, const google::protobuf::Message& message, std::string_view name,
                        const std::function<std::string()>& table) {
  if (context.globals.format == Format::kTable && std::exchange(context.story_begun, true)) context.console.out << "\n";
  return PrintMessage(context, message, name, table);
}

void PrintEvent(CommandContext& context, const google::protobuf::Message& message, std::string_view name,
                const std::function<std::string()>& table) {
  // What follows has no end that a single JSON value could wait for.
  const Format format = context.globals.format == Format::kJson ? Format::kJsonl : context.globals.format;
  Print(
      context, format, [&] { return ToTree(message); }, name, table);
}

absl::Status PrintObject(CommandContext& context, const std::string& json, std::string_view name,
                         const std::function<std::string()>& table) {
  return PrintOne(
      context, [&] { return Json::parse(json, nullptr, /*allow_exceptions=*/false); }, name, table);
}

void ListPrinter::Add(const google::protobuf::Message& item, const Row& row) {
  std::ostream& out = context_.console.out;
  switch (context_.globals.format) {
    case Format::kTable:
      table_.Add(row);
      break;
    case Format::kJson:
      out << (any_ ? ",\n    " : "{\n  \"items\": [\n    ") << Indented(Dump(ToTree(item), 2), 4);
      break;
    case Format::kJsonl:
      out << Dump(ToTree(item), -1) << "\n";
      break;
    case Format::kYaml:
      out << (any_ ? "  - " : "items:\n  - ") << ToYaml(ToTree(item), 4) << "\n";
      break;
    case Format::kName:
      out << NameOf(item) << "\n";
      break;
  }
  any_ = true;
}

void ListPrinter::Finish(std::string_view next_page_token) {
  std::ostream& out = context_.console.out;
  const std::string token = Dump(Json(std::string(next_page_token)), -1);
  switch (context_.globals.format) {
    case Format::kTable:
      if (any_)
        out << table_.Render(context_.MakeTableOptions());
      else
        context_.Note(fmt::format("no {}", things_));
      break;
    case Format::kJson:
      out << (any_ ? "\n  ]" : "{\n  \"items\": []") << ",\n  \"next_page_token\": " << token << "\n}\n";
      break;
    case Format::kYaml:
      out << (any_ ? "" : "items: []\n") << "next_page_token: " << ToYaml(std::string(next_page_token)) << "\n";
      break;
    case Format::kJsonl:
    case Format::kName:
      break;
  }
  out.flush();
  const bool token_printed = context_.globals.format == Format::kJson || context_.globals.format == Format::kYaml;
  if (!next_page_token.empty() && !token_printed) {
    context_.Note(fmt::format("there are more {}; use --page-token {} for the next page, or --limit 0 to show all",
                              things_, next_page_token));
  }
}

void Facts::Add(std::string_view label, std::string_view fact) {
  if (!fact.empty()) text += fmt::format("{:<{}} {}\n", label, label_width_, fact);
}

absl::Status PrintBytes(CommandContext& context, std::string_view bytes, std::string_view what,
                        std::string_view content_type, const std::string& file) {
  if (!file.empty() && file != "-") {
    std::ofstream out(file, std::ios::binary | std::ios::trunc);
    out.write(bytes.data(), static_cast<std::streamsize>(bytes.size()));
    out.close();
    if (!out) return absl::UnknownError(fmt::format("cannot write {}: {}", file, std::strerror(errno)));
    context.Note(fmt::format("wrote the {1} ({0}) to {2}", FormatSize(bytes.size()), what, file));
    return absl::OkStatus();
  }
  if (context.console.out_is_terminal && !IsText(bytes)) {
    return absl::InvalidArgumentError(fmt::format(
        "the {} ({} of {}) is binary and cannot be shown on a terminal; use --out FILE", what, FormatSize(bytes.size()),
        content_type.empty() ? "application/octet-stream" : Printable(content_type)));
  }
  context.console.out << bytes;
  if (context.console.out_is_terminal && !bytes.empty() && !bytes.ends_with('\n')) context.console.out << "\n";
  context.console.out.flush();
  return absl::OkStatus();
}

std::string Word(std::string_view enum_name, std::string_view prefix) {
  std::string word(enum_name.starts_with(prefix) ? enum_name.substr(prefix.size()) : enum_name);
  absl::AsciiStrToLower(&word);
  std::replace(word.begin(), word.end(), '_', ' ');
  return word;
}

std::string Relative(absl::Time time, absl::Time now) {
  if (time == absl::UnixEpoch()) return "-";
  const absl::Duration ago = now - time;
  if (absl::AbsDuration(ago) < absl::Seconds(1)) return "now";
  return ago > absl::ZeroDuration() ? penstock::FormatDuration(ago) + " ago" : "in " + penstock::FormatDuration(-ago);
}

std::string RelativeAndExact(absl::Time time, absl::Time now) {
  return fmt::format("{} ({})", Relative(time, now),
                     absl::FormatTime("%Y-%m-%dT%H:%M:%E3SZ", time, absl::UTCTimeZone()));
}

std::string CountOf(uint64_t count, std::string_view thing) {
  return fmt::format("{} {}{}", FormatCount(count), thing, count == 1 ? "" : "s");
}

std::string FormatRate(double per_second) {
  if (per_second > 0 && per_second < 0.095) return fmt::format("{:.2f}", std::max(per_second, 0.01));
  if (per_second > 0 && per_second < 9.95) return fmt::format("{:.1f}", per_second);
  return FormatCount(static_cast<uint64_t>(std::llround(std::max(per_second, 0.0))));
}

}  // namespace penstock::cli
