package penstock

import (
	"context"
	"slices"
)

// A DeadEvent describes a task that has died.
type DeadEvent struct {
	ID              string       `json:"-"` // of the event, for deduplication
	TaskID          string       `json:"task_id"`
	Queue           string       `json:"queue"`
	Type            string       `json:"type"`
	Attempts        int          `json:"attempts"`
	Tags            []string     `json:"tags"`
	UniqueKey       string       `json:"unique_key"`
	Key             string       `json:"key"`
	Group           string       `json:"group"`
	DeadReason      string       `json:"dead_reason"` // such as "rejected" or "expired"
	Error           *TaskFailure `json:"error"`       // of the last attempt, if that failed
	DeadLetterQueue string       `json:"dead_letter_queue"`
}

// OnDeadEvent handles the dead events in an event queue, which QueueSettings.Events of other queues names. The hook runs at
// least once for every dead task, whatever the reason, and is retried if it returns an error.
func (w *Worker) OnDeadEvent(queue string, hook func(ctx context.Context, event DeadEvent) error) {
	type cloudEvent struct {
		ID   string
		Data DeadEvent
	}
	Handle(w, "penstock.task.dead", func(ctx context.Context, _ *Task, event cloudEvent) (None, error) {
		event.Data.ID = event.ID
		return None{}, hook(ctx, event.Data)
	})
	w.addDefaultQueue(queue)
	if queues := w.options.Queues; len(queues) > 0 && !slices.Contains(queues, queue) {
		w.options.Queues = append(slices.Clip(queues), queue)
	}
}
