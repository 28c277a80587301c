package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"time"

	"penstock.internal/penstock"
)

// payloadOf is what a request hands over: bytes, or a value that the library encodes.
func payloadOf(from object, field string) any {
	if value, ok := from["json"]; ok {
		if value == nil {
			return json.RawMessage("null") // nil is no payload at all
		}
		return value
	}
	return get(from, field, []byte(nil))
}

func taskOf(spec object) penstock.NewTask {
	if spec["workflow"] != nil {
		return definitionOf(spec).With(payloadOf(spec, "payload"), fileOptionsOf(spec)...)
	}
	return penstock.NewTask{
		Queue: get(spec, "queue", ""), Type: get(spec, "type", ""), Payload: payloadOf(spec, "payload"), Options: optionsOf(spec, false),
	}
}

func tasksOf(specs any) []penstock.NewTask {
	var tasks []penstock.NewTask
	list, _ := specs.([]any)
	for _, spec := range list {
		tasks = append(tasks, taskOf(spec.(object)))
	}
	return tasks
}

// optionsOf makes options of the fields of a TaskSpec.
func optionsOf(spec object, update bool) []penstock.TaskOption {
	var options []penstock.TaskOption
	add := func(option penstock.TaskOption) { options = append(options, option) }
	contentType := false
	for name := range spec {
		switch name {
		case "queue":
			if update {
				add(penstock.ToQueue(get(spec, name, "")))
			}
		case "payload", "json":
			if update {
				add(penstock.NewPayload(payloadOf(spec, "payload")))
			}
		case "type", "workflow":
		case "files":
			options = append(options, fileOptionsOf(spec)...)
		case "content_type":
			contentType = true // after the payload, which says what it is
		case "headers":
			add(penstock.Headers(get(spec, name, map[string]string{})))
		case "priority":
			add(penstock.Priority(get(spec, name, 0)))
		case "run_time":
			add(penstock.RunAt(get(spec, name, time.Time{})))
		case "delay":
			add(penstock.Delay(get(spec, name, time.Duration(0))))
		case "expire_time":
			add(penstock.ExpireAt(get(spec, name, time.Time{})))
		case "start_within":
			add(penstock.StartWithin(get(spec, name, time.Duration(0))))
		case "run_timeout":
			add(penstock.RunTimeout(get(spec, name, time.Duration(0))))
		case "life_timeout":
			add(penstock.LifeTimeout(get(spec, name, time.Duration(0))))
		case "retry_policy":
			add(penstock.Retry(get(spec, name, penstock.RetryPolicy{})))
		case "unique_key":
			add(penstock.UniqueAs(get(spec, name, penstock.UniqueKey{})))
		case "cache":
			policy := maps.Clone(spec[name].(object))
			delete(policy, "vary")
			add(penstock.Cache(get(object{name: policy}, name, penstock.CachePolicy{})))
			if vary, ok := spec[name].(object)["vary"].(object); ok {
				add(penstock.CacheVary(get(vary, "headers", []string{})...))
			}
		case "signal":
			signal := spec[name].(object)
			add(penstock.WithSignal(get(signal, "name", ""), payloadOf(signal, "data")))
		case "result_retention":
			add(penstock.Retention(get(spec, name, time.Duration(0))))
		case "keep_input":
			add(penstock.KeepInput(get(spec, name, false)))
		case "tags":
			add(penstock.Tags(get(spec, name, []string{})...))
		case "key":
			add(penstock.Key(get(spec, name, "")))
		case "group":
			add(penstock.Group(get(spec, name, "")))
		case "cost":
			add(penstock.Cost(get(spec, name, 0)))
		case "named_costs":
			add(penstock.NamedCosts(get(spec, name, map[string]int64{})))
		case "worker_labels":
			add(penstock.WorkerLabels(get(spec, name, map[string]string{})))
		default:
			panic(fmt.Errorf("a task has no %s", name))
		}
	}
	if contentType {
		add(penstock.ContentType(get(spec, "content_type", "")))
	}
	return options
}

// showTask is a TASK of the protocol.
func showTask(task *penstock.TaskInfo) any {
	shown := show(task).(object)
	if failure := task.LastError(); failure != nil {
		shown["error"] = show(failure)
	}
	return shown
}

// define returns the error with which a definition panics.
func define(spec object) (err error) {
	defer func() {
		if thrown := recover(); thrown != nil {
			err = thrown.(error)
		}
	}()
	penstock.Define[string, string](get(spec, "queue", "queue"), get(spec, "type", "type"), optionsOf(spec, false)...)
	return nil
}
