package penstock

import (
	"context"
	"fmt"
	"log"
	"log/slog"
)

// LogHandler wraps a slog.Handler so that records logged with a handler's context get task_queue, task_type, task_id and
// task_attempt. With the context of a whole batch, task_batch_size replaces the last two.
func LogHandler(next slog.Handler) slog.Handler {
	// slog.SetDefault deadlocks with a wrapper of its built-in handler (go.dev/issue/61892).
	if fmt.Sprintf("%T", next) == "*slog.defaultHandler" {
		next = slog.NewTextHandler(log.Writer(), nil)
	}
	return taskLogHandler{next}
}

type taskLogHandler struct{ slog.Handler }

func (h taskLogHandler) Handle(ctx context.Context, record slog.Record) error {
	if batch, ok := ctx.Value(batchKey{}).(batchInfo); ok {
		record = record.Clone()
		record.Add("task_queue", batch.queue, "task_type", batch.taskType, "task_batch_size", batch.size)
	} else if task := TaskFrom(ctx); task != nil {
		record = record.Clone()
		record.Add("task_queue", task.Queue, "task_type", task.Type, "task_id", task.ID, "task_attempt", task.Attempt)
	}
	return h.Handler.Handle(ctx, record)
}

func (h taskLogHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return taskLogHandler{h.Handler.WithAttrs(attrs)}
}

func (h taskLogHandler) WithGroup(name string) slog.Handler {
	return taskLogHandler{h.Handler.WithGroup(name)}
}
