package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"penstock.internal/penstock"
)

// runSteps executes the script of a durable handler and returns the values of its steps.
func (r *run) runSteps(ctx context.Context, steps []any) ([]any, error) {
	values := []any{}
	for _, entry := range steps {
		step := entry.(object)
		value, err := r.runStep(ctx, step)
		switch {
		case err == nil:
		case step["catch"] == "all":
			value = "caught"
		case step["catch"] == "child_failed" && errors.Is(err, penstock.ErrChildFailed):
			value = err.Error()
		case step["catch"] == "interrupted" && errors.Is(err, penstock.ErrStepInterrupted):
			value = "interrupted"
		default:
			return nil, err
		}
		if name := cmp.Or(text(step, "run"), text(step, "call")); name != "" {
			r.values.Store(name, value)
		}
		values = append(values, value)
	}
	return values, nil
}

func (r *run) runStep(ctx context.Context, step object) (any, error) {
	seconds := get(step, "seconds", time.Duration(0))
	switch {
	case step["run"] != nil:
		return r.runBody(ctx, step)
	case step["emit"] != nil:
		return nil, r.task.Emit(ctx, step["emit"])
	case step["report_cost"] != nil:
		return nil, r.reportCosts(step, "report_cost")
	case step["raise"] != nil:
		return nil, errors.New(text(step, "raise"))
	case step["sleep"] != nil:
		return nil, penstock.Sleep(ctx, text(step, "sleep"), seconds)
	case step["signal"] != nil:
		options := penstock.SignalOptions{Signal: text(step, "name"), Timeout: get(step, "timeout", time.Duration(0))}
		var value any
		var err error
		if step["type"] == "int" {
			value, err = penstock.WaitForSignal[int](ctx, text(step, "signal"), options)
		} else {
			value, err = penstock.WaitForSignal[any](ctx, text(step, "signal"), options)
		}
		if errors.Is(err, penstock.ErrSignalTimeout) {
			return "timed out", nil
		}
		return value, err
	case step["call"] != nil:
		spec := step["task"].(object)
		return penstock.Call(ctx, text(step, "call"), definitionOf(spec), payloadOf(spec, "payload"), r.childFiles(spec)...)
	case step["map"] != nil:
		return r.runMap(ctx, step)
	case step["patched"] != nil:
		patched, err := penstock.Patched(ctx, text(step, "patched"))
		if err != nil {
			return nil, err
		}
		steps, _ := step[map[bool]string{true: "then", false: "else"}[patched]].([]any)
		return r.runSteps(ctx, steps)
	case step["parallel"] != nil:
		scripts := step["parallel"].([]any)
		values, branches := make([]any, len(scripts)), make([]func(context.Context) error, len(scripts))
		for i, script := range scripts {
			branches[i] = func(ctx context.Context) (err error) {
				values[i], err = r.runSteps(ctx, script.([]any))
				return err
			}
		}
		return values, penstock.Parallel(ctx, branches...)
	}
	return nil, fmt.Errorf("unknown step: %v", step)
}

func (r *run) runBody(ctx context.Context, step object) (any, error) {
	backoff, executions := get(step, "backoff", time.Duration(0)), 0
	options := penstock.RunOptions{MaxAttempts: get(step, "max_attempts", 0), Retry: penstock.RetryPolicy{InitialBackoff: backoff, MaxBackoff: backoff}}
	options.Timeout, options.NamedCosts = get(step, "timeout", time.Duration(0)), get(step, "cost", map[string]int64(nil))
	body := func(ctx context.Context) (any, error) {
		values, _ := step["emits"].([]any)
		for _, value := range values {
			if err := r.task.Emit(ctx, value); err != nil {
				return nil, err
			}
		}
		if err := r.reportCosts(step, "costs"); err != nil {
			return nil, err
		}
		result := step["json"]
		if source, ok := step["attach"].(object); ok {
			var err error
			if result, err = r.attach(ctx, source); err != nil {
				return nil, err
			}
		}
		r.emit("step", step["run"])
		time.Sleep(get(step, "seconds", time.Duration(0)))
		if executions++; step["error"] != nil && executions <= get(step, "failures", executions) {
			err := errors.New(text(step, "error"))
			if step["retry_after"] != nil {
				err = penstock.RetryAfter(get(step, "retry_after", time.Duration(0)), err, coolScopes[text(step, "cool")])
			}
			return nil, err
		}
		return result, nil
	}
	if step["type"] != "int" {
		return penstock.Step(ctx, text(step, "run"), body, options)
	}
	return penstock.Step(ctx, text(step, "run"), func(ctx context.Context) (int, error) {
		if _, err := body(ctx); err != nil {
			return 0, err
		}
		return get(step, "json", 0), nil
	}, options)
}

func (r *run) runMap(ctx context.Context, step object) (any, error) {
	items := func(yield func(any) bool) {
		listed, _ := step["items"].([]any)
		for i := range get(step, "count", len(listed)) {
			item := step["json"]
			if listed != nil {
				item = listed[i]
			} else if item == nil {
				item = i
			}
			if !yield(item) {
				return
			}
		}
	}
	options := penstock.MapOptions{MaxFailures: get(step, "max_failures", 0), TaskOptions: r.childFiles(step["task"].(object))}
	results, err := penstock.Map(ctx, text(step, "map"), definitionOf(step["task"].(object)), items, options)
	if err != nil {
		return nil, err
	}
	values := []any{}
	for value, err := range results {
		if errors.Is(err, penstock.ErrChildFailed) {
			value = "failed"
		} else if err != nil {
			return nil, err
		}
		values = append(values, value)
	}
	return values, nil
}

func (r *run) emit(event string, step any) {
	r.driver.write(object{"event": event, "run": r.number, "task_id": r.task.ID, "step": step})
}

// definitionOf leaves out the files, which belong to each call.
func definitionOf(spec object) penstock.Definition[any, any] {
	spec = maps.Clone(spec)
	delete(spec, "files")
	if graph, ok := spec["workflow"].(object); ok {
		return penstock.DefineWorkflow[any, any](text(spec, "queue"), workflowOf(graph), optionsOf(spec, false)...)
	}
	return penstock.Define[any, any]("replaced", text(spec, "type"), optionsOf(spec, false)...).OnQueue(text(spec, "queue"))
}

func workflowOf(graph object) *penstock.Workflow {
	flow := &penstock.Workflow{Name: text(graph, "name"), Output: text(graph, "output"), FailFast: get(graph, "fail_fast", false)}
	for _, entry := range graph["steps"].([]any) {
		fields := maps.Clone(entry.(object))
		task, _ := fields["task"].(object)
		delete(fields, "task")
		var step penstock.StepSpec
		read(fields, &step)
		switch {
		case task["json"] != nil:
			flow.Add(step.Name, taskOf(task), step.StepOptions)
		case task != nil:
			flow.Add(step.Name, definitionOf(task).Task(fileOptionsOf(task)...), step.StepOptions)
		case step.Sleep != nil:
			flow.Sleep(step.Name, *step.Sleep, step.StepOptions)
		default:
			signal := penstock.SignalOptions{Signal: step.Signal, Timeout: get(fields, "timeout", time.Duration(0))}
			flow.WaitForSignal(step.Name, signal, step.StepOptions)
		}
	}
	return flow
}
