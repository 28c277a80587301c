package main

import (
	"context"
	"iter"
	"time"

	"penstock.internal/penstock"
)

type call = func(ctx context.Context, client *penstock.Client, request object) (any, error)

// shown is the answer of a call that returns a value of the library's.
func shown[T any](value T, err error) (any, error) {
	if err != nil {
		return nil, err
	}
	return show(value), nil
}

func task(info *penstock.TaskInfo, err error) (any, error) {
	if err != nil {
		return nil, err
	}
	return showTask(info), nil
}

func nothing(err error) (any, error) { return object{}, err }

// list is the answer of a call that tells one after the other.
func list[T any](name string, items iter.Seq2[*T, error]) (any, error) {
	all := []any{}
	for item, err := range items {
		if err != nil {
			return nil, err
		}
		all = append(all, show(item))
	}
	return object{name: all}, nil
}

func text(request object, name string) string { return get(request, name, "") }

var calls = map[string]call{
	"enqueue": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		return shown(c.EnqueueTask(ctx, taskOf(r["task"].(object))))
	},
	"enqueue_many": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		return shown(c.EnqueueMany(ctx, tasksOf(r["tasks"])))
	},
	"enqueue_all": enqueueAll,
	"wait_all":    waitAll,
	"download":    download,
	"file_link": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		return shown(c.FileLink(ctx, text(r, "task_id"), text(r, "name"), 0))
	},
	"call": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		return c.Call(ctx, text(r, "method"), r["request"])
	},
	"wait": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		if r["unique_key"] != nil {
			return task(c.WaitUnique(ctx, text(r, "queue"), text(r, "unique_key")))
		}
		return task(c.Wait(ctx, text(r, "task_id")))
	},
	"get": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		if r["unique_key"] != nil {
			return task(c.GetUnique(ctx, text(r, "queue"), text(r, "unique_key")))
		}
		if get(r, "include_payload", false) {
			return task(c.GetWithPayload(ctx, text(r, "task_id")))
		}
		return task(c.Get(ctx, text(r, "task_id")))
	},
	"cancel": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		if r["unique_key"] != nil {
			cancelled, err := c.CancelUnique(ctx, text(r, "queue"), text(r, "unique_key"), text(r, "reason"))
			return object{"cancelled": cancelled}, err
		}
		cancelled, err := c.Cancel(ctx, text(r, "task_id"), text(r, "reason"))
		return object{"cancelled": cancelled}, err
	},
	"retry": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		return nothing(c.Retry(ctx, text(r, "task_id")))
	},
	"delete": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		byID, byKey := c.DeleteTask, c.DeleteUnique
		if get(r, "dry_run", false) {
			byID, byKey = c.PreviewDelete, c.PreviewDeleteUnique
		}
		if r["unique_key"] != nil {
			return shown(byKey(ctx, text(r, "queue"), text(r, "unique_key")))
		}
		return shown(byID(ctx, text(r, "task_id")))
	},
	"rerun": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		id, err := c.Rerun(ctx, text(r, "task_id"))
		return object{"task_id": id}, err
	},
	"update": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		change, _ := r["change"].(object)
		changes := optionsOf(change, true)
		if r["release"] != nil {
			changes = append(changes, penstock.ToRelease(text(r, "release")))
		}
		if _, ok := r["revision"]; ok {
			changes = append(changes, penstock.IfRevision(get(r, "revision", 0)))
		}
		revision, err := c.Update(ctx, text(r, "task_id"), changes...)
		return object{"revision": revision}, err
	},
	"explain": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		if r["unique_key"] != nil {
			return shown(c.ExplainUnique(ctx, text(r, "queue"), text(r, "unique_key")))
		}
		return shown(c.Explain(ctx, text(r, "task_id")))
	},
	"list": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		return shown(c.TaskPage(ctx, get(r, "filter", penstock.TaskFilter{}), get(r, "page_size", 100), text(r, "page_token")))
	},
	"log": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		return shown(c.Log(ctx, text(r, "task_id"), uint64(get(r, "after_position", 0))))
	},
	"stream_link": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		return shown(c.StreamLink(ctx, text(r, "task_id"), get(r, "lifetime", time.Duration(0))))
	},

	"fetch": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		got, err := penstock.Fetch[penstock.Payload](ctx, c, taskOf(r["task"].(object)))
		return object{"task_id": got.ID, "result": got.Value.Bytes, "result_content_type": got.Value.ContentType, "stale": got.Stale}, err
	},
	"cache.invalidate": func(ctx context.Context, c *penstock.Client, r object) (_ any, err error) {
		var found bool
		switch {
		case r["task"] != nil:
			found, err = c.Cache().InvalidateTask(ctx, taskOf(r["task"].(object)))
		case get(r, "all", false):
			found, err = c.Cache().InvalidateAll(ctx, text(r, "queue"))
		default:
			found, err = c.Cache().Invalidate(ctx, text(r, "queue"), text(r, "key"))
		}
		return object{"found": found}, err
	},

	"enqueue_or_spool": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		return shown(c.EnqueueOrSpool(ctx, taskOf(r["task"].(object))))
	},
	"spool.status": func(_ context.Context, c *penstock.Client, _ object) (any, error) {
		return shown(c.SpoolStatus())
	},
	"spool.flush": func(ctx context.Context, c *penstock.Client, _ object) (any, error) {
		return shown(c.FlushSpool(ctx))
	},

	"signal": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		if r["task_id"] != nil {
			return nothing(c.Signal(ctx, text(r, "task_id"), text(r, "name"), r["json"]))
		}
		_, err := c.SignalUnique(ctx, text(r, "queue"), text(r, "unique_key"), text(r, "name"), r["json"])
		return nothing(err)
	},
	"workflow.get": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		if get(r, "include_values", false) {
			return shown(c.GetWorkflowWithValues(ctx, text(r, "task_id"), text(r, "step")))
		}
		return shown(c.GetWorkflow(ctx, text(r, "task_id")))
	},
	"workflow.retry": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		return nothing(c.RetryWorkflow(ctx, text(r, "task_id"), text(r, "from_step")))
	},

	"queue.create": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		return shown(c.Queues().Create(ctx, text(r, "queue"), get(r, "settings", penstock.QueueSettings{})))
	},
	"queue.upsert": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		return shown(c.Queues().Upsert(ctx, text(r, "queue"), get(r, "settings", penstock.QueueSettings{})))
	},
	"queue.update": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		return shown(c.Queues().Update(ctx, text(r, "queue"), get(r, "settings", penstock.QueueSettings{})))
	},
	"queue.get": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		return shown(c.Queues().Get(ctx, text(r, "queue")))
	},
	"queue.list": func(ctx context.Context, c *penstock.Client, _ object) (any, error) {
		return list("queues", c.Queues().List(ctx))
	},
	"queue.pause": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		if r["part"] == nil && r["duration"] == nil {
			return nothing(c.Queues().Pause(ctx, text(r, "queue")))
		} else if r["part"] == nil {
			return nothing(c.Queues().PauseFor(ctx, text(r, "queue"), get(r, "duration", time.Duration(0))))
		}
		return nothing(c.Queues().PausePart(ctx, text(r, "queue"), get(r, "part", penstock.QueuePart{}), get(r, "duration", time.Duration(0))))
	},
	"queue.resume": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		if r["part"] == nil {
			return nothing(c.Queues().Resume(ctx, text(r, "queue")))
		}
		return nothing(c.Queues().ResumePart(ctx, text(r, "queue"), get(r, "part", penstock.QueuePart{})))
	},
	"queue.drain": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		return nothing(c.Queues().Drain(ctx, text(r, "queue")))
	},
	"queue.purge": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		purged, err := c.Queues().Purge(ctx, text(r, "queue"))
		return object{"purged": purged}, err
	},
	"queue.delete": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		if get(r, "force", false) {
			return nothing(c.Queues().DeleteWithTasks(ctx, text(r, "queue")))
		}
		return nothing(c.Queues().Delete(ctx, text(r, "queue")))
	},

	"schedule.create": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		return shown(c.Schedules().Create(ctx, scheduleOf(r)))
	},
	"schedule.upsert": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		return shown(c.Schedules().Upsert(ctx, scheduleOf(r)))
	},
	"schedule.update": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		schedule, task := splitTask(r["schedule"].(object))
		change := penstock.ScheduleChange{}
		read(schedule, &change)
		change.Task = task
		return shown(c.Schedules().Update(ctx, text(r, "name"), change))
	},
	"schedule.get": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		return shown(c.Schedules().Get(ctx, text(r, "name")))
	},
	"schedule.list": func(ctx context.Context, c *penstock.Client, _ object) (any, error) {
		return list("schedules", c.Schedules().List(ctx))
	},
	"schedule.pause": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		return shown(c.Schedules().Pause(ctx, text(r, "name")))
	},
	"schedule.resume": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		return shown(c.Schedules().Resume(ctx, text(r, "name")))
	},
	"schedule.run": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		id, err := c.Schedules().RunNow(ctx, text(r, "name"))
		return object{"task_id": id}, err
	},
	"schedule.delete": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		return nothing(c.Schedules().Delete(ctx, text(r, "name")))
	},
	"schedule.preview": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		ticks, err := c.Schedules().Preview(ctx, get(r, "times", penstock.ScheduleTimes{}), get(r, "count", 10))
		return object{"tick_times": show(ticks)}, err
	},

	"throttle.create": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		return shown(c.Throttles().Create(ctx, get(r, "throttle", penstock.Throttle{})))
	},
	"throttle.upsert": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		return shown(c.Throttles().Upsert(ctx, get(r, "throttle", penstock.Throttle{})))
	},
	"throttle.update": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		return shown(c.Throttles().Update(ctx, text(r, "name"), get(r, "throttle", penstock.ThrottleChange{})))
	},
	"throttle.get": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		return shown(c.Throttles().Get(ctx, text(r, "name")))
	},
	"throttle.list": func(ctx context.Context, c *penstock.Client, _ object) (any, error) {
		return list("throttles", c.Throttles().List(ctx))
	},
	"throttle.delete": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		return nothing(c.Throttles().Delete(ctx, text(r, "name")))
	},

	"bulk.start": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		return shown(c.Bulk().Start(ctx, get(r, "spec", penstock.BulkSpec{})))
	},
	"bulk.cancel_where": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		var filter penstock.TaskFilter
		read(object{"queue": r["queue"], text(r, "field"): r["value"]}, &filter)
		return shown(c.Bulk().Start(ctx, penstock.BulkSpec{Action: penstock.BulkCancel, Filter: filter}))
	},
	"bulk.get": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		return shown(c.Bulk().Get(ctx, text(r, "job_id")))
	},
	"bulk.list": func(ctx context.Context, c *penstock.Client, _ object) (any, error) {
		return list("jobs", c.Bulk().List(ctx))
	},
	"bulk.stop": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		return shown(c.Bulk().Stop(ctx, text(r, "job_id")))
	},
	"bulk.wait": func(ctx context.Context, c *penstock.Client, r object) (any, error) {
		return shown(c.Bulk().Wait(ctx, text(r, "job_id")))
	},
}

func scheduleOf(request object) penstock.NewSchedule {
	schedule, task := splitTask(request["schedule"].(object))
	made := penstock.NewSchedule{}
	read(schedule, &made)
	if task != nil {
		made.Task = *task
	}
	return made
}

// splitTask takes the task out of a schedule.
func splitTask(schedule object) (object, *penstock.NewTask) {
	rest := object{}
	var made *penstock.NewTask
	for name, value := range schedule {
		if name == "task" {
			task := taskOf(value.(object))
			made = &task
		} else {
			rest[name] = value
		}
	}
	return rest, made
}
