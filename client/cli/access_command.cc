#include "client/cli/command.h"
#include "client/cli/commands.h"
#include "client/proto_time.h"
#include "common/access/access_file.h"
#include "common/access/rule_message.h"
#include "common/grpc/certificates.h"
#include "common/text.h"
#include "common/units.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace penstock::cli {
namespace {

std::string RulesText(CommandContext& context, const google::protobuf::RepeatedPtrField<v1::AccessRule>& rules) {
  Table table;
  const auto joined = [](const auto& texts) { return fmt::format("{}", fmt::join(texts, ", ")); };
  for (const v1::AccessRule& rule : rules) {
    Row row = {{{.title = "LINE", .right = true}, std::to_string(rule.line())},
               {{.title = "QUEUES"}, joined(rule.queues())},
               {{.title = "PERMISSIONS"}, joined(rule.rights())}};
    if (!rule.who().empty()) row.insert(row.begin() + 1, {{.title = "WHO"}, joined(rule.who())});
    table.Add(row);
  }
  return rules.empty() ? "" : table.Render(context.MakeTableOptions());
}

struct CheckArguments {
  v1::CheckAccessRequest request;
  std::string file;
};

absl::StatusOr<v1::CheckAccessResponse> CheckInFile(const std::string& file, const v1::CheckAccessRequest& request) {
  const absl::StatusOr<Right> right = RightFor(request.action());
  RETURN_IF_ERROR(Annotate(right.status(), "action"));
  ASSIGN_OR_RETURN(const std::string text, ReadAccessFile(file));
  ASSIGN_OR_RETURN(const AccessPolicy policy, ParseAccessFile(text, file));
  v1::CheckAccessResponse response;
  response.set_right(std::string(NameOf(*right)));
  for (const AccessRule* rule :
       policy.RulesThatAllow(request.who(), *right, ScopeOf(request.action(), request.queue()))) {
    ShowRule(*rule, response.add_rules());
  }
  return response;
}

absl::StatusOr<int> CheckAccess(CommandContext& context, const CheckArguments& arguments) {
  v1::CheckAccessRequest request = arguments.request;
  if (request.who() == "anybody") request.clear_who();
  ASSIGN_OR_RETURN(const v1::CheckAccessResponse response, arguments.file.empty()
                                                               ? Call(context, &AccessStub::CheckAccess, request)
                                                               : CheckInFile(arguments.file, request));
  const bool allowed = !response.rules().empty();
  RETURN_IF_ERROR(PrintMessage(context, response, allowed ? "yes" : "no", [&] {
    const std::string needed = fmt::format("the {} permission for {}", response.right(),
                                           Printable(ScopeOf(request.action(), request.queue())));
    const std::string who = request.who().empty() ? "anybody" : Printable(request.who());
    return allowed ? fmt::format("yes: these rules grant {}\n{}", needed, RulesText(context, response.rules()))
                   : fmt::format("no: no rule grants {} {}{}\n", who, needed,
                                 who.starts_with(kOidcUserPrefix) ? "; also check the user's groups" : "");
  }));
  return allowed ? kExitOk : kExitFailed;
}

absl::Status ShowCaller(CommandContext& context, const v1::GetCallerRequest& request) {
  ASSIGN_OR_RETURN(const v1::GetCallerResponse caller, Call(context, &AccessStub::GetCaller, request));
  return PrintMessage(context, caller, caller.name(), [&] {
    if (!caller.access_controlled())
      return std::string("anonymous: this broker has no access file, so all calls are allowed\n");
    std::string groups;
    for (const std::string& group : caller.groups()) groups += fmt::format("member of {}\n", Printable(group));
    return fmt::format(
        "{}{}{}\n{}{}", Printable(caller.name()),
        caller.has_expire_time() ? ", token expires on " + DateText(FromProto(caller.expire_time())) : "",
        caller.rules().empty() ? ", no permissions" : "", groups, RulesText(context, caller.rules()));
  });
}

std::string QuotasText(CommandContext& context, const v1::ListQuotasResponse& response) {
  Table table;
  for (const v1::Quota& quota : response.quotas()) {
    const Row row = {{{.title = "QUOTA"}, quota.name()},
                     {{.title = "QUEUES"}, fmt::format("{}", fmt::join(quota.queues(), ", "))},
                     {{.title = "STORED", .right = true}, FormatSize(quota.stored_bytes())},
                     {{.title = "MAX STORED", .right = true},
                      quota.max_stored_bytes() == 0 ? "-" : FormatSize(quota.max_stored_bytes())},
                     {{.title = "RATE", .right = true}, fmt::format("{:.1f}/s", quota.enqueue_rate())},
                     {{.title = "MAX RATE", .right = true},
                      quota.max_enqueue_rate() == 0 ? "-" : fmt::format("{}/s", quota.max_enqueue_rate())},
                     {{.title = "STATE"}, std::string(quota.exceeded() ? "exceeded" : "ok")}};
    table.Add(row);
  }
  std::string text = response.quotas().empty() ? "no quotas\n" : table.Render(context.MakeTableOptions());
  for (const uint32_t partition : response.missing_partitions()) {
    text += fmt::format("partition {} did not respond, so its usage is missing\n", partition);
  }
  return text;
}

absl::Status ShowQuotas(CommandContext& context, const v1::ListQuotasRequest& request) {
  ASSIGN_OR_RETURN(const v1::ListQuotasResponse response, Call(context, &AccessStub::ListQuotas, request));
  std::string names;
  for (const v1::Quota& quota : response.quotas()) names += (names.empty() ? "" : "\n") + quota.name();
  return PrintMessage(context, response, names, [&] { return QuotasText(context, response); });
}

}  // namespace

void AddAccessCommands(const CommandGroup& root) {
  const CommandGroup group = root.AddGroup("access", "Manage access tokens and check permissions",
                                           "penstock access token create ann --file access.yaml\n"
                                           "penstock access check ann purge 'mail-*'");
  AddTokenCommands(group);

  auto [check, checked] =
      group.Add("check", "Check a permission and show the rules that grant it; exit with 1 if none does",
                "penstock access check ann purge 'mail-*'\n"
                "penstock access check anybody read-payloads invoices --file access.yaml",
                CheckAccess);
  AddField(check, &checked.request, "WHO", "who", "A principal, or anybody")->required();
  AddField(check, &checked.request, "ACTION", "action", "A permission, or an action such as pause, cancel or purge")
      ->required();
  AddField(check, &checked.request, "QUEUE", "queue", "A queue, or a pattern with *; default: all queues");
  AddText(check, "--file", &checked.file, "FILE", "Check this access file instead of asking the broker");

  group.Add("whoami", "Show your principal and its permissions", "penstock access whoami", ShowCaller);
  group.Add("quotas", "Show the quotas of teams and their usage", "penstock access quotas", ShowQuotas);
}

}  // namespace penstock::cli
