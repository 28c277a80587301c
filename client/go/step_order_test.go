package penstock_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

func TestBranchesReceiveStepsInTheSameOrderInAReplay(t *testing.T) {
	expectScript(t, "completed true", "", func(ctx context.Context, s *script) (any, error) {
		branches, order := make([]func(context.Context) error, 40), ""
		for i := range branches {
			branches[i] = func(ctx context.Context) error {
				value, err := penstock.Step(ctx, fmt.Sprint(i), returning(i))
				order += fmt.Sprintln(value)
				return err
			}
		}
		joined := penstock.Parallel(ctx, branches...)
		first, err := penstock.Step(ctx, "order", returning(order))
		return first == order, errors.Join(joined, err, s.once(errReplay))
	})
}

func (s *script) signal(ctx context.Context) error {
	_, err := penstock.Step(ctx, "send", func(ctx context.Context) (any, error) {
		return nil, s.backend.Client().Signal(ctx, penstock.TaskFrom(ctx).ID, "go", 7)
	})
	return err
}

func TestAWaitThatABranchHasCancelledTakesNoSignal(t *testing.T) {
	expectScript(t, "completed 7", "a", func(ctx context.Context, s *script) (any, error) {
		race, cancel := context.WithCancel(ctx)
		defer cancel()
		lost := inParallel(waitFor("loser", "go"), func(ctx context.Context, s *script) error {
			defer cancel()
			return s.step(ctx, "a", nil)
		})(race, s)
		if !errors.Is(lost, context.Canceled) {
			return nil, lost
		}
		if err := errors.Join(s.signal(ctx), penstock.Sleep(ctx, "nap", 0), s.once(errReplay)); err != nil {
			return nil, err
		}
		return penstock.WaitForSignal[int](ctx, "go", penstock.SignalOptions{Timeout: -1})
	})
}

func TestSelectStepsReturnTheirWinner(t *testing.T) {
	expectScript(t, `completed "sleep signal 7 child true"`, "", func(ctx context.Context, s *script) (any, error) {
		slept, first := penstock.Select(ctx, "a", penstock.Cases{"signal": penstock.OnSignal("go"), "sleep": penstock.After(0)})
		second := s.signal(ctx)
		signalled, third := penstock.Select(ctx, "b", penstock.Cases{"signal": penstock.OnSignal("go"), "child": Pack.With("a", penstock.Delay(time.Hour))})
		called, failure := penstock.Select(ctx, "c", penstock.Cases{"child": Pack.With(""), "sleep": penstock.After(time.Hour)})
		result := fmt.Sprintf("%s %s %s %s %v", slept.Case, signalled.Case, signalled.Value.Bytes, called.Case, errors.Is(failure, penstock.ErrChildFailed))
		return result, errors.Join(first, second, third)
	})
}

func TestReplayedStepsKeepFollowUpsAndRepeatNoLogLine(t *testing.T) {
	onBothBackends(t, func(t *testing.T, backend testBackend) {
		worker, followUps, ids := newOrderWorker(), make(chan string, 9), make(chan string, 9)
		next := penstock.Define[string, any]("orders", "next", penstock.Key("in order"))
		next.Handle(worker, func(_ context.Context, _ *penstock.Task, name string) (any, error) {
			followUps <- name
			return nil, nil
		})
		runDurable(t, backend, worker, "completed 1", func(ctx context.Context) (any, error) {
			task := penstock.TaskFrom(ctx)
			ids <- task.ID
			for i, failure := range []error{nil, errDeclined, nil} {
				name := fmt.Sprint(i)
				task.Log(name)
				_, _ = penstock.Step(ctx, name, func(ctx context.Context) (string, error) {
					task.Log("+")
					err := <-async(func() error { return task.EnqueueTask(next.With(name)) })
					return strings.Repeat("x", 900_000), errors.Join(err, failure)
				})
				if _, err := penstock.Call(ctx, "pack"+name, Pack, name); err != nil {
					return nil, err
				}
			}
			task.Log("end")
			return 1, task.EnqueueTask(next.With("end"))
		})
		got := ""
		for !strings.HasSuffix(got, "end") {
			got += <-followUps
		}
		for _, line := range must(backend.Client().Log(t.Context(), <-ids, 0))(t).Lines {
			got += " " + line.Text
		}
		if got != "02end 0 + 1 + 2 + end" {
			t.Errorf("got %q", got)
		}
	})
}

func TestADeferStepIsStoredAfterACancellation(t *testing.T) {
	broker, worker := penstocktest.Start(t), newOrderWorker()
	client, ctx := broker.Client(), t.Context()
	durableTask.Handle(worker, func(run context.Context, task *penstock.Task, _ penstock.None) (any, error) {
		_, _ = penstock.Step(run, "a", func(context.Context) (any, error) { return nil, errDeclined })
		_, err := client.Cancel(ctx, task.ID, "")
		<-run.Done()
		return nil, errors.Join(err, penstock.Defer(run, "refund", Refund.With("r")), run.Err())
	})
	broker.Work(worker)
	task := must(client.Wait(ctx, must(durableTask.Enqueue(ctx, client, penstock.None{}))(t)))(t)
	steps := must(client.GetWorkflow(ctx, task.ID))(t).Steps
	if len(steps) != 2 || !steps[0].Handled || steps[1].Kind != "defer" || must(Refund.Result(ctx, client, steps[1].TaskID))(t) != "refunded r" {
		t.Errorf("got %+v", steps)
	}
}
