#ifndef PENSTOCK_WORKER_HEALTH_H_
#define PENSTOCK_WORKER_HEALTH_H_

namespace penstock {

// A snapshot of a worker, for health probes and metrics.
struct WorkerHealth {
  bool connected = false;  // the worker has a session with a broker
  bool draining = false;   // the worker takes no more tasks
  int running = 0;         // tasks in handlers, including stuck ones
  int stuck = 0;           // tasks whose handlers still run after the run timeout
  bool live = false;       // the worker is started, and has neither stopped nor failed
};

}  // namespace penstock

#endif  // PENSTOCK_WORKER_HEALTH_H_
