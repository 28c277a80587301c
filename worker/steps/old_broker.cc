#include "worker/steps/old_broker.h"

#include <algorithm>
#include <utility>

#include "client/proto_time.h"
#include "common/status.h"
#include "worker/steps/history.h"

namespace penstock::steps {
namespace {

template <class Request, class Source>
Request WithLeaseOf(const Source& source) {
  Request request;
  request.set_task_id(source.task_id());
  request.set_fencing_token(source.fencing_token());
  return request;
}

}  // namespace

OldBroker::OldBroker(Transport& transport, v1::ReadStepsResponse* stored) : transport_(transport) {
  MutexLock lock(mu_);
  for (v1::Step& step : *stored->mutable_steps()) {
    step.set_handled(step.kind() == v1::STEP_KIND_RUN && step.state() == v1::STEP_STATE_FAILED);
  }
  NumberAll(stored);
  stored->mutable_history()->set_last_sequence(ended_.size());
}

void OldBroker::Number(v1::Step* step) {
  if (!HasEnded(*step)) return;
  const auto [position, is_new] = ended_.try_emplace(step->name(), *step);
  if (is_new) position->second.set_sequence(ended_.size());
  step->set_sequence(position->second.sequence());
}

void OldBroker::NumberAll(v1::ReadStepsResponse* stored) {
  std::multimap<absl::Time, v1::Step*> by_end;
  for (v1::Step& step : *stored->mutable_steps()) by_end.emplace(FromProto(step.end_time()), &step);
  for (const auto& [time, step] : by_end) Number(step);
}

absl::Status OldBroker::Poll(const v1::ApplyStepRequest& request, const std::stop_token& stop,
                             v1::ApplyStepResponse* response) {
  ASSIGN_OR_RETURN(v1::ReadStepsResponse stored, transport_.Send(WithLeaseOf<v1::ReadStepsRequest>(request), stop));
  NumberAll(&stored);
  for (const auto& [name, step] : ended_) {
    if (step.sequence() > request.poll().seen()) *response->add_ended() = step;
  }
  return absl::OkStatus();
}

absl::StatusOr<v1::ApplyStepResponse> OldBroker::Send(const v1::ApplyStepRequest& request,
                                                      const std::stop_token& stop) {
  if (request.has_select() || request.has_deferred()) return absl::UnimplementedError("the broker is too old");
  MutexLock lock(mu_);
  for (const std::string& name : request.handled()) {
    if (auto failure = unstored_failures_.extract(name))
      RETURN_IF_ERROR(transport_.Send(failure.mapped(), stop).status());
  }
  v1::ApplyStepResponse response;
  if (request.has_poll()) {
    RETURN_IF_ERROR(Poll(request, stop, &response));
  } else if (request.has_start() || request.run().has_error()) {
    response.mutable_step()->set_name(request.name());
    response.mutable_step()->set_kind(v1::STEP_KIND_RUN);
    response.mutable_step()->set_state(request.has_start() ? v1::STEP_STATE_PENDING : v1::STEP_STATE_FAILED);
    if (request.has_run()) (unstored_failures_[request.name()] = request).mutable_run()->clear_result();
  } else {
    ASSIGN_OR_RETURN(response, transport_.Send(request, stop));
  }
  if (response.has_step()) Number(response.mutable_step());
  response.mutable_history()->set_last_sequence(ended_.size());
  return response;
}

absl::StatusOr<v1::ReadStepsResponse> OldBroker::Send(const v1::ReadStepsRequest& request,
                                                      const std::stop_token& stop) {
  MutexLock lock(mu_);
  v1::ReadStepsResponse response;
  v1::Step& step = *response.add_steps() = ended_.at(request.results_from());
  if (!step.result_omitted()) return response;
  auto read = WithLeaseOf<v1::ReadStepResultsRequest>(request);
  read.set_step(step.name());
  ASSIGN_OR_RETURN(v1::ReadStepResultsResponse page, transport_.Send(read, stop));
  if (page.children().empty()) return absl::InternalError("the broker returned no result");
  step.mutable_result()->Swap(page.mutable_children(0)->mutable_result());
  step.clear_result_omitted();
  return response;
}

}  // namespace penstock::steps
