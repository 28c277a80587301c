package goroutines

import (
	"runtime"
	"runtime/metrics"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// A Snapshot has all goroutines at one instant. It is immutable.
type Snapshot struct {
	ByID     map[ID]Goroutine
	Children map[ID][]ID

	generation uint64
	bytes      int
	syscalls   uint64
	cost       time.Duration
}

var (
	taking  sync.Mutex
	started atomic.Uint64
	latest  atomic.Pointer[Snapshot]
)

func init() { latest.Store(&Snapshot{}) }

// Generation counts the finished snapshots.
func Generation() uint64 { return latest.Load().generation }

// Take returns a snapshot that began after the call. A snapshot stops the world, so concurrent callers share one.
func Take() *Snapshot {
	stale := started.Load()
	contended := !taking.TryLock()
	if contended {
		taking.Lock()
	}
	defer taking.Unlock()
	previous := latest.Load()
	if previous.generation > stale {
		return previous
	}
	if contended { // back-to-back snapshots would starve all other goroutines
		time.Sleep(min(previous.cost, 20*time.Millisecond))
	}
	runtime.Gosched()
	next := &Snapshot{ByID: make(map[ID]Goroutine, len(previous.ByID)), Children: map[ID][]ID{}, generation: started.Add(1)}
	start := time.Now()
	traces := stacks(previous.bytes*3/2+64<<10, true)
	next.bytes, next.cost = len(traces), time.Since(start)
	for trace := range strings.SplitSeq(strings.TrimSpace(traces), "\n\n") {
		g := parse(trace)
		if g.FirstSeen = previous.ByID[g.ID].FirstSeen; g.FirstSeen == 0 {
			g.FirstSeen = next.generation
		}
		if g.State == Syscall && strings.Contains(trace, "os/signal.") {
			next.syscalls++
		}
		next.ByID[g.ID], next.Children[g.Parent] = g, append(next.Children[g.Parent], g.ID)
	}
	latest.Store(next)
	return next
}

// AllBlocked reports whether the caller becomes the only active goroutine in less time than a snapshot takes. It does not
// stop the world. Before Go 1.26, which added the metrics, it returns false.
func AllBlocked() bool {
	previous := latest.Load()
	samples := []metrics.Sample{
		{Name: "/sched/goroutines/running:goroutines"},
		{Name: "/sched/goroutines/runnable:goroutines"},
		{Name: "/sched/goroutines/not-in-go:goroutines"},
	}
	for start := time.Now(); time.Since(start) < previous.cost; time.Sleep(time.Microsecond) {
		if metrics.Read(samples); samples[0].Value.Kind() != metrics.KindUint64 {
			return false
		}
		if samples[0].Value.Uint64() == 1 && samples[1].Value.Uint64() == 0 && samples[2].Value.Uint64() <= previous.syscalls {
			return true
		}
	}
	return false
}
