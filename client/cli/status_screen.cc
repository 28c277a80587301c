#include "client/cli/status_screen.h"

#include <algorithm>
#include <vector>

#include "absl/strings/str_join.h"
#include "client/cli/cluster_text.h"
#include "client/cli/estimate_text.h"
#include "client/cli/finding_text.h"
#include "client/cli/output.h"
#include "client/cli/queue_kinds.h"
#include "client/cli/table.h"
#include "client/proto_time.h"
#include "common/units.h"
#include "fmt/format.h"
#include "penstock/v1/admin_service.pb.h"

namespace penstock::cli {
namespace {

// More findings would push the first problems off the screen.
constexpr int kNoticesShown = 10;
constexpr uint64_t kProblemsShown = 30;

Cell Count(uint64_t count, Style style = Style::kPlain) {
  return {FormatCount(count), count == 0 ? Style::kDim : style};
}
Cell RateCell(double rate) { return {FormatRate(rate), FormatRate(rate) == "0" ? Style::kDim : Style::kPlain}; }

Row StatusRow(const v1::Queue& queue) {
  const v1::QueueStats& stats = queue.stats();
  Cell note = QueueNotes(queue);
  if (note.text.empty() && stats.has_drained_in()) note = {"empty in " + EstimateText(stats.drained_in()), Style::kDim};
  if (const std::string kind = QueueKindText(queue); !kind.empty()) {
    note = note.text.empty() ? Cell(kind, Style::kDim) : Cell(note.text + ", " + kind, note.style);
  }
  const std::string oldest = penstock::FormatDuration(FromProto(stats.oldest_age()));
  return {{{.title = "NAME", .shrink_to = 12}, {queue.name(), Style::kBold}},
          {{.title = "AVAILABLE", .right = true}, Count(stats.available())},
          {{.title = "OLDEST", .right = true}, stats.available() > 0 ? Cell(oldest) : Cell("-", Style::kDim)},
          {{.title = "RUNNING", .right = true}, Count(stats.running())},
          {{.title = "SCHEDULED", .right = true, .optional = 1}, Count(stats.scheduled())},
          {{.title = "RETRYABLE", .right = true, .optional = 3}, Count(stats.retryable(), Style::kYellow)},
          {{.title = "BLOCKED", .right = true, .optional = 3, .hide_zeros = true}, Count(stats.blocked())},
          {{.title = "DEAD", .right = true}, Count(stats.dead(), Style::kRed)},
          {{.title = "IN/S", .right = true, .optional = 2}, RateCell(stats.enqueue_rate())},
          {{.title = "OUT/S", .right = true, .optional = 2}, RateCell(stats.finish_rate())},
          {{.title = "NOTES"}, note}};
}

Row StatusRow(const v1::Worker& worker) {
  const absl::Duration silence = FromProto(worker.silence());
  const int stuck = worker.stuck_task_ids_size();
  std::vector<std::string> notes;
  if (!worker.connected()) notes.push_back("disconnected");
  if (worker.draining()) notes.push_back("draining");
  if (stuck > 0) notes.push_back(fmt::format("{} stuck", stuck));
  const Style style = notes.empty() ? Style::kDim : Style::kYellow;
  if (worker.pull()) notes.push_back("polling");
  if (!worker.release().empty()) notes.push_back("release " + worker.release());
  if (worker.retiring()) notes.push_back("retiring");
  // Tasks that were delivered ahead of time.
  const int prefetched = worker.running() - worker.started();
  if (prefetched > 0) notes.push_back(fmt::format("{} prefetched", prefetched));
  return {{{.title = "NAME", .shrink_to = 12}, {worker.name(), Style::kBold}},
          {{.title = "ID"}, worker.worker_id()},
          {{.title = "SLOTS", .right = true}, fmt::format("{}/{}", worker.started() + stuck, worker.concurrency())},
          {{.title = "LAST SEEN", .right = true}, penstock::FormatDuration(silence) + " ago"},
          {{.title = "HOST:PID", .shrink_to = 10, .optional = 1},
           worker.pull() ? "-" : fmt::format("{}:{}", worker.host(), worker.pid())},
          {{.title = "QUEUES", .shrink_to = 10}, absl::StrJoin(worker.queues(), ",")},
          {{.title = "TYPES", .shrink_to = 10}, WorkerTypesText(worker)},
          {{.title = "NOTES"}, {absl::StrJoin(notes, ", "), style}}};
}

class Screen {
 public:
  Screen(const v1::GetStatusResponse& status, const ScreenOptions& options) : status_(status), options_(options) {
    for (const v1::Queue& queue : status.queues()) queues_.push_back(&queue);
    Sort();
  }

  std::string Render() {
    AddHealth();
    const std::string health = CutLines(std::exchange(text_, ""), options_.columns);
    AddFindings();
    // Unless the screen has a fixed height, the terminal wraps long commands, so that they can be copied.
    const std::string findings = CutLines(std::exchange(text_, ""), options_.rows > 0 ? options_.columns : 0);
    AddFacts();
    AddCluster();
    FitRows(static_cast<int>(std::ranges::count(health + findings + text_ + Totals(), '\n')));
    AddQueues();
    AddWorkers();
    return health + findings + CutLines(text_, options_.columns);
  }

 private:
  void Line(std::string_view text) {
    text_ += text;
    text_ += '\n';
  }
  std::string Painted(std::string_view text, Style style) const { return Paint(text, style, options_.color); }
  TableOptions MakeTableOptions() const {
    return {.columns = options_.columns, .color = options_.color, .headers = options_.headers, .indent = 2};
  }

  void Sort() {
    const auto by = [this](auto key) {
      std::stable_sort(queues_.begin(), queues_.end(),
                       [&](const v1::Queue* a, const v1::Queue* b) { return key(*a) > key(*b); });
    };
    switch (options_.order) {
      case QueueOrder::kOldest:
        break;
      case QueueOrder::kName:
        std::stable_sort(queues_.begin(), queues_.end(),
                         [](const v1::Queue* a, const v1::Queue* b) { return a->name() < b->name(); });
        break;
      case QueueOrder::kAvailable:
        return by([](const v1::Queue& queue) { return queue.stats().available(); });
      case QueueOrder::kRunning:
        return by([](const v1::Queue& queue) { return queue.stats().running(); });
      case QueueOrder::kDead:
        return by([](const v1::Queue& queue) { return queue.stats().dead(); });
      case QueueOrder::kIn:
        return by([](const v1::Queue& queue) { return queue.stats().enqueue_rate(); });
      case QueueOrder::kOut:
        return by([](const v1::Queue& queue) { return queue.stats().finish_rate(); });
    }
  }

  // What is left of the screen after `used` rows goes to queues and workers, to workers a third at least if there are
  // so many.
  void FitRows(int used) {
    queues_max_ = status_.queues_size();
    workers_max_ = status_.workers_size();
    if (options_.rows <= 0) return;
    const int left = std::max(2, options_.rows - used - 6);  // 6: blank lines, headings, titles
    workers_max_ = std::min(workers_max_, std::max(left / 3, left - queues_max_));
    queues_max_ = std::min(queues_max_, left - workers_max_);
  }

  void AddHealth() {
    const v1::BrokerStatus& broker = status_.broker();
    const std::string health =
        HasProblems(status_) ? Painted("PROBLEMS", Style::kRed) : Painted("healthy", Style::kGreen);
    Line(fmt::format("{}  penstock-broker {} at {}, up {}", health, Painted(Printable(broker.version()), Style::kBold),
                     broker.has_cluster() ? Printable(broker.cluster().seen_by()) : options_.endpoint,
                     penstock::FormatDuration(FromProto(broker.uptime()))));
  }

  // On a screen of fixed height, the findings take about a third of the rows.
  void AddFindings() {
    uint64_t problems = 0;
    uint64_t notices = 0;
    for (const v1::Finding& finding : status_.findings()) {
      if (options_.rows > 0 && std::ranges::count(text_, '\n') > options_.rows / 3) break;
      if (problems == kProblemsShown || notices == kNoticesShown) break;
      ++(finding.severity() == v1::Finding::SEVERITY_PROBLEM ? problems : notices);
      text_ += RenderFinding(finding, options_.columns, options_.color);
    }
    std::vector<std::string> omitted;
    if (problems < status_.problem_count()) omitted.push_back(CountOf(status_.problem_count() - problems, "problem"));
    if (notices < status_.notice_count()) omitted.push_back(CountOf(status_.notice_count() - notices, "notice"));
    if (omitted.empty()) return;
    const bool sent_more = problems + notices < static_cast<uint64_t>(status_.findings_size());
    Line(fmt::format("  not shown: {}; see {}", absl::StrJoin(omitted, " and "),
                     sent_more ? "penstock status -o json" : "penstock queue list"));
  }

  void AddFacts() {
    const v1::BrokerStatus& broker = status_.broker();
    Line("");
    if (broker.disk_free_bytes() > 0 || broker.disk_watermark_bytes() > 0) {  // none: all is in memory
      Line(fmt::format(
          "  disk     {} free, enqueues stop below {}",
          Painted(FormatSize(broker.disk_free_bytes()), broker.enqueues_refused() ? Style::kRed : Style::kPlain),
          FormatSize(broker.disk_watermark_bytes())));
    }
    Line(fmt::format("  data     {} in {}", FormatSize(broker.data_bytes()),
                     broker.data_dir().empty() ? "memory" : Printable(broker.data_dir())));
    Line(fmt::format("  memory   {}, including {} of pending commands", FormatSize(broker.memory_bytes()),
                     FormatSize(broker.mailbox_bytes())));
    Line(fmt::format("  commits  {} with {} fsyncs, recent latency {} (median) and {} (p99)",
                     FormatCount(broker.commit_count()), FormatCount(broker.sync_count()),
                     penstock::FormatDuration(FromProto(broker.commit_latency_p50())),
                     penstock::FormatDuration(FromProto(broker.commit_latency_p99()))));
    if (!broker.web_url().empty()) Line("  web      " + Printable(broker.web_url()));
    if (status_.totals().has_cache()) Line("  cache    " + CacheSummary(status_.totals().cache()));
    if (broker.throttles_waiting() > 0) {
      Line(fmt::format("  throttle tasks are waiting for {}: penstock throttle list",
                       CountOf(broker.throttles_waiting(), "throttle")));
    }
    if (broker.cooled_waiting() > 0) {
      Line(fmt::format("  cooldown {} with waiting tasks, paused at a handler's request",
                       broker.cooled_waiting() == 1
                           ? "1 queue, type, group or key"
                           : FormatCount(broker.cooled_waiting()) + " queues, types, groups or keys"));
    }
    if (broker.bulk_jobs_running() > 0) {
      Line(fmt::format("  bulk     {} running: penstock bulk list", CountOf(broker.bulk_jobs_running(), "job")));
    }
  }

  void AddCluster() {
    if (!status_.broker().has_cluster()) return;
    const v1::Cluster& cluster = status_.broker().cluster();
    Line("");
    Line(Painted("CLUSTER ", Style::kBold) + ClusterLine(cluster, options_.now));
    text_ += ClusterNotices(cluster, MakeTableOptions()) + ClusterTable(cluster, MakeTableOptions());
  }

  // What follows QUEUES.
  std::string Totals() const {
    static constexpr std::string_view kTitle = "QUEUES";
    const v1::QueueStats& totals = status_.totals();
    const std::string text =
        fmt::format("{} {}: {} available, {} scheduled, {} running, {} retryable{}, {} dead; {}/s in, {}/s out", kTitle,
                    FormatCount(static_cast<uint64_t>(status_.queue_count())), FormatCount(totals.available()),
                    FormatCount(totals.scheduled()), FormatCount(totals.running()), FormatCount(totals.retryable()),
                    BlockedSuffix(totals), FormatCount(totals.dead()), FormatRate(totals.enqueue_rate()),
                    FormatRate(totals.finish_rate()));
    return Wrap(text, options_.columns, 2).substr(kTitle.size());
  }

  void AddQueues() {
    Line("");
    Line(Painted("QUEUES", Style::kBold) + Totals());
    if (status_.queue_count() == 0) {
      Line("  none yet; enqueue a task to create one: penstock enqueue mail mail.send hello");
      return;
    }
    Table table;
    for (int i = 0; i < queues_max_; ++i) table.Add(StatusRow(*queues_[static_cast<size_t>(i)]));
    text_ += table.Render(MakeTableOptions());
    if (queues_max_ < status_.queue_count()) {
      Line(fmt::format("  and {} more: penstock queue list",
                       FormatCount(static_cast<uint64_t>(status_.queue_count() - queues_max_))));
    }
  }

  void AddWorkers() {
    int slots = 0;
    int used = 0;
    for (const v1::Worker& worker : status_.workers()) {
      slots += worker.concurrency();
      used += worker.started() + worker.stuck_task_ids_size();
    }
    const bool all = status_.workers_size() == status_.worker_count();
    Line("");
    Line(fmt::format("{} {}{}", Painted("WORKERS", Style::kBold),
                     FormatCount(static_cast<uint64_t>(status_.worker_count())),
                     all && slots > 0 ? fmt::format(": {} of {} slots in use", used, slots) : ""));
    if (status_.worker_count() == 0) {
      Line("  none connected; start one to process tasks: penstock-worker --config worker.yaml");
      return;
    }
    Table table;
    table.SetColumns(StatusRow(v1::Worker()));  // titles also where there is no room for a row
    for (int i = 0; i < workers_max_; ++i) table.Add(StatusRow(status_.workers(i)));
    text_ += table.Render(MakeTableOptions());
    if (workers_max_ < status_.worker_count()) {
      Line(fmt::format("  and {} more: penstock worker list",
                       FormatCount(static_cast<uint64_t>(status_.worker_count() - workers_max_))));
    }
  }

  const v1::GetStatusResponse& status_;
  const ScreenOptions& options_;
  std::vector<const v1::Queue*> queues_;
  int queues_max_ = 0;
  int workers_max_ = 0;
  std::string text_;
};

}  // namespace

std::string RenderStatus(const v1::GetStatusResponse& status, const ScreenOptions& options) {
  return Screen(status, options).Render();
}

bool HasProblems(const v1::GetStatusResponse& status) { return status.problem_count() > 0; }

std::string WorkerTypesText(const v1::Worker& worker) {
  if (worker.withheld()) return "(withheld)";
  return worker.pull() && worker.types().empty() ? "*" : absl::StrJoin(worker.types(), ",");
}

std::string CacheSummary(const v1::CacheStats& cache) {
  return fmt::format("{}, {} stale, {} joined, {} missed; {}", CountOf(cache.hits(), "hit"), FormatCount(cache.stale()),
                     FormatCount(cache.joined()), FormatCount(cache.misses()),
                     CountOf(cache.invalidations(), "invalidation"));
}

std::string BlockedSuffix(const v1::QueueStats& stats) {
  return stats.blocked() == 0 ? "" : fmt::format(", {} blocked", FormatCount(stats.blocked()));
}

}  // namespace penstock::cli
