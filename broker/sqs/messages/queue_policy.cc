#include "broker/sqs/messages/queue_policy.h"

#include <algorithm>
#include <iterator>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "broker/sqs/messages/addresses.h"
#include "broker/sqs/messages/errors.h"
#include "broker/sqs/messages/json_document.h"
#include "broker/sqs/messages/text.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker::sqs {
namespace {

constexpr int kStatementActionsMax = 7;
constexpr int kStatementPrincipalsMax = 50;
constexpr std::string_view kOwnerActions[] = {"AddPermission", "CreateQueue",      "DeleteQueue",
                                              "ListQueues",    "RemovePermission", "SetQueueAttributes"};

// A policy may have a single statement in place of a list.
nlohmann::json& StatementsOf(nlohmann::json& policy) {
  nlohmann::json& statements = policy["Statement"];
  if (statements.is_null()) statements = nlohmann::json::array();
  if (!statements.is_array()) statements = nlohmann::json::array({statements});
  return statements;
}

nlohmann::json::iterator FindStatement(nlohmann::json& statements, const std::string& label) {
  return std::find_if(statements.begin(), statements.end(),
                      [&](const nlohmann::json& statement) { return StringMember(statement, "Sid") == label; });
}

nlohmann::json StringOrList(const std::vector<std::string>& values) {
  return values.size() == 1 ? nlohmann::json(values.front()) : nlohmann::json(values);
}

absl::StatusOr<std::vector<std::string>> StatementActions(const sqs_api::AddPermissionRequest& request) {
  if (request.actions().empty()) return MissingParameter("Actions");
  if (request.actions_size() > kStatementActionsMax) {
    return Error(ErrorType::kOverLimit, fmt::format("{} Actions were found, maximum allowed is {}.",
                                                    request.actions_size(), kStatementActionsMax));
  }
  const google::protobuf::ServiceDescriptor& service = *sqs_api::Context::descriptor()->file()->service(0);
  std::vector<std::string> actions;
  for (const std::string& action : request.actions()) {
    const std::string& name = actions.emplace_back("SQS:" + action);
    if (std::find(std::begin(kOwnerActions), std::end(kOwnerActions), action) != std::end(kOwnerActions)) {
      return InvalidParameter("ActionName", name, "Only the queue owner is allowed to invoke this action");
    }
    if (action != "*" && service.FindMethodByName(action) == nullptr) {
      return InvalidParameter("ActionName", name, "Must be the name of an SQS action, or *");
    }
  }
  return actions;
}

absl::StatusOr<std::vector<std::string>> StatementPrincipals(const sqs_api::AddPermissionRequest& request) {
  if (request.aws_account_ids().empty()) return InvalidParameter("PrincipalId", "[]", "Unable to verify");
  if (request.aws_account_ids_size() > kStatementPrincipalsMax) {
    return Error(ErrorType::kOverLimit, fmt::format("{} Principals were found, maximum allowed is {}.",
                                                    request.aws_account_ids_size(), kStatementPrincipalsMax));
  }
  std::vector<std::string> principals;
  for (const std::string& account : request.aws_account_ids()) {
    if (account.size() != 12 || !std::all_of(account.begin(), account.end(), absl::ascii_isdigit)) {
      return InvalidParameter("PrincipalId", account, "An account ID must have 12 digits");
    }
    principals.push_back(fmt::format("arn:aws:iam::{}:root", account));
  }
  return principals;
}

}  // namespace

bool HasDenyStatement(std::string_view policy) {
  nlohmann::json json = ParseJsonObject(policy);
  const nlohmann::json& statements = StatementsOf(json);
  return std::any_of(statements.begin(), statements.end(), [](const nlohmann::json& statement) {
    return absl::AsciiStrToLower(StringMember(statement, "Effect")) == "deny";
  });
}

absl::StatusOr<std::string> EditPolicy(std::string_view policy, const sqs_api::AddPermissionRequest& request) {
  const std::string& label = request.label();
  if (label.empty()) return MissingParameter("Label");
  if (!IsIdentifier(label)) {
    return InvalidParameter("Label", label, "Must have 1 to 80 alphanumeric characters, hyphens or underscores");
  }
  ASSIGN_OR_RETURN(const std::vector<std::string> actions, StatementActions(request));
  ASSIGN_OR_RETURN(const std::vector<std::string> principals, StatementPrincipals(request));
  const std::string arn = QueueArn(request.context(), NameInUrl(request.queue_url()));
  nlohmann::json json = ParseJsonObject(policy);
  if (json.empty()) json = {{"Version", "2012-10-17"}, {"Id", arn + "/SQSDefaultPolicy"}};
  nlohmann::json& statements = StatementsOf(json);
  if (FindStatement(statements, label) != statements.end()) return InvalidParameter("Label", label, "Already exists");
  nlohmann::json statement = {{"Sid", label}, {"Effect", "Allow"}, {"Resource", arn}};
  statement["Principal"]["AWS"] = StringOrList(principals);
  statement["Action"] = StringOrList(actions);
  statements.push_back(std::move(statement));
  return PrintJson(json);
}

absl::StatusOr<std::string> EditPolicy(std::string_view policy, const sqs_api::RemovePermissionRequest& request) {
  if (request.label().empty()) return MissingParameter("Label");
  nlohmann::json json = ParseJsonObject(policy);
  nlohmann::json& statements = StatementsOf(json);
  const auto found = FindStatement(statements, request.label());
  if (found == statements.end())
    return InvalidParameter("Label", request.label(), "can't find label on existing policy");
  statements.erase(found);
  return statements.empty() ? std::string() : PrintJson(json);
}

}  // namespace penstock::broker::sqs
