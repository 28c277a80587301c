// Bench measures Penstock beside River on PostgreSQL: the same work, on the same machine, in the same run, both with fsync
// before an enqueue is acknowledged. Each measurement has a new broker or PostgreSQL, and no other server runs beside it.
//
//	../generate
//	go run . -broker ../../../build/release/bin/penstock-broker -postgres /usr/lib/postgresql/15/bin
package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"runtime/pprof"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// A queue is what is measured.
type queue interface {
	// enqueue stores one task; it carries when that was.
	enqueue(ctx context.Context, at time.Time) error
	// enqueueMany stores so many with one call.
	enqueueMany(ctx context.Context, count int) error
	// work runs all tasks, and calls `started` in each handler, until `stop` is called.
	work(started func(at time.Time)) (stop func(), err error)
	// completed counts the completions that the server has stored.
	completed(ctx context.Context) (int, error)
	// server is the process that stores the tasks.
	server() int
}

type settings struct {
	time     time.Duration
	inFlight int
	batch    int
	callers  int
	tasks    int
	rounds   int
}

func main() {
	broker := flag.String("broker", "penstock-broker", "run this broker executable")
	postgres := flag.String("postgres", "", "find PostgreSQL's executables in this directory (default: measure only Penstock)")
	folder := flag.String("folder", "", "store data in this directory, which must be on disk (default: the temporary directory)")
	only := flag.String("only", "enqueue,many,work,start", "run these comma-separated benchmarks; also: outbox-single, outbox-bulk, outbox-start")
	var with settings
	flag.DurationVar(&with.time, "time", 2500*time.Millisecond, "run each benchmark for this long (start runs twice as long)")
	flag.IntVar(&with.inFlight, "in-flight", 1000, "keep `N` calls in flight in the enqueue benchmark")
	flag.IntVar(&with.batch, "batch", 5000, "send `N` tasks per call in the many benchmark")
	flag.IntVar(&with.callers, "callers", 4, "keep `N` calls in flight in the many benchmark")
	flag.IntVar(&with.rounds, "rounds", 3, "run each benchmark `N` times and print the median")
	flag.IntVar(&with.tasks, "tasks", 100000, "use `N` tasks in the work and outbox benchmarks")
	profile := flag.String("profile", "", "write a CPU profile of this process to this file")
	flag.Parse()
	if *profile != "" {
		file, err := os.Create(*profile)
		if err != nil {
			log.Fatal(err)
		}
		if err := pprof.StartCPUProfile(file); err != nil {
			log.Fatal(err)
		}
		defer pprof.StopCPUProfile()
	}
	if err := run(*broker, *postgres, *folder, strings.Split(*only, ","), with); err != nil {
		log.Fatal(err)
	}
}

type (
	starter  func(folder string) (_ queue, stop func(), _ error)
	measurer func(context.Context, queue, settings) (figure, error)
)

func run(broker, postgres, folder string, only []string, with settings) error {
	ctx := context.Background()
	for _, row := range []struct {
		name, what string
		measure    measurer
		tunings    []tuning // the first round finds the best
	}{
		{"enqueue", fmt.Sprintf("%d calls in flight", with.inFlight), measureEnqueue, []tuning{{10, 0, 0}, {30, 0, 0}, {90, 0, 0}}},
		{"many", fmt.Sprintf("%d tasks per call, %d calls in flight", with.batch, with.callers), measureMany, []tuning{{30, 0, 0}}},
		{"work", "no-op handlers (CPU time includes the enqueues)", measureWork, []tuning{{30, 2000, 0}, {30, 10000, 0}}},
		{"start", "from enqueue to handler, 100 tasks/s", measureStart, []tuning{{30, 2000, time.Millisecond}}},
		{"outbox-single", "from INSERT to completion, one row per transaction", measureSingleInserts, []tuning{{40, 2000, 0}, {40, 10000, 0}}},
		{"outbox-bulk", fmt.Sprintf("from COPY to completion, %d rows per transaction", with.batch), measureBulkInserts, []tuning{{40, 2000, 0}, {40, 10000, 0}}},
		{"outbox-start", "from INSERT to handler, 100 tasks/s", measureStart, []tuning{{40, 2000, time.Millisecond}}},
	} {
		if !slices.Contains(only, row.name) {
			continue
		}
		start := func(data string) (queue, func(), error) { return startPenstock(broker, data) }
		if strings.HasPrefix(row.name, "outbox") {
			if postgres == "" {
				return fmt.Errorf("%s needs -postgres", row.name)
			}
			start = func(data string) (queue, func(), error) {
				return startOutbox(ctx, broker, postgres, data, row.tunings[0].connections)
			}
		}
		if postgres == "" {
			row.tunings = nil
		}
		fmt.Printf("%s: %s\n", row.name, row.what)
		var ours, theirs []figure
		for range max(with.rounds, 1) {
			got, err := once(ctx, start, row.measure, folder, with)
			if err != nil {
				return fmt.Errorf("%s, penstock: %w", row.name, err)
			}
			ours = append(ours, got)
			var best figure
			for i, tuned := range row.tunings {
				got, err := once(ctx, func(data string) (queue, func(), error) { return startRiver(ctx, postgres, data, tuned) }, row.measure, folder, with)
				if err != nil {
					return fmt.Errorf("%s, river: %w", row.name, err)
				}
				if i == 0 || got.against(best) > 1 {
					best, row.tunings = got, []tuning{tuned}
				}
			}
			theirs = append(theirs, best)
		}
		our := printMedian("penstock", ours)
		if postgres != "" {
			their := printMedian("river", theirs)
			fmt.Printf("  ratio     %.1f (River with %v)\n", our.against(their), row.tunings[0])
		}
	}
	return nil
}

// once measures with a new server.
func once(ctx context.Context, start starter, measure measurer, folder string, with settings) (figure, error) {
	data, err := os.MkdirTemp(folder, "penstock-bench-")
	if err != nil {
		return figure{}, err
	}
	defer os.RemoveAll(data)
	queue, stop, err := start(data)
	if err != nil {
		return figure{}, err
	}
	defer stop()
	client, server := cpuTime(os.Getpid()), cpuTime(queue.server())
	got, err := measure(ctx, queue, with)
	each := func(all time.Duration) time.Duration {
		return (all / time.Duration(max(got.count, 1))).Round(100 * time.Nanosecond)
	}
	got.here, got.inServer = each(cpuTime(os.Getpid())-client), each(cpuTime(queue.server())-server)
	return got, err
}

// printMedian prints and returns the round in the middle, by rate or by p99.
func printMedian(name string, rounds []figure) figure {
	slices.SortFunc(rounds, func(a, b figure) int { return cmp.Compare(a.against(b), 1) })
	got := rounds[len(rounds)/2]
	fmt.Printf("  %-9s %s (CPU time per task: %v in this process, %v in the server)\n", name, got, got.here, got.inServer)
	return got
}

// A figure is a rate, or times of which the lower is the better.
type figure struct {
	count     int
	perSecond float64
	times     []time.Duration
	// Processor time for each task. On a machine that others use, too, this says more than the rate.
	here, inServer time.Duration
}

func (f figure) quantile(part float64) time.Duration {
	return f.times[int(part*float64(len(f.times)-1))]
}

func (f figure) String() string {
	if f.times == nil {
		return fmt.Sprintf("%.0f tasks/s", f.perSecond)
	}
	return fmt.Sprintf("p50 %v, p99 %v, longest %v", f.quantile(0.5).Round(time.Microsecond), f.quantile(0.99).Round(time.Microsecond), f.quantile(1).Round(time.Microsecond))
}

func (f figure) against(other figure) float64 {
	if f.times == nil {
		return f.perSecond / other.perSecond
	}
	return float64(other.quantile(0.99)) / float64(f.quantile(0.99))
}

// together calls a function on so many goroutines again and again, and returns how often that was a second.
func together(ctx context.Context, goroutines int, duration time.Duration, call func(context.Context) error) (figure, error) {
	var count atomic.Int64
	var failed atomic.Pointer[error]
	var all sync.WaitGroup
	begin := time.Now()
	for range goroutines {
		all.Go(func() {
			for time.Since(begin) < duration && failed.Load() == nil {
				if err := call(ctx); err != nil {
					failed.Store(&err)
					return
				}
				count.Add(1)
			}
		})
	}
	all.Wait()
	if err := failed.Load(); err != nil {
		return figure{}, *err
	}
	return figure{count: int(count.Load()), perSecond: float64(count.Load()) / time.Since(begin).Seconds()}, nil
}

func measureEnqueue(ctx context.Context, queue queue, with settings) (figure, error) {
	enqueue := func(ctx context.Context) error { return queue.enqueue(ctx, time.Now()) }
	return together(ctx, with.inFlight, with.time, enqueue)
}

func measureMany(ctx context.Context, queue queue, with settings) (figure, error) {
	got, err := together(ctx, with.callers, with.time, func(ctx context.Context) error { return queue.enqueueMany(ctx, with.batch) })
	got.count *= with.batch
	got.perSecond *= float64(with.batch)
	return got, err
}

func measureWork(ctx context.Context, queue queue, with settings) (figure, error) {
	for left := with.tasks; left > 0; left -= with.batch {
		if err := queue.enqueueMany(ctx, min(left, with.batch)); err != nil {
			return figure{}, err
		}
	}
	var count atomic.Int64
	first, done := make(chan time.Time, 1), make(chan struct{})
	stop, err := queue.work(func(time.Time) {
		switch count.Add(1) {
		case 1:
			first <- time.Now() // connecting does not count
		case int64(with.tasks):
			close(done)
		}
	})
	if err != nil {
		return figure{}, err
	}
	defer stop()
	begin := <-first
	select {
	case <-done:
	case <-time.After(with.time):
	}
	ended := min(int(count.Load()), with.tasks)
	return figure{count: ended, perSecond: float64(ended) / time.Since(begin).Seconds()}, nil
}

func measureStart(ctx context.Context, queue queue, with settings) (figure, error) {
	count := max(1, int(200*with.time.Seconds()))
	times := make(chan time.Duration, 2*count)
	stop, err := queue.work(func(at time.Time) { times <- time.Since(at) })
	if err != nil {
		return figure{}, err
	}
	defer stop()
	for range 10 { // connections, caches
		if err := queue.enqueue(ctx, time.Now()); err != nil {
			return figure{}, err
		}
		<-times
	}
	ticker := time.NewTicker(10 * time.Millisecond)
	defer ticker.Stop()
	var all sync.WaitGroup
	var failed atomic.Pointer[error]
	for range count {
		<-ticker.C
		all.Go(func() {
			if err := queue.enqueue(ctx, time.Now()); err != nil {
				failed.Store(&err)
			}
		})
	}
	all.Wait()
	if err := failed.Load(); err != nil {
		return figure{}, *err
	}
	var got []time.Duration
	for range count {
		got = append(got, <-times)
	}
	slices.Sort(got)
	return figure{count: count, times: got}, nil
}
