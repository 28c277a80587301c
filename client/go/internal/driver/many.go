package main

import (
	"context"

	"penstock.internal/penstock"
)

func enqueueAll(ctx context.Context, c *penstock.Client, r object) (any, error) {
	listed, _ := r["tasks"].([]any)
	stored, err := c.EnqueueAll(ctx, func(yield func(penstock.NewTask) bool) {
		for i := range get(r, "count", len(listed)) {
			spec := r["task"]
			if listed != nil {
				spec = listed[i]
			}
			if !yield(taskOf(spec.(object))) {
				return
			}
		}
	})
	answer := object{"task_ids": penstock.IDs(stored)}
	if err != nil {
		failure := showError(err)
		failure["message"], answer["error"] = err.Error(), failure
	}
	return answer, nil
}

func waitAll(ctx context.Context, c *penstock.Client, r object) (any, error) {
	all, err := penstock.WaitAll[[]byte](ctx, c, get(r, "task_ids", []string(nil)))
	answer := make([]any, len(all))
	for i, one := range all {
		if answer[i] = (object{"result": show(one.Value)}); one.Err != nil {
			answer[i] = object{"error": showError(one.Err)}
		}
	}
	return answer, err
}
