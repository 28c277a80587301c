package penstock_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

// inChildProcess runs the test again in a child process, which may signal itself. It returns true in the child.
func inChildProcess(t *testing.T) bool {
	if os.Getenv("PENSTOCK_TEST_CHILD") != "" {
		return true
	}
	child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.timeout=10m")
	child.Env = append(os.Environ(), "PENSTOCK_TEST_CHILD=1")
	if output, err := child.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	return false
}

func workerWithStartHook(t *testing.T, hook func(context.Context, *penstock.Worker) error) (worker *penstock.Worker) {
	worker = penstock.NewWorker(penstock.WorkerOptions{
		Endpoint: penstocktest.Start(t).Endpoint,
		Hooks:    penstock.Hooks{OnStart: func(ctx context.Context) error { return hook(ctx, worker) }},
	})
	SendWelcome.Handle(worker, sendWelcome)
	t.Cleanup(worker.Stop)
	return worker
}

func TestASignalInterruptsTheStartHook(t *testing.T) {
	if !inChildProcess(t) {
		return
	}
	worker := workerWithStartHook(t, func(ctx context.Context, _ *penstock.Worker) error {
		must(0, syscall.Kill(os.Getpid(), syscall.SIGTERM))(t)
		<-ctx.Done()
		return ctx.Err()
	})
	if err := worker.Run(t.Context()); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}

func TestStopDuringTheStartHookStopsTheWorker(t *testing.T) {
	worker := workerWithStartHook(t, func(ctx context.Context, worker *penstock.Worker) error {
		stopped := make(chan none)
		go func() { worker.Stop(); close(stopped) }()
		select {
		case <-ctx.Done():
			return nil
		case <-stopped:
			return errors.New("Stop had no effect")
		}
	})
	must(0, worker.Run(t.Context()))(t)
}

func TestDrainDuringTheStartHookIsKept(t *testing.T) {
	worker := workerWithStartHook(t, func(_ context.Context, worker *penstock.Worker) error { worker.Drain(); return nil })
	if must(0, worker.Start(t.Context()))(t); !worker.Draining() {
		t.Error("the worker takes tasks")
	}
}

func TestRegisteringInTheStartHookFailsTheStart(t *testing.T) {
	worker := workerWithStartHook(t, func(_ context.Context, worker *penstock.Worker) error {
		penstock.Define[int, int]("other", "x").Handle(worker, identity[int])
		return nil
	})
	if err := worker.Start(t.Context()); !strings.Contains(fmt.Sprint(err), "Handle was called after") {
		t.Errorf("got %v", err)
	}
}

func TestStopReleasesTasksThatHangOrPanic(t *testing.T) {
	t.Parallel()
	broker := penstocktest.Start(t)
	client := broker.Client()
	job := penstock.Define[bool, bool]("mail", "x", penstock.MaxAttempts(2))
	worker := penstock.NewWorker(penstock.WorkerOptions{DrainGrace: time.Millisecond, Hooks: penstock.Hooks{
		OnFailed: func(_ context.Context, _ *penstock.Task, err error) { t.Errorf("an attempt failed: %v", err) },
	}})
	job.Handle(worker, func(ctx context.Context, _ *penstock.Task, hangs bool) (bool, error) {
		if hangs {
			ctx = t.Context()
		}
		<-ctx.Done()
		panic(ctx.Err())
	})
	broker.Work(worker)
	tasks := must(client.EnqueueMany(t.Context(), []penstock.NewTask{job.With(true), job.With(false)}))(t)
	eventually(func() bool { return worker.Running() == 2 })
	worker.Stop()
	successor := newWorker(broker)
	job.Handle(successor, identity[bool])
	broker.Work(successor)
	for _, task := range tasks {
		must(job.Result(t.Context(), client, task.ID))(t)
	}
}

func TestASecondSignalCancelsHandlersAndReturnsFromRun(t *testing.T) {
	if !inChildProcess(t) {
		return
	}
	broker, self := penstocktest.Start(t), must(os.FindProcess(os.Getpid()))(t)
	worker := penstock.NewWorker(penstock.WorkerOptions{Endpoint: broker.Endpoint, Queues: []string{"mail"}, DrainGrace: time.Hour})
	cancelled := make(chan error, 1)
	penstock.Handle(worker, "hang", func(ctx context.Context, _ *penstock.Task, _ string) (string, error) {
		err := errors.Join(self.Signal(syscall.SIGTERM), self.Signal(os.Interrupt))
		<-ctx.Done()
		cancelled <- err
		<-t.Context().Done()
		return "", nil
	})
	must(broker.Client().Enqueue(t.Context(), "mail", "hang", ""))(t)
	if err := worker.Run(t.Context()); !errors.Is(err, penstock.ErrInterrupted) {
		t.Fatalf("Run returned %v", err)
	}
	if err := errors.Join(<-cancelled, worker.Wait()); err != nil {
		t.Fatal(err)
	}
}
