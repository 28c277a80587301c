// Penstock_load is a producer or a worker with the Go library.
package main

import (
	"context"

	"penstock.internal/penstock"
	"penstock.internal/processes/load"
)

func produce(address string) error {
	client, err := penstock.NewClient(penstock.ClientOptions{Endpoint: address})
	if err != nil {
		return err
	}
	return load.Produce(func(payload []byte) error {
		_, err := client.Enqueue(context.Background(), "bench", "work", payload)
		return err
	})
}

func work(address string, record func([]byte)) error {
	worker := penstock.NewWorker(penstock.WorkerOptions{
		Endpoint: address, Queues: []string{"bench"}, Concurrency: 1, Prefetch: penstock.NoPrefetch,
	})
	penstock.Handle(worker, "work", func(_ context.Context, _ *penstock.Task, payload []byte) (penstock.None, error) {
		record(payload)
		return penstock.None{}, nil
	})
	return worker.Start(context.Background())
}

func main() { load.Main(produce, work) }
