package penstock_test

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"penstock.internal/penstock"
	"penstock.internal/penstock/internal/testport"
	"penstock.internal/penstock/penstocktest"
)

func reserveAddress(t *testing.T) string {
	address, release, err := testport.Reserve()
	must(0, err)(t)
	t.Cleanup(func() { must(0, release())(t) })
	return address
}

// This test is not parallel, because a process that another test forks keeps the listener open until its exec.
func TestHealthAddressIsReleasedAfterAFailedStart(t *testing.T) {
	address, output, broken := reserveAddress(t), &logBook{}, errors.New("broken")
	start := func(address string, hook func()) error {
		worker := penstock.NewWorker(penstock.WorkerOptions{
			HealthAddress: address, Logger: slog.New(slog.NewJSONHandler(output, nil)),
			Hooks: penstock.Hooks{OnStart: func(context.Context) error { hook(); return broken }},
		})
		SendWelcome.Handle(worker, sendWelcome)
		return worker.Start(t.Context())
	}
	err := start(address, func() {
		if !strings.Contains(output.text.String(), address) {
			t.Error("the address was not logged")
		}
		for _, invalid := range []string{address, "7424"} {
			if err := start(invalid, func() {}); !strings.Contains(err.Error(), "HealthAddress") {
				t.Errorf("%s: got %v", invalid, err)
			}
		}
	})
	if !errors.Is(err, broken) {
		t.Fatal(err)
	}
	must(net.Listen("tcp", address))(t).Close()
}

func TestAStuckBodyKeepsItsSlotAndHoldsBackItsNextAttempt(t *testing.T) {
	t.Parallel()
	broker := penstocktest.Start(t)
	worker := penstock.NewWorker(penstock.WorkerOptions{})
	var starts atomic.Int32
	durableTask.Handle(worker, func(ctx context.Context, _ *penstock.Task, _ none) (any, error) {
		return penstock.Step(ctx, "a", func(context.Context) (none, error) {
			starts.Add(1)
			return <-t.Context().Done(), nil
		}, penstock.RunOptions{Timeout: time.Millisecond, MaxAttempts: 2, Retry: quickRetries})
	}, penstock.HandlerOptions{MaxConcurrency: 1})
	broker.Work(worker)
	must(durableTask.Enqueue(t.Context(), broker.Client(), none{}))(t)
	if err := worker.Wait(); !errors.Is(err, penstock.ErrStuck) || starts.Load() != 1 {
		t.Errorf("got %v after %d starts", err, starts.Load())
	}
}
