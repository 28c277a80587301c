package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"penstock.internal/penstock"
	"penstock.internal/penstock/internal/testport"
)

type ours struct {
	endpoint string
	client   *penstock.Client
	pid      int
}

func (o *ours) server() int { return o.pid }

type payload struct {
	At int64 `json:"at"` // Unix nanoseconds
}

func startPenstock(program, folder string) (*ours, func(), error) {
	endpoint, release, err := testport.Reserve()
	if err != nil {
		return nil, nil, err
	}
	defer func() { _ = release() }()
	command := exec.Command(program, "--data-dir", filepath.Join(folder, "penstock"), "--grpc.address", endpoint, "--http.address", "", "--log.level", "warn")
	command.Stderr = os.Stderr
	if err := command.Start(); err != nil {
		return nil, nil, err
	}
	client, err := penstock.NewClient(penstock.ClientOptions{Endpoint: endpoint})
	if err != nil {
		return nil, nil, err
	}
	// The broker's start is not measured.
	if _, err := client.Enqueue(context.Background(), "first", "first", nil); err != nil {
		end(command)
		return nil, nil, err
	}
	return &ours{endpoint, client, command.Process.Pid}, func() {
		_ = client.Close()
		end(command)
	}, nil
}

// end ends a server that was started here.
func end(command *exec.Cmd) {
	_ = command.Process.Signal(syscall.SIGTERM)
	if err := command.Wait(); err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", command.Path, err)
	}
}

func (o *ours) enqueue(ctx context.Context, at time.Time) error {
	_, err := o.client.Enqueue(ctx, "bench", "bench", payload{at.UnixNano()})
	return err
}

func (o *ours) enqueueMany(ctx context.Context, count int) error {
	tasks := make([]penstock.NewTask, count)
	for i := range tasks {
		tasks[i] = penstock.NewTask{Queue: "bench", Type: "bench", Payload: payload{time.Now().UnixNano()}}
	}
	_, err := o.client.EnqueueMany(ctx, tasks)
	return err
}

func (o *ours) work(started func(at time.Time)) (func(), error) {
	worker := penstock.NewWorker(penstock.WorkerOptions{Endpoint: o.endpoint, Queues: []string{"bench"}, Concurrency: 1000})
	penstock.Handle(worker, "bench", func(_ context.Context, _ *penstock.Task, in payload) (penstock.None, error) {
		started(time.Unix(0, in.At))
		return penstock.None{}, nil
	})
	return worker.Stop, worker.Start(context.Background())
}

func (o *ours) completed(ctx context.Context) (int, error) {
	data, err := o.client.Call(ctx, "AdminService.GetQueue", map[string]string{"name": "bench"})
	if err != nil {
		return 0, err
	}
	var response struct {
		Queue struct {
			Stats struct {
				Completed int `json:"completedTotal,string"`
			}
		}
	}
	err = json.Unmarshal(data, &response)
	return response.Queue.Stats.Completed, err
}
