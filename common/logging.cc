#include "common/logging.h"

#include <algorithm>
#include <array>
#include <atomic>
#include <map>
#include <memory>
#include <mutex>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/status/statusor.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"
#include "common/json/syntax.h"
#include "common/log_sink.h"
#include "common/mutex.h"
#include "common/status.h"
#include "fmt/format.h"
#include "spdlog/pattern_formatter.h"
#include "spdlog/sinks/basic_file_sink.h"
#include "spdlog/sinks/dist_sink.h"
#include "spdlog/sinks/stdout_sinks.h"

namespace penstock {
namespace {

using Level = spdlog::level::level_enum;

struct Levels {
  Level general = spdlog::level::info;
  std::map<std::string, Level, std::less<>> by_component;
  Level Of(std::string_view component) const {
    const auto own = by_component.find(component);
    return own == by_component.end() ? general : own->second;
  }
};

struct Registry {
  Mutex mu;
  // Shared by all loggers, so that the destination can be replaced while they write.
  const std::shared_ptr<spdlog::sinks::dist_sink_mt> sink = std::make_shared<spdlog::sinks::dist_sink_mt>(
      std::vector<spdlog::sink_ptr>{std::make_shared<spdlog::sinks::stderr_sink_mt>()});
  LogOptions options ABSL_GUARDED_BY(mu);
  Levels levels ABSL_GUARDED_BY(mu);
  std::map<std::string, std::shared_ptr<FieldLogger>, std::less<>> loggers ABSL_GUARDED_BY(mu);
};

Registry& TheRegistry() {
  static Registry& registry = *new Registry;
  return registry;
}

// The application's sink; see log_sink.h.
class CustomLogSink {
 public:
  static CustomLogSink& Get() {
    static auto* const instance = new CustomLogSink;
    return *instance;
  }

  using Sink = std::function<void(const LogEntry&)>;

  void Set(Sink sink) {
    std::shared_ptr<Sink> other = sink ? std::make_shared<Sink>(std::move(sink)) : nullptr;
    const std::lock_guard lock(mu_);
    sink_.swap(other);
    installed_ = sink_ != nullptr;
  }

  // Returns false if the entry belongs in the default log.
  bool Send(const LogEntry& entry) {
    if (!installed_) return false;
    const std::lock_guard lock(mu_);
    const std::shared_ptr<Sink> sink = sink_;
    if (sink == nullptr || std::exchange(sending_, true)) return false;
    const absl::Cleanup sent = [this] { sending_ = false; };
    try {
      (*sink)(entry);
      return true;
    } catch (...) {
      return false;
    }
  }

 private:
  std::atomic<bool> installed_ = false;
  std::recursive_mutex mu_;  // a sink may log, or replace itself
  std::shared_ptr<Sink> sink_;
  bool sending_ = false;
};

LogLevel ToLogLevel(Level level) {
  if (level <= spdlog::level::debug) return LogLevel::kDebug;
  if (level == spdlog::level::info) return LogLevel::kInfo;
  return level == spdlog::level::warn ? LogLevel::kWarning : LogLevel::kError;
}

// The fields of the message that this thread is writing. spdlog's records have no room for them.
thread_local const std::vector<LogField>* g_log_fields = nullptr;

// Escapes control characters, so that a message stays on one line.
class TextLogMessage : public spdlog::custom_flag_formatter {
 public:
  void format(const spdlog::details::log_msg& message, const std::tm&, spdlog::memory_buf_t& out) override {
    for (char c : message.payload) {
      if (static_cast<unsigned char>(c) < 0x20 && c != '\t') {
        fmt::format_to(std::back_inserter(out), "\\x{:02x}", static_cast<unsigned>(c));
      } else {
        out.push_back(c);
      }
    }
  }
  std::unique_ptr<custom_flag_formatter> clone() const override { return std::make_unique<TextLogMessage>(); }
};

// Writes the member "message", followed by the fields.
class JsonLogMembers : public spdlog::custom_flag_formatter {
 public:
  void format(const spdlog::details::log_msg& message, const std::tm&, spdlog::memory_buf_t& out) override {
    Append("message", std::string_view(message.payload.data(), message.payload.size()), out);
    if (g_log_fields == nullptr) return;
    std::vector<std::string> taken = {"time", "level", "component", "message"};
    for (const LogField& field : *g_log_fields) {
      std::string name(field.name);
      while (std::find(taken.begin(), taken.end(), name) != taken.end()) name += '_';
      Append(name, field.value, out);
      taken.push_back(std::move(name));
    }
  }
  std::unique_ptr<custom_flag_formatter> clone() const override { return std::make_unique<JsonLogMembers>(); }

 private:
  static void Append(std::string_view name, std::string_view value, spdlog::memory_buf_t& out) {
    fmt::format_to(std::back_inserter(out), ",\"{}\":{}", name, api_json::QuoteLossy(value));
  }
};

std::unique_ptr<spdlog::formatter> MakeFormatter(bool json) {
  auto formatter = std::make_unique<spdlog::pattern_formatter>(spdlog::pattern_time_type::utc);
  if (json) {
    formatter->add_flag<JsonLogMembers>('*');
    formatter->set_pattern(R"({"time":"%Y-%m-%dT%H:%M:%S.%fZ","level":"%l","component":"%n"%*})");
  } else {
    formatter->add_flag<TextLogMessage>('*');
    formatter->set_pattern("%Y-%m-%dT%H:%M:%S.%eZ %-5l %n: %*");
  }
  return formatter;
}

absl::StatusOr<Level> ParseLevel(const std::string& text) {
  // Lines of the log say "warning".
  static const std::map<std::string, Level> kLevels = {
      {"trace", spdlog::level::trace},       {"debug", spdlog::level::debug},  {"info", spdlog::level::info},
      {"warn", spdlog::level::warn},         {"warning", spdlog::level::warn}, {"error", spdlog::level::err},
      {"critical", spdlog::level::critical}, {"off", spdlog::level::off}};
  auto found = kLevels.find(absl::AsciiStrToLower(text));
  if (found == kLevels.end()) {
    return absl::InvalidArgumentError(
        fmt::format("log level: '{}' is not one of trace, debug, info, warn, error, off", text));
  }
  return found->second;
}

absl::StatusOr<Levels> ParseLevels(const std::string& text) {
  Levels levels;
  std::vector<std::string> parts = absl::StrSplit(text, ',', absl::SkipEmpty());
  for (std::string& part : parts) {
    part.erase(std::remove(part.begin(), part.end(), ' '), part.end());
    const size_t equals = part.find('=');
    ASSIGN_OR_RETURN(const auto level, ParseLevel(equals == std::string::npos ? part : part.substr(equals + 1)));
    if (equals == std::string::npos) {
      levels.general = level;
    } else {
      levels.by_component[part.substr(0, equals)] = level;
    }
  }
  return levels;
}

absl::StatusOr<spdlog::sink_ptr> OpenLogSink(const LogOptions& options) {
  spdlog::sink_ptr sink;
  if (options.file.empty()) {
    sink = std::make_shared<spdlog::sinks::stderr_sink_mt>();
  } else {
    try {
      sink = std::make_shared<spdlog::sinks::basic_file_sink_mt>(options.file);
    } catch (const spdlog::spdlog_ex& error) {
      return absl::InvalidArgumentError(fmt::format("log file: {}", error.what()));
    }
  }
  sink->set_formatter(MakeFormatter(options.format == "json"));
  return sink;
}

}  // namespace

absl::Status ValidateLogLevel(const std::string& level) { return ParseLevels(level).status(); }

absl::Status SetUpLogging(const LogOptions& options) {
  if (options.format != "text" && options.format != "json") {
    return absl::InvalidArgumentError(fmt::format("log format: '{}' is not one of text, json", options.format));
  }
  ASSIGN_OR_RETURN(Levels levels, ParseLevels(options.level));
  ASSIGN_OR_RETURN(const spdlog::sink_ptr sink, OpenLogSink(options));
  Registry& registry = TheRegistry();
  MutexLock lock(registry.mu);
  registry.sink->set_sinks({sink});
  registry.options = options;
  registry.levels = std::move(levels);
  for (auto& [name, logger] : registry.loggers) logger->set_level(registry.levels.Of(name));
  return absl::OkStatus();
}

absl::Status ReopenLogFile() {
  Registry& registry = TheRegistry();
  const LogOptions options = [&registry] {
    MutexLock lock(registry.mu);
    return registry.options;
  }();
  ASSIGN_OR_RETURN(const spdlog::sink_ptr sink, OpenLogSink(options));
  registry.sink->set_sinks({sink});
  return absl::OkStatus();
}

void SetLogSink(std::function<void(const LogEntry&)> sink) { CustomLogSink::Get().Set(std::move(sink)); }

void SetLogLevel(LogLevel level) {
  constexpr std::array kThresholds = {spdlog::level::debug, spdlog::level::info, spdlog::level::warn,
                                      spdlog::level::err, spdlog::level::off};
  Registry& registry = TheRegistry();
  MutexLock lock(registry.mu);
  registry.levels = {kThresholds.at(static_cast<size_t>(level)), {}};
  for (auto& [name, logger] : registry.loggers) logger->set_level(registry.levels.general);
}

void FieldLogger::Write(Level severity, std::string_view text, const std::vector<LogField>& fields) {
  if (!should_log(severity) || CustomLogSink::Get().Send({ToLogLevel(severity), name(), text})) return;
  g_log_fields = &fields;
  spdlog::logger::log(severity, spdlog::string_view_t(text.data(), text.size()));
  g_log_fields = nullptr;
}

FieldLogger& LogFor(std::string_view component) {
  Registry& registry = TheRegistry();
  MutexLock lock(registry.mu);
  auto found = registry.loggers.find(component);
  if (found != registry.loggers.end()) return *found->second;
  auto logger = std::make_shared<FieldLogger>(std::string(component), registry.sink);
  logger->set_level(registry.levels.Of(component));
  logger->flush_on(spdlog::level::info);
  registry.loggers.emplace(component, logger);
  return *logger;
}

}  // namespace penstock
