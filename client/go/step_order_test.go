package penstock_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

func TestGoroutinesReceiveStepsInTheSameOrderInAReplay(t *testing.T) {
	const count = 40
	expectScript(t, "completed true", "", func(ctx context.Context, s *script) (any, error) {
		ended, order := make(chan string, count), ""
		for i := range count {
			go func() { ended <- fmt.Sprintln(penstock.Step(ctx, fmt.Sprint(i), returning(i))) }()
		}
		for range count {
			order += <-ended
		}
		first, err := penstock.Step(ctx, "order", returning(order))
		return first == order, errors.Join(err, s.once(errReplay))
	})
}

func startWait(ctx context.Context, name string) <-chan error {
	ended := make(chan error, 1)
	go func() {
		_, err := penstock.WaitForSignal[any](ctx, name, penstock.SignalOptions{Signal: "go"})
		ended <- err
	}()
	return ended
}

// beat lets a step win a race against a wait, which nobody cancels.
func (s *script) beat(ctx context.Context, wait <-chan error, name string) error {
	ended := make(chan error, 1)
	go func() { ended <- s.step(ctx, name, nil) }()
	select {
	case err := <-wait:
		return fmt.Errorf("the wait has won: %w", err)
	case err := <-ended:
		return err
	}
}

func (s *script) signal(ctx context.Context) error {
	_, err := penstock.Step(ctx, "send", func(ctx context.Context) (any, error) {
		return nil, s.backend.Client().Signal(ctx, penstock.TaskFrom(ctx).ID, "go", 7)
	})
	return err
}

func TestAStepThatLostARaceTakesNoSignal(t *testing.T) {
	expectScript(t, "completed 7", "a", func(ctx context.Context, s *script) (any, error) {
		if err := errors.Join(s.beat(ctx, startWait(ctx, "loser"), "a"), s.signal(ctx), penstock.Sleep(ctx, "nap", 0)); err != nil {
			return nil, err
		}
		return penstock.WaitForSignal[int](ctx, "go", penstock.SignalOptions{Timeout: -1})
	})
}

func TestAStepThatLostARaceSuspendsNothingAndCanBeAwaitedAgain(t *testing.T) {
	expectScript(t, "completed 1", "ab", func(ctx context.Context, s *script) (any, error) {
		wait := startWait(ctx, "hoisted")
		err := errors.Join(s.beat(ctx, wait, "a"), s.beat(ctx, wait, "b"))
		time.Sleep(20 * time.Millisecond) // stands for I/O outside steps
		return s.run, errors.Join(err, s.signal(ctx), <-wait)
	})
}

func TestABackgroundStepDoesNotStrandAHandlerThatWaitsForATimer(t *testing.T) {
	expectScript(t, "completed 1", "a", func(ctx context.Context, s *script) (any, error) {
		startWait(ctx, "background")
		<-time.After(20 * time.Millisecond)
		return 1, s.step(ctx, "a", nil)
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
					err := joinGoroutines(ctx, func(context.Context) error { return task.EnqueueTask(next.With(name)) })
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
		_, err := client.Cancel(ctx, task.ID, "")
		<-run.Done()
		return nil, errors.Join(err, penstock.Defer(run, "refund", Refund.With("r")), run.Err())
	})
	broker.Work(worker)
	task := must(client.Wait(ctx, must(durableTask.Enqueue(ctx, client, penstock.None{}))(t)))(t)
	steps := must(client.GetWorkflow(ctx, task.ID))(t).Steps
	if len(steps) != 1 || steps[0].Kind != "defer" || must(Refund.Result(ctx, client, steps[0].TaskID))(t) != "refunded r" {
		t.Errorf("got %+v", steps)
	}
}

func TestADeadlineAroundAWaitingStepCausesAWarning(t *testing.T) {
	output := &logBook{}
	worker := penstock.NewWorker(penstock.WorkerOptions{Logger: slog.New(slog.NewTextHandler(output, nil))})
	durableTask.Handle(worker, func(ctx context.Context, _ *penstock.Task, _ penstock.None) (any, error) {
		ctx, cancel := context.WithTimeout(ctx, time.Hour)
		defer cancel()
		return penstock.WaitForSignal[any](ctx, "go")
	})
	queue := penstocktest.NewQueue(t, penstocktest.QueueOptions{Inline: true})
	queue.Work(worker)
	must(durableTask.Enqueue(t.Context(), queue.Client(), penstock.None{}))(t)
	if !strings.Contains(output.text.String(), "use Select with After") {
		t.Errorf("logged %q", output.text.String())
	}
}

// slowTimer fires after many short sleeps, so that a stalled process does not skip the time before it.
func slowTimer() <-chan struct{} {
	fired := make(chan struct{})
	go func() {
		defer close(fired)
		for range 20 {
			time.Sleep(20 * time.Millisecond)
		}
	}()
	return fired
}

func TestATimerBeatsAStepAgainIfTheHandlerThenAwaitsIt(t *testing.T) {
	expectScript(t, `completed "timer"`, "", func(ctx context.Context, s *script) (any, error) {
		ended, release := make(chan error, 1), make(chan int)
		go func() {
			_, err := penstock.Step(ctx, "slow", func(context.Context) (int, error) { return <-release, nil })
			ended <- err
		}()
		select {
		case err := <-ended:
			return "step", err
		case <-slowTimer():
		}
		close(release)
		return "timer", errors.Join(<-ended, s.once(errReplay))
	})
}

func TestAStepThatLostARaceAndTakesASignalCausesAWarning(t *testing.T) {
	t.Parallel()
	warned := make(chan string, 9)
	options := &slog.HandlerOptions{Level: slog.LevelWarn, ReplaceAttr: func(_ []string, attr slog.Attr) slog.Attr {
		if strings.Contains(attr.Value.String(), "lost a race") {
			warned <- attr.Value.String()
		}
		return attr
	}}
	worker := penstock.NewWorker(penstock.WorkerOptions{Logger: slog.New(slog.NewTextHandler(&logBook{}, options))})
	s := &script{backend: penstocktest.Start(t)}
	runDurable(t, s.backend, worker, "completed .*loser.*use Select.*", func(ctx context.Context) (any, error) {
		if err := errors.Join(s.beat(ctx, startWait(ctx, "loser"), "a"), s.signal(ctx)); err != nil {
			return nil, err
		}
		select {
		case warning := <-warned:
			return warning, nil
		case <-time.After(20 * time.Second):
			return "no warning", nil
		}
	})
}

func TestATimerBesideAWaitingStepCausesAWarning(t *testing.T) {
	output := &logBook{}
	worker := penstock.NewWorker(penstock.WorkerOptions{Logger: slog.New(slog.NewTextHandler(output, nil))})
	durableTask.Handle(worker, func(ctx context.Context, _ *penstock.Task, _ penstock.None) (any, error) {
		select {
		case err := <-startWait(ctx, "approval"):
			return nil, err
		case <-time.After(time.Hour):
			return "late", nil
		}
	})
	queue := penstocktest.NewQueue(t, penstocktest.QueueOptions{Inline: true})
	queue.Work(worker)
	must(durableTask.Enqueue(t.Context(), queue.Client(), penstock.None{}))(t)
	if !strings.Contains(output.text.String(), "time.After") {
		t.Errorf("logged %q", output.text.String())
	}
}
