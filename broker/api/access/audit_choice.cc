#include "broker/api/access/audit_choice.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "broker/api/fields.h"
#include "broker/api/page_token.h"
#include "broker/api/tasks/convert.h"
#include "common/status.h"
#include "fmt/format.h"
#include "google/protobuf/util/time_util.h"

namespace penstock::broker {
namespace {

constexpr size_t kAuditFilterBytes = 256;

Time TimeOfEntry(const v1::AuditEntry& entry) {
  return google::protobuf::util::TimeUtil::TimestampToMicroseconds(entry.time());
}

}  // namespace

absl::StatusOr<AuditChoice> AuditChoice::Make(const v1::AuditFilter& filter, std::shared_ptr<const Pass> pass) {
  const FieldPath at("filter");
  RETURN_IF_ERROR(CheckSize(FieldPath(at, "who"), filter.who(), 0, kAuditFilterBytes));
  RETURN_IF_ERROR(CheckSize(FieldPath(at, "queue"), filter.queue(), 0, kAuditFilterBytes));
  RETURN_IF_ERROR(CheckSize(FieldPath(at, "text"), filter.text(), 0, kAuditFilterBytes));
  // An empty list would claim that nothing happened in the queue.
  if (pass != nullptr && !filter.queue().empty() && !filter.queue().contains('*'))
    RETURN_IF_ERROR(pass->grant.Check(Right::kOperate, filter.queue()));
  AuditChoice choice;
  if (filter.has_start_time()) {
    ASSIGN_OR_RETURN(choice.start_, CheckTime(FieldPath(at, "start_time"), filter.start_time()));
  }
  if (filter.has_end_time()) {
    ASSIGN_OR_RETURN(choice.end_, CheckTime(FieldPath(at, "end_time"), filter.end_time()));
  }
  choice.filter_ = filter;
  absl::AsciiStrToLower(choice.filter_.mutable_text());
  choice.pass_ = std::move(pass);
  return choice;
}

bool AuditChoice::IsTooOld(const v1::AuditEntry& entry) const {
  return entry.has_time() && TimeOfEntry(entry) < start_;
}

bool AuditChoice::Fits(const v1::AuditEntry& entry) const {
  const auto& queues = entry.queues();
  const auto allowed = [this](std::string_view queue) { return Allows(pass_.get(), Right::kOperate, queue); };
  const auto asked = [this](std::string_view queue) { return FitsPattern(filter_.queue(), queue); };
  if (queues.empty() ? !allowed(kAllQueues) : !std::all_of(queues.begin(), queues.end(), allowed)) return false;
  if (IsTooOld(entry) || TimeOfEntry(entry) >= end_) return false;
  if (!filter_.who().empty() && entry.who() != filter_.who()) return false;
  if (!filter_.queue().empty() && std::none_of(queues.begin(), queues.end(), asked)) return false;
  if (filter_.text().empty()) return true;
  const std::string text = fmt::format("{} {} {} {}", entry.method(), entry.request(), entry.outcome(), entry.result());
  return absl::StrContains(absl::AsciiStrToLower(text), filter_.text());
}

absl::StatusOr<AuditListing> ToAuditListing(const v1::ListAuditEntriesRequest& request, const ApiLimits& limits,
                                            std::shared_ptr<const Pass> pass) {
  AuditListing listing;
  ASSIGN_OR_RETURN(listing.choice, AuditChoice::Make(request.filter(), std::move(pass)));
  ASSIGN_OR_RETURN(listing.page_size, ToPageSize(request.page_size(), limits));
  if (request.page_token().empty()) return listing;
  ASSIGN_OR_RETURN(const PageToken token, PageToken::Parse(request.page_token()));
  if (token.phase != kAuditPage) return BadField(FieldPath("page_token"), "was not returned by ListAuditEntries");
  listing.before = token.place[0];
  return listing;
}

}  // namespace penstock::broker
