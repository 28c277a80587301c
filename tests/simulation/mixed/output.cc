#include "tests/simulation/mixed/output.h"

#include <algorithm>
#include <utility>

#include "fmt/format.h"

namespace penstock::broker::mixed {

RunOutput::RunOutput(Context& context, const Delivery& delivery)
    : context_(context),
      checkpoint_(delivery.checkpoint_data()),
      enabled_(checkpoint_.empty() ? delivery.task.value() % 3 == 0 : checkpoint_.starts_with("first")),
      batch_{delivery.task, delivery.token, 0} {
  if (!checkpoint_.starts_with("first")) return;
  context.Expect(delivery.checkpoint->follow_ups == "before " + checkpoint_, "checkpoint", delivery.task,
                 "it has the follow-up tasks " + delivery.checkpoint->follow_ups);
}

void RunOutput::Emit(const std::string& value) {
  ++point_.ordinal;
  batch_.writes.push_back({.data = value, .point = point_});
  expected_.text += value;
}

void RunOutput::BeforeStep(size_t index) {
  if (index < std::exchange(next_step_, index + 1)) return;
  Emit(fmt::format("[step {}]", index));
  batch_.writes.push_back({output::Write::Kind::kKeep});
}

void RunOutput::AfterStep(const v1::ApplyStepResponse& response, const std::string& own_result) {
  const v1::Step& step = response.step();
  expected_.steps[step.name()] = step.result().data();
  if (step.result().data() == own_result) batch_.writes.push_back({.data = own_result, .step = step.name()});
  if (!response.has_history() || step.sequence() <= point_.after_sequence) return;
  point_ = {step.sequence(), 0};
  Emit(fmt::format("[{} gave {}]", step.name(), step.result().data()));
}

void RunOutput::Finish(const std::string& own_result, bool use_checkpoint) {
  expected_.text += checkpoint_;
  if (use_checkpoint && checkpoint_.empty()) {
    Emit("first " + own_result);
    batch_.writes.push_back({.kind = output::Write::Kind::kCheckpoint,
                             .data = "first " + own_result,
                             .follow_ups = "before first " + own_result});
  }
  Emit("last " + own_result);
}

void RunOutput::Flush(const std::string& queue, const std::function<void()>& done) {
  if (!enabled_ || batch_.writes.empty()) return done();
  const output::EmitCommand emit{Ticket(), queue, {batch_}};
  const uint64_t end = batch_.offset.value_or(0) + batch_.writes.size();
  batch_.offset = end;
  batch_.writes.clear();
  if (context_.Misbehaves(5)) context_.Call(emit);  // a duplicate
  context_.CallUntilAnswered(emit, [this, end, done](const Reply& reply) {
    if (!reply.status.ok()) return context_.Expect(false, "output", batch_.task, reply.status.ToString());
    const output::BatchResult& result = std::get<output::EmitReply>(reply.value).results.at(0);
    const bool fenced = result.failure == output::Failure::kStaleLease;
    if (fenced) context_.Count("output fenced");
    context_.Expect(fenced || result.next_offset == end, "output", batch_.task, "not stored: " + result.message);
    done();
  });
}

void RunOutput::Completed() {
  if (enabled_) context_.ledger.outputs[batch_.task] = expected_;
}

output::Entries ApplyMarkers(const output::Entries& entries) {
  output::Entries items;
  for (const output::Entry& entry : entries) {
    if (!entry.restart) {
      items.push_back(entry);
      continue;
    }
    const output::Restart& restart = *entry.restart;
    std::erase_if(items, [&](const output::Entry& item) {
      if (item.step.empty()) return item.position > restart.keep_through;
      return std::count(restart.steps.begin(), restart.steps.end(), item.step) > 0;
    });
  }
  return items;
}

void CheckOutput(Context& context, TaskId id, const CensusTask& task) {
  const auto found = context.ledger.outputs.find(id);
  if (task.state != State::kCompleted || found == context.ledger.outputs.end()) return;
  Ledger::Output expected = found->second;
  const output::Entries items = ApplyMarkers(task.output);
  if (items.size() < task.output.size()) context.Count("output restarted");
  std::string text;
  for (const output::Entry& item : items) {
    if (item.step.empty()) {
      text += item.json;
    } else {
      const bool current = item.json == std::exchange(expected.steps[item.step], "");
      context.Expect(current, "output", id, "an obsolete or repeated item of step " + item.step);
    }
  }
  context.Expect(text == expected.text, "output", id, fmt::format("{} instead of {}", text, expected.text));
}

}  // namespace penstock::broker::mixed
