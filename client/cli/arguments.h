#ifndef PENSTOCK_CLIENT_CLI_ARGUMENTS_H_
#define PENSTOCK_CLIENT_CLI_ARGUMENTS_H_

// Options of CLI11 with values as ours are: durations, times, numbers with bounds, words to choose from, fields of the
// API's messages. What an option takes is its type name, which help shows and completion uses (completion.cc).

#include <cstdint>
#include <functional>
#include <limits>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "CLI/CLI.hpp"
#include "absl/time/time.h"
#include "google/protobuf/field_mask.pb.h"

namespace penstock::cli {

// Where an option puts its value: into a variable, or into a function.
template <class T>
struct Sink : std::function<void(const T&)> {
  using std::function<void(const T&)>::function;
  template <class Place>
  Sink(Place* place)  // NOLINT(google-explicit-constructor)
      : std::function<void(const T&)>([place](const T& value) { *place = static_cast<Place>(value); }) {}
};

inline constexpr int kAnyNumber = std::numeric_limits<int>::max();

// Values are what common/units.h and common/written_values.h read. At least `min`.
CLI::Option* AddDuration(CLI::App& app, const std::string& name, const Sink<absl::Duration>& out,
                         const std::string& help, absl::Duration min = absl::ZeroDuration());
// A moment in the past: a time, or how long ago it was.
struct Moment {
  std::optional<absl::Time> time;
  absl::Duration ago;
  absl::Time At(absl::Time now) const { return time.value_or(now - ago); }
};
CLI::Option* AddMoment(CLI::App& app, const std::string& name, const Sink<Moment>& out, const std::string& help);
// "100/s", "5/10m": 1 to 1,000,000 tasks in 1 ms to 24 h.
struct Rate {
  uint32_t tasks = 0;
  absl::Duration period;
  double PerSecond() const { return tasks / absl::ToDoubleSeconds(period); }
};
CLI::Option* AddRate(CLI::App& app, const std::string& name, const Sink<Rate>& out, const std::string& help,
                     uint32_t max = 1'000'000);
// A whole number from `min` to `max`.
CLI::Option* AddNumber(CLI::App& app, const std::string& name, const Sink<int>& out, int min, int max,
                       const std::string& help);
CLI::Option* AddSize(CLI::App& app, const std::string& name, const Sink<uint64_t>& out, const std::string& help,
                     uint64_t min = 0, uint64_t max = UINT64_MAX);
CLI::Option* AddReal(CLI::App& app, const std::string& name, const Sink<double>& out, double min, double max,
                     const std::string& help);
CLI::Option* AddText(CLI::App& app, const std::string& name, const Sink<std::string>& out, const std::string& type,
                     const std::string& help);
// A check for an option whose empty value would select too much.
inline std::string RejectEmpty(const std::string& text) { return text.empty() ? "must not be empty" : ""; }
// May be given several times, a value each time.
CLI::Option* AddTexts(CLI::App& app, const std::string& name, const Sink<std::string>& out, const std::string& type,
                      const std::string& help);
// Of "KEY=VALUE", divided at `equals`; an empty key: it is none. Blanks belong to a value, but not to "KEY = VALUE".
std::pair<std::string, std::string> ToPair(const std::string& text, size_t equals);
// One of `words`, for instance "sync|relaxed", in any case. What it puts out is the word's number, from 0 on.
CLI::Option* AddWord(CLI::App& app, const std::string& name, const std::string& words, const Sink<int>& out,
                     const std::string& help);
// The same, several times.
CLI::Option* AddWords(CLI::App& app, const std::string& name, const std::string& words, const Sink<int>& out,
                      const std::string& help);
// One or more positional arguments.
CLI::Option* AddNames(CLI::App& app, const std::string& type, std::vector<std::string>* out, const std::string& help);

// An option that sets a field of `message`, for instance "retry_policy.jitter". `name` is what help shows: "--tag TAG",
// "--paused", or "QUEUE" for an argument. The field's type says what it takes: a bool nothing, or yes|no; an enum one
// of the words in `name`, which stand for its numbers from 1 on, or nothing, and becomes `max`. `min` and `max` are of
// numbers, `min` also of durations, in seconds. `given`: gets the field if the option is given.
CLI::Option* AddField(CLI::App& app, google::protobuf::Message* message, const std::string& name,
                      const std::string& field, const std::string& help, double min = 0, double max = kAnyNumber,
                      google::protobuf::FieldMask* given = nullptr);

// Lists walk all pages up to --limit, or one page on from --page-token.
struct PageOptions {
  int limit = 100;  // 0: all
  std::string page_token;
};
void AddPageOptions(CLI::App& app, PageOptions* out);

}  // namespace penstock::cli

#endif  // PENSTOCK_CLIENT_CLI_ARGUMENTS_H_
