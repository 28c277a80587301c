#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>

#include "absl/cleanup/cleanup.h"
#include "client/cli/command.h"
#include "client/cli/commands.h"
#include "client/proto_time.h"
#include "common/access/access_file.h"
#include "common/access/rule_message.h"
#include "common/grpc/certificates.h"
#include "common/text.h"
#include "fmt/format.h"
#include "nlohmann/json.hpp"

namespace penstock::cli {
namespace {

struct TokenArguments {
  std::string who;
  std::string file;
  absl::Duration life = absl::Hours(90 * 24);
};

absl::Status CannotWrite(const std::string& path) {
  return {errno == EACCES ? absl::StatusCode::kPermissionDenied : absl::StatusCode::kUnknown,
          fmt::format("cannot write {}: {}", path, std::strerror(errno))};
}

// A broker that reads meanwhile finds the old file or the new one, with the same owner and mode.
absl::Status ReplaceFile(const std::string& path, const std::string& text) {
  struct stat old = {};
  const bool exists = stat(path.c_str(), &old) == 0;
  std::string beside = path + ".XXXXXX";
  const int fd = mkstemp(beside.data());
  if (fd < 0) return CannotWrite(path);
  const bool written = write(fd, text.data(), text.size()) == static_cast<ssize_t>(text.size()) &&
                       (!exists || fchown(fd, old.st_uid, old.st_gid) == 0) &&
                       fchmod(fd, exists ? old.st_mode & 07777 : 0644) == 0 && fsync(fd) == 0 &&
                       rename(beside.c_str(), path.c_str()) == 0;
  absl::Status status = written ? absl::OkStatus() : CannotWrite(path);
  close(fd);
  if (!written) unlink(beside.c_str());
  return status;
}

// Returns the file as it is then.
absl::StatusOr<AccessPolicy> AddToken(const std::string& given, const KnownToken& token) {
  std::error_code error;
  const std::filesystem::path path = std::filesystem::weakly_canonical(std::filesystem::absolute(given, error), error);
  // The folder is locked, because the file is replaced: of two who add a token at once, none loses his.
  const int folder = open(path.parent_path().c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (folder < 0) return CannotWrite(given);
  const absl::Cleanup unlock = [folder] { close(folder); };
  flock(folder, LOCK_EX);
  std::string text = "rules:\n";
  if (std::filesystem::exists(path, error)) {
    ASSIGN_OR_RETURN(text, ReadAccessFile(path));
  }
  ASSIGN_OR_RETURN(text, WithToken(text, given, token));
  RETURN_IF_ERROR(ReplaceFile(path, text));
  return ParseAccessFile(text, given);
}

absl::Status CreateToken(CommandContext& context, const TokenArguments& arguments) {
  RETURN_IF_ERROR(CheckTokenOwner(arguments.who));
  if (arguments.life > absl::Hours(3'650 * 24)) return absl::InvalidArgumentError("--for: at most 3650d");
  const std::string token = NewToken();
  const KnownToken known = {arguments.who, HashOfToken(token),
                            absl::FromUnixSeconds(absl::ToUnixSeconds(context.Now() + arguments.life))};
  if (arguments.file.empty()) {
    context.Note(fmt::format("add this below 'tokens:' in the access file:\n  - {}", TokenLine(known)));
  } else {
    ASSIGN_OR_RETURN(const AccessPolicy policy, AddToken(arguments.file, known));
    context.Note(fmt::format("a token for {} is in {}, until {}; it is shown only now", arguments.who, arguments.file,
                             DateText(known.ends)));
    const auto& rules = policy.rules();
    if (std::none_of(rules.begin(), rules.end(), [&](const AccessRule& rule) { return rule.IsFor(known.who); })) {
      context.Note(fmt::format(
          "no rule is for {0} yet; one below 'rules:' may be:\n  - {{who: [{0}], queues: [\"*\"], rights: [read]}}",
          known.who));
    }
  }
  const nlohmann::ordered_json json = {
      {"token", token},
      {"who", known.who},
      {"sha256", known.hash},
      {"ends", absl::FormatTime("%Y-%m-%dT%H:%M:%SZ", known.ends, absl::UTCTimeZone())}};
  return PrintObject(context, json.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace), token,
                     [&] { return token + "\n"; });
}

std::string RulesText(CommandContext& context, const google::protobuf::RepeatedPtrField<v1::AccessRule>& rules) {
  Table table;
  const auto joined = [](const auto& texts) { return fmt::format("{}", fmt::join(texts, ", ")); };
  for (const v1::AccessRule& rule : rules) {
    Row row = {{{.title = "LINE", .right = true}, std::to_string(rule.line())},
               {{.title = "QUEUES"}, joined(rule.queues())},
               {{.title = "RIGHTS"}, joined(rule.rights())}};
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
    const std::string needed =
        fmt::format("the right {} for {}", response.right(), Printable(ScopeOf(request.action(), request.queue())));
    const std::string who = request.who().empty() ? "anybody" : Printable(request.who());
    return allowed ? fmt::format("yes: these rules give {}\n{}", needed, RulesText(context, response.rules()))
                   : fmt::format("no: no rule gives {} {}\n", who, needed);
  }));
  return allowed ? kExitOk : kExitFailed;
}

absl::Status ShowCaller(CommandContext& context, const v1::GetCallerRequest& request) {
  ASSIGN_OR_RETURN(const v1::GetCallerResponse caller, Call(context, &AccessStub::GetCaller, request));
  return PrintMessage(context, caller, caller.name(), [&] {
    if (!caller.access_controlled())
      return std::string("anonymous: this broker has no access file, so everybody may do everything\n");
    return fmt::format("{}{}{}\n{}", Printable(caller.name()),
                       caller.has_expire_time() ? ", until " + DateText(FromProto(caller.expire_time())) : "",
                       caller.rules().empty() ? ", without any right" : "", RulesText(context, caller.rules()));
  });
}

}  // namespace

void AddAccessCommands(const CommandGroup& root) {
  const CommandGroup group = root.AddGroup("access", "Who may do what: make tokens, check rights",
                                           "penstock access token create ann --file access.yaml\n"
                                           "penstock access check ann purge 'mail-*'");
  const CommandGroup tokens = group.AddGroup("token", "Tokens; to withdraw one, delete its line from the access file",
                                             "penstock access token create ann --file access.yaml");
  auto [create, created] = tokens.Add("create", "Makes a token, prints it, and adds its hash to the access file",
                                      "penstock access token create ann --file access.yaml > ann.token\n"
                                      "penstock access token create billing --file access.yaml --for 365d",
                                      CreateToken);
  AddText(create, "WHO", &created.who, "WHO", "The principal, as rules name it")->required();
  AddText(create, "--file", &created.file, "FILE", "The access file; without it, the line to add is printed");
  AddDuration(create, "--for", &created.life, "How long it holds", absl::Seconds(1))->default_str("90d");

  auto [check, checked] =
      group.Add("check", "Whether somebody may do something, and by which rule; exit code 0: yes, 1: no",
                "penstock access check ann purge 'mail-*'\n"
                "penstock access check anybody read-payloads invoices --file access.yaml",
                CheckAccess);
  AddField(check, &checked.request, "WHO", "who", "A principal, or anybody")->required();
  AddField(check, &checked.request, "ACTION", "action", "A right, or what needs one: pause, cancel, purge, ...")
      ->required();
  AddField(check, &checked.request, "QUEUE", "queue", "A queue, or a pattern with *; default: all queues");
  AddText(check, "--file", &checked.file, "FILE", "Ask this access file, not the broker");

  group.Add("whoami", "Who the broker takes you for, and what you may do", "penstock access whoami", ShowCaller);
}

}  // namespace penstock::cli
