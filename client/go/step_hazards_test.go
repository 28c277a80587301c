package penstock_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

func async(call func() error) <-chan error {
	ended := make(chan error, 1)
	go func() { ended <- call() }()
	return ended
}

// afterTwoResults returns once two steps have put their results on separate channels.
func afterTwoResults(ctx context.Context) (first, second <-chan error, err error) {
	start := func(name string) <-chan error {
		return async(func() error { _, err := penstock.Step(ctx, name, returning(0)); return err })
	}
	a, b := start("a"), start("b")
	_, err = penstock.Step(ctx, "meanwhile", func(context.Context) (int, error) {
		eventually(func() bool { return len(a)+len(b) == 2 })
		return 0, nil
	})
	return a, b, err
}

func TestAReplayThatSelectsAnotherStepStartsOver(t *testing.T) {
	expectScript(t, "completed 4", "x", func(ctx context.Context, s *script) (any, error) {
		if _, _, err := afterTwoResults(ctx); err != nil {
			return nil, err
		}
		switch s.run { // stands for the choice of a select statement
		case 2:
			return s.run, s.step(ctx, "y", nil)
		case 3:
			return s.run, nil
		}
		return s.run, errors.Join(s.step(ctx, "x", nil), s.once(errReplay))
	})
}

func TestSeveralTimersBeatManyStepsAgain(t *testing.T) {
	const count = 40
	expectScript(t, `completed "both"`, "", func(ctx context.Context, s *script) (any, error) {
		timer := func() <-chan struct{} {
			if s.run == 1 {
				return slowTimer()
			}
			// Under load, a slowTimer could take longer than in the first run, which no real timer does.
			fired := make(chan struct{})
			time.AfterFunc(200*time.Millisecond, func() { close(fired) })
			return fired
		}
		ended, release := make(chan error, count), make(chan int)
		for i := range count {
			go func() {
				_, err := penstock.Step(ctx, fmt.Sprint(i), func(context.Context) (int, error) { return <-release, nil })
				ended <- err
			}()
		}
		select {
		case err := <-ended:
			return "none", err
		case <-timer():
		}
		select {
		case err := <-ended:
			return "one", err
		case <-timer():
		}
		close(release)
		return "both", errors.Join(<-ended, s.once(errReplay))
	})
}

func TestAMillisecondTimerBeatsAStepAgain(t *testing.T) {
	expectScript(t, `completed "timer"`, "", func(ctx context.Context, s *script) (any, error) {
		timer := time.After(3 * time.Millisecond)
		ended := async(func() error {
			_, err := penstock.Step(ctx, "slow", func(context.Context) (any, error) { return <-slowTimer(), nil })
			return err
		})
		select {
		case err := <-ended:
			return "step", err
		case <-timer:
		}
		return "timer", errors.Join(<-ended, s.once(errReplay))
	})
}

func TestWarningsOfSteps(t *testing.T) {
	nap := func(ctx context.Context) error { return penstock.Sleep(ctx, "nap", time.Hour) }
	for _, test := range []struct {
		name, codes string
		handle      func(context.Context, *script) error
	}{
		{"a wrapped suspension", "", func(ctx context.Context, s *script) error {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			return fmt.Errorf("waiting: %v", errors.Join(nap(ctx), s.step(ctx, "a", nil)))
		}},
		{"one channel", "", func(ctx context.Context, s *script) (err error) {
			ended := make(chan error, 4)
			for i := range cap(ended) {
				go func() { ended <- s.step(ctx, fmt.Sprint(i), nil) }()
			}
			for i := range cap(ended) {
				err = errors.Join(err, <-ended, s.step(ctx, fmt.Sprint("mail", i), nil))
			}
			return errors.Join(err, s.once(errReplay))
		}},
		{"a wait group beside a step", "", func(ctx context.Context, s *script) error {
			var group sync.WaitGroup
			var a, b error
			group.Go(func() { a = s.step(ctx, "a", nil) })
			group.Go(func() { b = s.step(ctx, "b", nil) })
			_, err := penstock.Step(ctx, "c", func(context.Context) (int, error) { group.Wait(); return 0, nil })
			group.Wait()
			return errors.Join(a, b, err, s.step(ctx, "d", nil), s.once(errReplay))
		}},
		{"a compensation that waits", "", func(ctx context.Context, s *script) error {
			err := fmt.Errorf("paying: %w", s.step(ctx, "pay", context.DeadlineExceeded))
			return errors.Join(err, nap(ctx))
		}},
		{"an added step", "", func(ctx context.Context, s *script) (err error) {
			if s.run > 1 {
				err = s.step(ctx, "new", nil)
			}
			return errors.Join(err, s.step(ctx, "old", nil), s.once(errReplay))
		}},
		{"a renamed step", "renamed-step", func(ctx context.Context, s *script) error {
			return errors.Join(s.step(ctx, fmt.Sprint(s.run), nil), s.once(errReplay))
		}},
		{"a removed step after a choice", "replay-diverged", func(ctx context.Context, s *script) error {
			if _, _, err := afterTwoResults(ctx); err != nil || s.run > 1 {
				return err
			}
			return errors.Join(s.step(ctx, "old", nil), errReplay)
		}},
		{"two ready channels", "random-select", func(ctx context.Context, s *script) error {
			a, b, err := afterTwoResults(ctx)
			select {
			case <-a:
			case <-b:
			}
			return errors.Join(err, s.step(ctx, "use", nil), s.once(errReplay))
		}},
		{"a pending timer", "native-timer", func(ctx context.Context, s *script) (err error) {
			select {
			case err = <-async(func() error { return s.step(ctx, "a", nil) }):
			case <-time.After(time.Hour):
			}
			return errors.Join(err, s.once(errReplay))
		}},
		{"a loser at a suspension", "abandoned-wait", func(ctx context.Context, s *script) error {
			return errors.Join(s.beat(ctx, startWait(ctx, "loser"), "a"), nap(ctx))
		}},
		{"a loser that takes a signal", "abandoned-wait", func(ctx context.Context, s *script) error {
			return errors.Join(s.beat(ctx, startWait(ctx, "loser"), "a"), s.signal(ctx), joinGoroutines(ctx, nap))
		}},
		{"a deferred call", "cleanup-at-suspension", func(ctx context.Context, s *script) error {
			defer func() { must(Refund.Enqueue(ctx, s.backend.Client(), "r", penstock.Delay(time.Hour)))(t) }()
			return nap(ctx)
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			book, queue := &logBook{}, penstocktest.NewQueue(t, penstocktest.QueueOptions{Inline: true})
			worker, s := penstock.NewWorker(penstock.WorkerOptions{Logger: book.logger()}), &script{backend: queue}
			durableTask.Handle(worker, func(ctx context.Context, _ *penstock.Task, _ none) (any, error) {
				s.run++
				return nil, test.handle(ctx, s)
			})
			queue.Work(worker)
			must(durableTask.Enqueue(t.Context(), queue.Client(), none{}, penstock.MaxAttempts(2)))(t)
			book.expectWarnings(t, test.codes)
		})
	}
}

func TestAnIteratorErrorRetriesItsStepEvenIfItIsIgnored(t *testing.T) {
	expectScript(t, "completed 3", "", func(ctx context.Context, s *script) (any, error) {
		weights, err := penstock.MapSeq2(ctx, "pack", Pack, func(yield func(string, error) bool) {
			_ = yield("a", nil) && yield("bb", s.once(errDeclined))
		})
		if err == errDeclined {
			return "ignored", nil
		} else if err != nil {
			return nil, err
		}
		total := 0
		for grams := range weights {
			total += grams
		}
		return total, nil
	})
}
