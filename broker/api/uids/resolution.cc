#include "broker/api/uids/resolution.h"

#include <optional>
#include <utility>

#include "broker/api/access/claims.h"
#include "broker/api/lookup/task_key.h"
#include "broker/api/uids/resolve.h"
#include "broker/api/uids/uid.h"
#include "broker/core/uids/retention.h"
#include "common/clock.h"
#include "common/status_details.h"
#include "fmt/format.h"
#include "google/protobuf/descriptor.h"
#include "penstock/v1/file_service.pb.h"
#include "penstock/v1/workflow_service.pb.h"

namespace penstock::broker::uids {
namespace {

// No method accepts a longer list.
constexpr int kListedUidsMax = 100'000;
// The core reads the records of one query in one step.
constexpr size_t kUidsPerQuery = 1'000;

// Only a bulk job's request nests its filter, and by one level.
void AddFilterFields(const google::protobuf::Descriptor& message, const FieldChain& parents,
                     std::vector<FieldChain>* fields) {
  for (int i = 0; i < message.field_count(); ++i) {
    const google::protobuf::FieldDescriptor* field = message.field(i);
    if (field->is_repeated() || field->message_type() == nullptr) continue;
    FieldChain chain = parents;
    chain.push_back(field);
    if (field->message_type() == v1::TaskFilter::descriptor()) {
      chain.push_back(v1::TaskFilter::descriptor()->FindFieldByNumber(v1::TaskFilter::kParentFieldNumber));
      fields->push_back(std::move(chain));
    } else if (parents.empty()) {
      AddFilterFields(*field->message_type(), chain, fields);
    }
  }
}

// The MessageId of an SQS message is a UUID too.
bool IsTaskIdInUuidForm(const std::string& text, const ApiLimits& limits) {
  const std::optional<TaskId> task = TaskId::Parse(text);
  return task && task->partition() < limits.placement.partitions();
}

// Such a request names a lease, which has its task's ID.
bool IsOfLeaseHolder(const Method& method) {
  if (method.request == &v1::UploadFileRequest::default_instance()) return true;
  return method.right == Right::kWork && method.request != &v1::FinishCallbackRequest::default_instance();
}

records::UidQuery QueryOf(absl::Span<const NamedUid> named) {
  records::UidQuery query;
  for (const NamedUid& one : named) query.add_uids(one.uid);
  return query;
}

}  // namespace

std::vector<FieldChain> TaskIdFieldsOf(const Method& method) {
  std::vector<FieldChain> fields;
  if (IsOfLeaseHolder(method)) return fields;
  const google::protobuf::Descriptor& request = *method.request->GetDescriptor();
  for (const char* name : {"task_id", "task_ids"}) {
    if (const google::protobuf::FieldDescriptor* field = request.FindFieldByName(name)) fields.push_back({field});
  }
  AddFilterFields(request, {}, &fields);
  return fields;
}

std::vector<NamedUid> FindNamedUids(const Method& method, const google::protobuf::Message& request,
                                    const ApiLimits& limits) {
  std::vector<NamedUid> named;
  std::string scratch;
  for (const FieldChain& chain : method.task_id_fields) {
    const google::protobuf::Message* parent = &request;
    for (size_t i = 0; i + 1 < chain.size(); ++i) parent = &parent->GetReflection()->GetMessage(*parent, chain[i]);
    const google::protobuf::Reflection& reflection = *parent->GetReflection();
    const google::protobuf::FieldDescriptor* field = chain.back();
    const int count = field->is_repeated() ? reflection.FieldSize(*parent, field) : 1;
    if (count > kListedUidsMax) continue;
    for (int i = 0; i < count; ++i) {
      const std::string& text = field->is_repeated()
                                    ? reflection.GetRepeatedStringReference(*parent, field, i, &scratch)
                                    : reflection.GetStringReference(*parent, field, &scratch);
      std::string uid = ParseUid(text);
      if (!uid.empty() && !IsTaskIdInUuidForm(text, limits)) named.push_back({&chain, i, text, std::move(uid)});
    }
  }
  return named;
}

std::unique_ptr<const Resolution> Resolution::Admit(const Method& method, Api& api,
                                                    const google::protobuf::Message& request, const Caller& caller,
                                                    std::vector<NamedUid> named) {
  if (lookup::KeyOf(method, request) || (caller.read_only && method.changes)) return nullptr;
  std::shared_ptr<const Pass> pass;
  if (!caller.vouched) {
    absl::StatusOr<std::shared_ptr<const Pass>> admitted = api.gate.Admit(caller.credentials, WallNow());
    if (!admitted.ok()) return nullptr;
    pass = *std::move(admitted);
  }
  if (pass != nullptr) {
    const Claim claim = ClaimOf(method, request);
    const bool may_be_producer =
        claim.or_producer && PrincipalOf(pass) != nullptr && pass->grant.AllowsSomewhere(Right::kSubmit);
    if (!may_be_producer && !CheckClaim(pass->grant, claim, nullptr).ok()) return nullptr;
  }
  return std::make_unique<const Resolution>(api, request, std::move(pass), std::move(named));
}

Resolution::Resolution(Api& api, const google::protobuf::Message& request, std::shared_ptr<const Pass> pass,
                       std::vector<NamedUid> named)
    : api_(api), request_(request), pass_(std::move(pass)), named_(std::move(named)) {}

void Resolution::Find(absl::Duration patience, PartitionCalls::Done done) const {
  // The caller's permissions may have changed during a wait.
  if (pass_ != nullptr && !api_.gate.StillHolds(*pass_, WallNow())) return done(RevokedError(*pass_));
  FindRest(ElapsedNow() + patience, std::make_shared<records::UidRecords>(), std::move(done));
}

void Resolution::FindRest(absl::Duration deadline, const std::shared_ptr<records::UidRecords>& found,
                          PartitionCalls::Done done) const {
  const auto known = static_cast<size_t>(found->records_size());
  if (known >= named_.size()) return done(*found);
  records::FindUidsRequest request;
  *request.mutable_query() = QueryOf(absl::MakeConstSpan(named_).subspan(known, kUidsPerQuery));
  const auto calls =
      std::make_shared<PartitionCalls>(api_, PartitionCalls::Completion::kMerged, deadline - ElapsedNow());
  calls->AddForEachPartition(std::move(request));
  calls->Start([this, deadline, found, done = std::move(done)](const absl::StatusOr<records::UidRecords>& part) {
    if (!part.ok()) return done(part);
    found->MergeFrom(*part);
    FindRest(deadline, found, done);
  });
}

std::shared_ptr<PartitionCalls> Resolution::PrepareWait(absl::Span<const NamedUid> awaited) const {
  records::AwaitUidsRequest request;
  *request.mutable_query() = QueryOf(awaited);
  auto calls = std::make_shared<PartitionCalls>(api_, PartitionCalls::Completion::kFirstEnd, absl::InfiniteDuration());
  calls->AddForEachPartition(std::move(request));
  return calls;
}

std::shared_ptr<google::protobuf::Message> Resolution::Rewrite(const records::UidRecords& found) const {
  std::shared_ptr<google::protobuf::Message> copy(request_.New());
  copy->CopyFrom(request_);
  for (size_t i = 0; i < named_.size(); ++i) {
    const TaskId task(found.records(static_cast<int>(i)).task_id());
    if (task.empty()) continue;
    const FieldChain& chain = *named_[i].field;
    google::protobuf::Message* parent = copy.get();
    for (size_t depth = 0; depth + 1 < chain.size(); ++depth) {
      parent = parent->GetReflection()->MutableMessage(parent, chain[depth]);
    }
    if (chain.back()->is_repeated()) {
      parent->GetReflection()->SetRepeatedString(parent, chain.back(), named_[i].index, task.ToString());
    } else {
      parent->GetReflection()->SetString(parent, chain.back(), task.ToString());
    }
  }
  return copy;
}

absl::StatusOr<v1::Task> Resolution::StandIn(const NamedUid& named, const records::UidRecord& record) const {
  if (record.has_rejection()) {
    const records::UidRecord::Rejection& rejection = record.rejection();
    const bool visible = rejection.queue().empty() || Allows(pass_.get(), Right::kRead, rejection.queue());
    const std::string reason = visible ? rejection.reason() : "see its error column";
    return RowRejected(fmt::format("the relay has rejected outbox row {}: {}", named.text, reason));
  }
  const std::optional<Time> created = CreateTimeOf(named.uid);
  if (created && *created + kEnqueuedRetention < api_.context.WallNow()) {
    return absl::NotFoundError(
        fmt::format("task {} not found; this uid is over 24 hours old, so its task may have passed its retention "
                    "period, or its outbox row was never relayed",
                    named.text));
  }
  v1::Task task;
  task.set_task_id(named.text);
  task.set_state(v1::TASK_STATE_SCHEDULED);
  task.set_waiting_reason("the relay has not enqueued its outbox row");
  return task;
}

}  // namespace penstock::broker::uids
