// search QUEUE, rerun TASK, and bulk cancel|retry|delete|rerun QUEUE, bulk run, bulk stop|get JOB, in scenario scripts.

#include <memory>
#include <stdexcept>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "broker/api/fields.h"
#include "broker/api/tasks/convert.h"
#include "common/status.h"
#include "fmt/format.h"
#include "penstock/v1/bulk_service.pb.h"
#include "tests/simulation/scenario/script.h"
#include "tests/simulation/scenario/script_edge.h"
#include "tests/simulation/scenario/script_text.h"

namespace penstock::broker {
namespace {

template <class Enum>
Enum ParseEnum(const std::string& word, const std::string& prefix, bool (*parse)(const std::string&, Enum*)) {
  Enum value{};
  if (!parse(prefix + absl::AsciiStrToUpper(word), &value)) throw std::runtime_error("no such word: " + word);
  return value;
}

std::string StateWord(v1::TaskState state) {
  return absl::AsciiStrToLower(v1::TaskState_Name(state).substr(std::string_view("TASK_STATE_").size()));
}

// Times are counted from `start`.
v1::TaskFilter ReadFilter(const std::string& queue, const std::map<std::string, std::string>& named, Time start) {
  v1::TaskFilter filter;
  filter.set_queue(queue);
  for (const auto& [name, value] : named) {
    if (name == "states") {
      for (absl::string_view state : absl::StrSplit(value, ',')) {
        filter.add_states(ParseEnum<v1::TaskState>(
            std::string(state), "TASK_STATE_",
            [](const std::string& text, v1::TaskState* out) { return v1::TaskState_Parse(text, out); }));
      }
    } else if (name == "type") {
      filter.set_type(value);
    } else if (name == "tag") {
      filter.set_tag(value);
    } else if (name == "key") {
      filter.set_key(value);
    } else if (name == "group") {
      filter.set_group(value);
    } else if (name == "error") {
      filter.set_error(value);
    } else if (name == "after") {
      SetTimestamp(start + SpanOf(value), filter.mutable_start_create_time());
    } else if (name == "before") {
      SetTimestamp(start + SpanOf(value), filter.mutable_end_create_time());
    } else if (name == "where") {
      filter.set_where(value);
    }
  }
  return filter;
}

}  // namespace

ScriptEdge& Script::edge() {
  if (edge_ == nullptr) {
    edge_ = std::make_shared<ScriptEdge>(driver(), options_.partition, [this](Command command) {
      std::string told = Tell(driver().Step(std::move(command)));
      edge_told_ += told;
    });
    edge_->Enter();
  }
  return *edge_;
}

bool Script::RunSearch(const Words& words) {
  if (words.name != "search") return false;
  auto named = [&](const std::string& key, std::string otherwise = "") {
    auto found = words.named.find(key);
    return found == words.named.end() ? otherwise : found->second;
  };
  if (words.plain.at(0) != "on") {
    search_ = ReadFilter(words.plain[0], words.named, start_);
    search_from_ = {};
  }
  const auto filter = TaskFilter::Make(FieldPath("filter"), search_, ApiLimits());
  if (!filter.ok()) {
    edge_told_ += ErrorLine(filter.status()) + "\n";
    return true;
  }
  edge().Search(*filter, search_from_, static_cast<uint32_t>(std::stoul(named("page", "100"))),
                [this](const absl::StatusOr<TaskPage>& page) { edge_told_ += TellPage(page); });
  return true;
}

std::string Script::TellPage(const absl::StatusOr<TaskPage>& page) {
  if (!page.ok()) return ErrorLine(page.status()) + "\n";
  std::string out;
  for (const v1::Task& task : page->tasks) {
    out += fmt::format("{} {}\n", NameOf(*TaskId::Parse(task.task_id())), StateWord(task.state()));
  }
  search_from_ = page->next;
  if (!page->at_end) return out + "more\n";
  return out.empty() ? "none\n" : out;
}

bool Script::RunRerun(const Words& words) {
  if (words.name != "rerun") return false;
  const auto request = words.named.find("request");
  edge().Rerun(TaskOf(words.plain.at(0)), request == words.named.end() ? RequestId() : HashId(request->second),
               [this](const absl::StatusOr<TaskId>& made) {
                 edge_told_ += (made.ok() ? NameOf(*made) : ErrorLine(made.status())) + "\n";
               });
  return true;
}

bool Script::RunBulk(const Words& words) {
  if (words.name != "bulk") return false;
  // The answer may come with a later line, when a commit is in flight.
  auto answered = [this](const absl::StatusOr<v1::BulkJob>& job) {
    std::string text = job.ok() ? TellBulkJob(*job) : ErrorLine(job.status()) + "\n";
    for (const auto& [name, id] : jobs_) absl::StrReplaceAll({{id, name}}, &text);
    edge_told_ += text;
  };
  const std::string& verb = words.plain.at(0);
  if (verb == "run") {
    edge().RunJobs();
  } else if (verb == "get") {
    answered(edge().jobs().Get(jobs_.at(words.plain.at(1))));
  } else if (verb == "stop") {
    edge().StopJob(jobs_.at(words.plain.at(1)), answered);
    edge().RunJobs();
  } else {
    v1::StartBulkJobRequest request;
    v1::BulkJobSpec& spec = *request.mutable_spec();
    spec.set_action(ParseEnum<v1::BulkAction>(
        verb, "BULK_ACTION_",
        [](const std::string& text, v1::BulkAction* action) { return v1::BulkAction_Parse(text, action); }));
    *spec.mutable_filter() = ReadFilter(words.plain.at(1), words.named, start_);
    for (const auto& [name, value] : words.named) {
      if (name == "rate") spec.set_rate(std::stod(value));
      if (name == "limit") spec.set_limit(std::stoul(value));
      if (name == "reason") spec.set_reason(value);
      if (name == "request") request.set_request_id(value);
    }
    spec.set_dry_run(words.plain.size() > 2 && words.plain[2] == "dry");
    absl::StatusOr<BulkOrder> order = ToOrder(request, ApiLimits(), driver().now().wall);
    if (order.ok()) {
      edge().StartJob(*std::move(order), answered);
    } else {
      answered(order.status());
    }
  }
  return true;
}

std::string Script::TellBulkJob(const v1::BulkJob& job) {
  std::string name;
  for (const auto& [known, id] : jobs_) {
    if (id == job.job_id()) name = known;
  }
  if (name.empty()) {
    name = fmt::format("J{}", jobs_.size() + 1);
    jobs_[name] = job.job_id();
  }
  std::string out = fmt::format(
      "{} {} seen={} matched={} changed={} skipped={}", name,
      absl::AsciiStrToLower(v1::BulkJobState_Name(job.state()).substr(std::string_view("BULK_JOB_STATE_").size())),
      job.seen(), job.matched(), job.changed(), job.skipped());
  if (!job.error().empty()) out += " error: " + job.error();
  return out + "\n";
}

}  // namespace penstock::broker
