#include <optional>
#include <utility>

#include "absl/time/clock.h"
#include "client/cli/command.h"
#include "client/cli/commands.h"
#include "client/proto_time.h"
#include "common/clock.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace penstock::cli {
namespace {

// Between two attempts to reach a broker that has gone away.
constexpr absl::Duration kFollowPause = absl::Milliseconds(500);

struct AuditArguments {
  v1::AuditFilter filter;
  std::optional<Moment> since;
  std::optional<Moment> until;
  PageOptions page;
  bool follow = false;
  std::optional<uint64_t> after;
};

std::string AuditTime(const v1::AuditEntry& entry) {
  return absl::FormatTime("%Y-%m-%d %H:%M:%S", FromProto(entry.time()), absl::LocalTimeZone());
}

std::string AuditOutcome(const v1::AuditEntry& entry) {
  return entry.result().empty() ? entry.outcome() : fmt::format("{}, {}", entry.outcome(), entry.result());
}

Row AuditRow(const v1::AuditEntry& entry) {
  return {{{.title = "WHEN"}, AuditTime(entry)},
          {{.title = "WHO", .shrink_to = 12}, {entry.who(), Style::kBold}},
          {{.title = "FROM", .optional = 1},
           entry.address().empty() ? entry.via() : fmt::format("{} ({})", entry.address(), entry.via())},
          {{.title = "WHAT"}, entry.method()},
          {{.title = "QUEUES", .shrink_to = 12},
           entry.queues().empty() ? "-" : fmt::format("{}", fmt::join(entry.queues(), ", "))},
          {{.title = "OUTCOME", .shrink_to = 20},
           {AuditOutcome(entry), entry.outcome() == "ok" ? Style::kPlain : Style::kRed}},
          {{.title = "REQUEST", .shrink_to = 24, .optional = 2}, entry.request()}};
}

// The position of the newest entry that the caller may see, so that nothing is missed if the broker goes away before
// the first one has come.
absl::StatusOr<uint64_t> NewestPosition(CommandContext& context) {
  uint64_t newest = 0;
  RETURN_IF_ERROR(WalkPages(context, {.limit = 1, .page_token = ""}, &AccessStub::ListAuditEntries, {},
                            &v1::ListAuditEntriesResponse::entries,
                            [&](const v1::AuditEntry& entry) { newest = entry.position(); })
                      .status());
  return newest;
}

// Until --timeout has passed or somebody interrupts it. A broker that goes away is waited for, and nothing is missed.
absl::Status FollowAudit(CommandContext& context, const v1::AuditFilter& filter, std::optional<uint64_t> after) {
  const absl::Duration deadline = context.WaitDeadline();
  v1::FollowAuditRequest request;
  *request.mutable_filter() = filter;
  ASSIGN_OR_RETURN(const uint64_t newest, NewestPosition(context));
  request.set_after_position(after.value_or(filter.has_start_time() ? 0 : newest));
  ASSIGN_OR_RETURN(Connection * broker, context.Broker());
  for (bool away = false;; absl::SleepFor(kFollowPause)) {
    const auto take = [&](const v1::FollowAuditResponse& response) {
      if (std::exchange(away, false)) context.Note("-- reconnected");
      for (const v1::AuditEntry& entry : response.entries()) {
        request.set_after_position(entry.position());
        PrintEvent(context, entry, std::to_string(entry.position()), [&] {
          return Printable(fmt::format("{}  {}  {}  {}  {}  {}", AuditTime(entry), entry.who(), entry.address(),
                                       entry.method(), entry.request(), AuditOutcome(entry))) +
                 "\n";
        });
      }
      context.console.out.flush();
    };
    const absl::Status status = broker->Read(&AccessStub::FollowAudit, v1::FollowAuditRequest(request), deadline, take);
    if (ElapsedNow() >= deadline) return absl::OkStatus();
    if (ExitCodeOf(status) != kExitUnavailable) return status;
    if (!std::exchange(away, true)) context.Note("-- the broker is unavailable; reconnecting");
  }
}

absl::Status ShowAudit(CommandContext& context, const AuditArguments& arguments) {
  v1::ListAuditEntriesRequest request;
  v1::AuditFilter& filter = *request.mutable_filter() = arguments.filter;
  if (arguments.since) SetProto(arguments.since->At(context.Now()), filter.mutable_start_time());
  if (arguments.until) SetProto(arguments.until->At(context.Now()), filter.mutable_end_time());
  if (arguments.follow) return FollowAudit(context, filter, arguments.after);
  ListPrinter list(context, "entries");
  ASSIGN_OR_RETURN(
      const std::string token,
      WalkPages(context, arguments.page, &AccessStub::ListAuditEntries, request, &v1::ListAuditEntriesResponse::entries,
                [&](const v1::AuditEntry& entry) { list.Add(entry, AuditRow(entry)); }));
  list.Finish(token);
  return absl::OkStatus();
}

}  // namespace

void AddAuditCommand(const CommandGroup& root) {
  auto [audit, asked] = root.Add("audit", "Search the audit log, newest entries first",
                                 "penstock audit --queue 'mail-*' --since 2h\n"
                                 "penstock audit --who ann --text purge\n"
                                 "penstock audit --follow --after 0 -o jsonl",
                                 ShowAudit);
  AddField(audit, &asked.filter, "--who WHO", "who", "Show only actions by this principal");
  AddField(audit, &asked.filter, "--queue QUEUE", "queue", "Show only entries for this queue, or a pattern with *");
  AddField(audit, &asked.filter, "--text TEXT", "text",
           "Show only entries that contain this text, such as a method or task ID");
  AddMoment(audit, "--since", &asked.since, "Show only entries since this time, or this long ago");
  AddMoment(audit, "--until", &asked.until, "Show only entries before this time, or this long ago");
  AddPageOptions(audit, &asked.page);
  CLI::Option* follow = audit.add_flag("-f,--follow", asked.follow, "Print new entries as they arrive, oldest first");
  audit.add_option("--after", asked.after, "With --follow, start after this position; 0 starts with the oldest entry")
      ->type_name("N")
      ->needs(follow);
}

}  // namespace penstock::cli
