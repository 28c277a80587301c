package penstock

import (
	"slices"
	"time"

	"penstock.internal/penstock/internal/metrics"
	"penstock.internal/penstock/internal/pb"
)

// Metrics returns the worker's metrics in the Prometheus text format. HealthHandler serves them at /metrics.
func (w *Worker) Metrics() string {
	w.mu.Lock()
	health := w.healthLocked()
	snapshot := metrics.Snapshot{
		Slots: w.slots, Busy: health.Running, Stuck: health.Stuck, Reconnects: max(w.welcomes-1, 0),
		Connected: health.Connected, Draining: health.Draining, Attempts: slices.Clone(w.attempts),
	}
	w.mu.Unlock()
	return snapshot.Text()
}

// countAttempts creates the counters of all task types, and returns the core's OnEnd callback. Both require the lock.
func (w *Worker) countAttempts() func(string, *pb.TaskOutcome, time.Duration) {
	index := map[string]int{}
	for i, name := range w.types() {
		index[name] = i
		w.attempts = append(w.attempts, metrics.Attempts{Type: name})
	}
	return func(taskType string, outcome *pb.TaskOutcome, started time.Duration) {
		duration := outcome.GetRunDuration().AsDuration()
		if outcome == nil || outcome.GetReleased() != nil { // the core does not time the runs that it gives up
			duration = w.now() - started
		}
		w.attempts[index[taskType]].Record(outcome, duration)
	}
}
