// Asynq_load is a producer or a worker with asynq.
package main

import (
	"context"
	"time"

	"github.com/hibiken/asynq"

	"penstock.internal/processes/load"
)

// Idle workers poll, by default once per second. Go's timers are no finer than this while a process is idle.
const taskCheckInterval = time.Millisecond

func produce(address string) error {
	client := asynq.NewClient(asynq.RedisClientOpt{Addr: address})
	return load.Produce(func(payload []byte) error {
		_, err := client.Enqueue(asynq.NewTask("work", payload))
		return err
	})
}

func work(address string, record func([]byte)) error {
	server := asynq.NewServer(asynq.RedisClientOpt{Addr: address}, asynq.Config{Concurrency: 1, TaskCheckInterval: taskCheckInterval})
	return server.Start(asynq.HandlerFunc(func(_ context.Context, task *asynq.Task) error {
		record(task.Payload())
		return nil
	}))
}

func main() { load.Main(produce, work) }
