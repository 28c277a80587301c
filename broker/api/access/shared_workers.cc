#include "broker/api/access/shared_workers.h"

#include <algorithm>
#include <string>

#include "broker/api/admin/convert_queue.h"

namespace penstock::broker {
namespace {

bool MayReadAllQueuesOf(const WorkerView& worker, const Pass* pass) {
  return std::ranges::all_of(worker.queues, [pass](const auto& queue) { return Allows(pass, Right::kRead, queue); });
}

WorkerLoad SumReadableLoads(const WorkerView& worker, const Pass* pass) {
  WorkerLoad sum;
  for (const WorkerLoad& load : worker.loads) {
    if (!Allows(pass, Right::kRead, load.queue)) continue;
    sum.running += load.running;
    sum.started += load.started;
    sum.oldest_run = std::max(sum.oldest_run, load.oldest_run);
    sum.stuck_tasks.insert(sum.stuck_tasks.end(), load.stuck_tasks.begin(), load.stuck_tasks.end());
  }
  return sum;
}

}  // namespace

bool MayReadWorker(const WorkerView& worker, const Pass* pass) {
  return Allows(pass, Right::kRead, kAllQueues) ||
         std::ranges::any_of(worker.queues, [pass](const auto& queue) { return Allows(pass, Right::kRead, queue); });
}

std::vector<TaskId> VisibleStuckTasks(const WorkerView& worker, const Pass* pass) {
  if (worker.stuck_tasks.empty() || MayReadAllQueuesOf(worker, pass)) return worker.stuck_tasks;
  return SumReadableLoads(worker, pass).stuck_tasks;
}

void ShowWorker(const WorkerView& worker, const Pass* pass, v1::Worker* out) {
  if (MayReadAllQueuesOf(worker, pass)) return ToProto(worker, out);
  const WorkerLoad load = SumReadableLoads(worker, pass);
  WorkerView visible = worker;
  std::erase_if(visible.queues, [pass](const std::string& queue) { return !Allows(pass, Right::kRead, queue); });
  visible.types.clear();  // a worker does not say which queue a type belongs to
  visible.running = load.running;
  visible.started = load.started;
  visible.oldest_run = load.oldest_run;
  visible.stuck_tasks = load.stuck_tasks;
  if (visible.pull) visible.concurrency = load.running;  // it counts the tasks held in all queues
  ToProto(visible, out);
  out->set_withheld(true);
}

}  // namespace penstock::broker
