package main

import (
	"context"
	"math"
	"time"

	"penstock.internal/penstock"
)

// readStream sends the events of a `stream` request.
func readStream(ctx context.Context, client *penstock.Client, request object, send func(object, error)) {
	ctx, cancel := context.WithTimeout(ctx, get(request, "timeout", time.Hour))
	defer cancel()
	var items []*penstock.OutputEvent
	for event, err := range client.Stream(ctx, text(request, "task_id"), uint64(get(request, "after", 0))) {
		if err != nil {
			send(object{"event": "output"}, err)
			return
		}
		shown := object{"event": "output", "kind": event.Kind, "position": event.Position}
		switch event.Kind {
		case penstock.OutputItem:
			items, shown["value"], shown["step"] = append(items, event), event.Value, event.Step
		case penstock.OutputRestart:
			var discards []uint64
			for _, item := range items {
				if event.Discards(item) {
					discards = append(discards, item.Position)
				}
			}
			shown["attempt"], shown["discards"] = event.Attempt, discards
		case penstock.OutputEnd:
			shown["task"] = showTask(event.Task)
		}
		send(shown, nil)
	}
}

// emitValues executes an `emit` request.
func (r *run) emitValues(order object) error {
	if kind := text(order, "invalid"); kind != "" {
		return r.task.Emit(r.ctx, object{"nan": math.NaN(), "bytes": []byte("a")}[kind])
	}
	for i := range get(order, "count", 1) {
		value, given := order["json"]
		if !given {
			value = i
		}
		if err := r.task.Emit(r.ctx, value); err != nil {
			return err
		}
	}
	return nil
}

func (r *run) reportCosts(from object, field string) error {
	for unit, amount := range get(from, field, map[string]int64{}) {
		if err := r.task.ReportCost(unit, amount); err != nil {
			return err
		}
	}
	return nil
}
