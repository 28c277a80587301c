#include <algorithm>

#include "absl/strings/str_split.h"
#include "client/cli/command.h"
#include "client/cli/commands.h"
#include "client/cli/live_terminal.h"
#include "client/cli/status_screen.h"
#include "common/clock.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock::cli {
namespace {

struct TopArguments {
  absl::Duration every = absl::Seconds(1);
  QueueOrder order = QueueOrder::kOldest;
};

// Keys and words for the orders, in the order of QueueOrder.
constexpr std::string_view kSortKeys = "oardiun";
constexpr char kSortWords[] = "oldest|available|running|dead|in|out|name";

class Top {
 public:
  Top(CommandContext& context, const TopArguments& arguments)
      : context_(context), every_(arguments.every), order_(arguments.order) {}

  absl::StatusOr<int> Run() {
    // Before the connection, which starts threads.
    ASSIGN_OR_RETURN(terminal_, LiveTerminal::Take());
    ASSIGN_OR_RETURN(broker_, context_.Broker());
    absl::Duration next = -absl::InfiniteDuration();
    while (true) {
      if (ElapsedNow() >= next) {
        Fetch();
        next = ElapsedNow() + every_;
      }
      Draw();
      char key = 0;
      switch (terminal_->Wait(next - ElapsedNow(), &key)) {
        case LiveTerminal::Event::kQuit:
          return kExitOk;
        case LiveTerminal::Event::kKey:
          if (key == 'q' || key == 'Q') return kExitOk;
          if (key == ' ') next = -absl::InfiniteDuration();
          if (kSortKeys.find(key) != std::string_view::npos) order_ = static_cast<QueueOrder>(kSortKeys.find(key));
          break;
        case LiveTerminal::Event::kRedraw:
        case LiveTerminal::Event::kNothing:
          break;
      }
    }
  }

 private:
  void Fetch() {
    // As many as the broker gives: the order may be another than its own. Keys wait meanwhile, so not for long.
    v1::GetStatusRequest request;
    request.set_max_queues(1'000);
    request.set_max_workers(1'000);
    const absl::Duration patience = std::min(context_.globals.timeout.value_or(absl::Seconds(2)), absl::Seconds(2));
    absl::StatusOr<v1::GetStatusResponse> status = broker_->Call(&AdminStub::GetStatus, request, patience);
    error_ = status.status();
    if (!status.ok()) return;
    status_ = *std::move(status);
    fetched_ = ElapsedNow();
  }

  void Draw() {
    const int columns = terminal_->columns();
    const int rows = terminal_->rows();
    const bool color = context_.Color();
    std::string screen;
    if (!error_.ok()) {
      screen += Paint("NO RESPONSE", Style::kRed, color) + "  " + Printable(ToStd(error_.message())) + "\n";
      if (fetched_ != -absl::InfiniteDuration())
        screen +=
            fmt::format("             the data below is {} old\n\n", penstock::FormatDuration(ElapsedNow() - fetched_));
      screen = CutLines(screen, columns);
    }
    const int above = static_cast<int>(std::count(screen.begin(), screen.end(), '\n'));
    if (fetched_ != -absl::InfiniteDuration()) {
      screen += RenderStatus(status_, {.endpoint = context_.globals.endpoint,
                                       .now = context_.Now(),
                                       .columns = columns,
                                       .rows = rows - above - 1,
                                       .color = color,
                                       .headers = true,
                                       .order = order_});
    }
    terminal_->Draw(WithKeys(screen, rows, columns, color));
  }

  // The screen with the keys in its last row.
  std::string WithKeys(std::string screen, int rows, int columns, bool color) const {
    int lines = 0;
    size_t end = 0;
    while (end < screen.size() && lines < rows - 1) {
      end = screen.find('\n', end) + 1;
      ++lines;
    }
    screen.resize(end);
    screen.append(static_cast<size_t>(std::max(0, rows - 1 - lines)), '\n');
    std::string keys = fmt::format("{} quit  {} refresh  sort by", Paint("q", Style::kBold, color),
                                   Paint("space", Style::kBold, color));
    const std::vector<std::string> words = absl::StrSplit(kSortWords, '|');
    for (size_t i = 0; i < words.size(); ++i) {
      const Style style = static_cast<QueueOrder>(i) == order_ ? Style::kGreen : Style::kPlain;
      keys += fmt::format("  {} {}", Paint(kSortKeys.substr(i, 1), Style::kBold, color), Paint(words[i], style, color));
    }
    return screen + CutLines(keys + fmt::format("  every {}", penstock::FormatDuration(every_)), columns);
  }

  CommandContext& context_;
  const absl::Duration every_;
  QueueOrder order_;
  std::unique_ptr<LiveTerminal> terminal_;
  Connection* broker_ = nullptr;
  v1::GetStatusResponse status_;
  absl::Duration fetched_ = -absl::InfiniteDuration();
  absl::Status error_;
};

absl::StatusOr<int> RunTop(CommandContext& context, const TopArguments& arguments) {
  return Top(context, arguments).Run();
}

}  // namespace

void AddTopCommand(const CommandGroup& root) {
  auto [top, arguments] = root.Add("top", "Monitor queues and workers in a live full-screen view",
                                   "penstock top\npenstock top --every 500ms --sort available", RunTop);
  AddDuration(top, "--every", &arguments.every, "Refresh at this interval", absl::Milliseconds(100))->default_str("1s");
  AddWord(top, "--sort", kSortWords, &arguments.order, "Set the initial sort order of the queues")
      ->default_str("oldest");
}

}  // namespace penstock::cli
