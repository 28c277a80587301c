#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <tuple>

#include "absl/cleanup/cleanup.h"
#include "absl/functional/function_ref.h"
#include "client/cli/command.h"
#include "client/cli/commands.h"
#include "client/proto_time.h"
#include "common/access/access_file.h"
#include "common/access/sqs_keys.h"
#include "common/grpc/certificates.h"
#include "common/text.h"
#include "fmt/format.h"
#include "fmt/ranges.h"
#include "nlohmann/json.hpp"
#include "penstock/v1/access_service.pb.h"

namespace penstock::cli {
namespace {

struct TokenArguments {
  std::string who;
  std::string file;
  std::string sqs_key_file;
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

// Returns the new policy.
absl::StatusOr<AccessPolicy> EditAccessFile(const std::string& given,
                                            absl::FunctionRef<absl::StatusOr<std::string>(std::string text)> edit) {
  std::error_code error;
  const std::filesystem::path path = std::filesystem::weakly_canonical(std::filesystem::absolute(given, error), error);
  // The file is replaced, so concurrent edits lock its directory.
  const int folder = open(path.parent_path().c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (folder < 0) return CannotWrite(given);
  const absl::Cleanup unlock = [folder] { close(folder); };
  flock(folder, LOCK_EX);
  std::string text = "rules:\n";
  if (std::filesystem::exists(path, error)) {
    ASSIGN_OR_RETURN(text, ReadAccessFile(path));
  }
  ASSIGN_OR_RETURN(text, edit(text));
  RETURN_IF_ERROR(ReplaceFile(path, text));
  return ParseAccessFile(text, given);
}

// link(2) never replaces a file, so concurrent commands agree on one complete key.
absl::StatusOr<std::string> ReadOrCreateMasterKey(CommandContext& context, const std::string& path) {
  if (access(path.c_str(), F_OK) == 0 || errno != ENOENT) return sqs_keys::ReadMasterKey(path);
  std::string temporary = path + ".XXXXXX";
  const int fd = mkstemp(temporary.data());
  if (fd < 0) return CannotWrite(path);
  const absl::Cleanup remove_temporary = [fd, &temporary] {
    close(fd);
    unlink(temporary.c_str());
  };
  const std::string key = sqs_keys::NewMasterKey() + "\n";
  if (write(fd, key.data(), key.size()) != static_cast<ssize_t>(key.size()) || fsync(fd) != 0) return CannotWrite(path);
  if (link(temporary.c_str(), path.c_str()) == 0) {
    context.Note(fmt::format("created the master key {}; set it as sqs.key_file on every broker", path));
  } else if (errno != EEXIST) {
    return CannotWrite(path);
  }
  return sqs_keys::ReadMasterKey(path);
}

absl::Status CreateToken(CommandContext& context, const TokenArguments& arguments) {
  RETURN_IF_ERROR(CheckTokenOwner(arguments.who));
  if (arguments.life > absl::Hours(3'650 * 24)) return absl::InvalidArgumentError("--for: must be at most 3650d");
  std::string token = NewToken();
  std::string access_key_id;
  if (!arguments.sqs_key_file.empty()) {
    ASSIGN_OR_RETURN(const std::string master_key, ReadOrCreateMasterKey(context, arguments.sqs_key_file));
    access_key_id = sqs_keys::NewAccessKeyId();
    token = sqs_keys::DeriveSecret(master_key, access_key_id);
  }
  const KnownToken known = {arguments.who, HashOfToken(token),
                            absl::FromUnixSeconds(absl::ToUnixSeconds(context.Now() + arguments.life))};
  if (arguments.file.empty()) {
    context.Note(fmt::format("add this line under 'tokens:' in the access file:\n  - {}", TokenLine(known)));
  } else {
    const auto add = [&](const std::string& text) { return WithToken(text, arguments.file, known); };
    ASSIGN_OR_RETURN(const AccessPolicy policy, EditAccessFile(arguments.file, add));
    context.Note(fmt::format("added token {} for {} to {}; it expires on {} and will not be shown again", known.id(),
                             arguments.who, arguments.file, DateText(known.ends)));
    const auto& rules = policy.rules();
    if (std::none_of(rules.begin(), rules.end(), [&](const AccessRule& rule) { return rule.IsFor(known.who); })) {
      context.Note(
          fmt::format("no rule applies to {0} yet; add one under 'rules:', for example:\n  - {{who: [{0}], queues: "
                      "[\"*\"], rights: [read]}}",
                      known.who));
    }
  }
  nlohmann::ordered_json json = {{"token", token},
                                 {"who", known.who},
                                 {"id", known.id()},
                                 {"sha256", known.hash},
                                 {"ends", absl::FormatTime("%Y-%m-%dT%H:%M:%SZ", known.ends, absl::UTCTimeZone())}};
  std::string text = token;
  if (!access_key_id.empty()) {
    json["access_key_id"] = access_key_id;
    json["secret_access_key"] = token;
    text = fmt::format("AWS_ACCESS_KEY_ID={}\nAWS_SECRET_ACCESS_KEY={}", access_key_id, token);
  }
  return PrintObject(context, json.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace), text,
                     [&] { return text + "\n"; });
}

struct ListTokensArguments {
  std::string who;
  std::string file;
};

void PrintTokens(CommandContext& context, std::vector<KnownToken> tokens) {
  std::stable_sort(tokens.begin(), tokens.end(), [](const KnownToken& a, const KnownToken& b) {
    return std::tie(a.who, a.ends) < std::tie(b.who, b.ends);
  });
  ListPrinter list(context, "tokens");
  for (const KnownToken& token : tokens) {
    v1::AccessToken item;
    item.set_id(token.id());
    item.set_who(token.who);
    SetProto(token.ends, item.mutable_expire_time());
    item.set_expired(token.ends <= context.Now());
    list.Add(item, {{{.title = "ID"}, item.id()},
                    {{.title = "WHO"}, item.who()},
                    {{.title = "EXPIRES"},
                     {DateText(token.ends) + (item.expired() ? " (expired)" : ""),
                      item.expired() ? Style::kRed : Style::kPlain}}});
  }
  list.Finish();
}

absl::Status ListTokens(CommandContext& context, const ListTokensArguments& arguments) {
  ASSIGN_OR_RETURN(const std::string text, ReadAccessFile(arguments.file));
  ASSIGN_OR_RETURN(const AccessPolicy policy, ParseAccessFile(text, arguments.file));
  std::vector<KnownToken> tokens = policy.tokens();
  std::erase_if(tokens, [&](const KnownToken& token) { return !arguments.who.empty() && token.who != arguments.who; });
  PrintTokens(context, std::move(tokens));
  return absl::OkStatus();
}

struct RevokeArguments {
  std::string token;
  std::string file;
  bool all = false;
};

// The messages do not repeat the argument, which may be a secret.
absl::StatusOr<std::vector<KnownToken>> TokensToRevoke(const AccessPolicy& policy, const RevokeArguments& arguments) {
  const std::string& given = arguments.token;
  std::vector<KnownToken> tokens;
  std::vector<std::string> ids;
  for (const KnownToken& token : policy.tokens()) {
    if (given != token.who && given != token.id() && given != token.hash && HashOfToken(given) != token.hash) continue;
    tokens.push_back(token);
    ids.push_back(token.id());
  }
  if (tokens.empty()) {
    return absl::NotFoundError(
        fmt::format("no token in {0} matches; see penstock access token list --file {0}", arguments.file));
  }
  if (tokens.size() > 1 && !arguments.all) {
    return absl::InvalidArgumentError(
        fmt::format("{} tokens match; specify one of the IDs {}, or add --all", tokens.size(), fmt::join(ids, ", ")));
  }
  return tokens;
}

absl::Status RevokeToken(CommandContext& context, const RevokeArguments& arguments) {
  RETURN_IF_ERROR(ReadAccessFile(arguments.file).status());
  std::vector<KnownToken> revoked;
  const auto remove = [&](std::string text) -> absl::StatusOr<std::string> {
    ASSIGN_OR_RETURN(const AccessPolicy policy, ParseAccessFile(text, arguments.file));
    ASSIGN_OR_RETURN(revoked, TokensToRevoke(policy, arguments));
    for (const KnownToken& token : revoked) {
      ASSIGN_OR_RETURN(text, WithoutToken(text, arguments.file, token.hash));
    }
    return text;
  };
  RETURN_IF_ERROR(EditAccessFile(arguments.file, remove).status());
  context.Note(fmt::format("revoked {}; brokers that read {} apply this within a second",
                           CountOf(revoked.size(), "token"), arguments.file));
  PrintTokens(context, std::move(revoked));
  return absl::OkStatus();
}

}  // namespace

void AddTokenCommands(const CommandGroup& group) {
  const CommandGroup tokens = group.AddGroup("token", "Create, list and revoke access tokens",
                                             "penstock access token create ann --file access.yaml");
  auto [create, created] = tokens.Add("create", "Create a token, print it, and add its hash to the access file",
                                      "penstock access token create ann --file access.yaml > ann.token\n"
                                      "penstock access token create billing --file access.yaml --for 365d",
                                      CreateToken);
  AddText(create, "WHO", &created.who, "WHO", "The principal, as named in the rules")->required();
  AddText(create, "--file", &created.file, "FILE", "Edit this access file instead of printing the line to add");
  AddText(create, "--sqs", &created.sqs_key_file, "KEY_FILE",
          "Print AWS credentials for the SQS port, derived from this sqs.key_file (created if missing)");
  AddDuration(create, "--for", &created.life, "Expire the token after this duration", absl::Seconds(1))
      ->default_str("90d");

  auto [list, listed] = tokens.Add("list", "List the tokens in an access file",
                                   "penstock access token list --file access.yaml", ListTokens);
  AddText(list, "WHO", &listed.who, "WHO", "Show only this principal's tokens");
  AddText(list, "--file", &listed.file, "FILE", "Read this access file")->required();

  auto [revoke, revoked] = tokens.Add("revoke", "Remove a token from an access file",
                                      "penstock access token revoke 3f9a61c07b2e --file access.yaml\n"
                                      "penstock access token revoke ann --all --file access.yaml",
                                      RevokeToken);
  AddText(revoke, "TOKEN", &revoked.token, "TOKEN", "A token's ID, its principal, or the token itself")->required();
  AddText(revoke, "--file", &revoked.file, "FILE", "Edit this access file")->required();
  revoke.add_flag("--all", revoked.all, "Revoke all of the principal's tokens");
}

}  // namespace penstock::cli
