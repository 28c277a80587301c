// Package metrics counts a worker's attempts and renders its metrics in the Prometheus text format.
package metrics

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"penstock.internal/penstock/internal/pb"
)

// ContentType is the media type of a Snapshot's text.
const ContentType = "text/plain; version=0.0.4; charset=utf-8"

var (
	outcomes = [...]string{"completed", "failed", "snoozed", "released", "cancelled", "lost"}
	bounds   = [...]float64{0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300, 1800}
)

func outcomeIndex(outcome *pb.TaskOutcome) int {
	switch outcome.GetOutcome().(type) {
	case *pb.TaskOutcome_Completed_:
		return 0
	case *pb.TaskOutcome_Failed_:
		return 1
	case *pb.TaskOutcome_Snoozed_:
		return 2
	case *pb.TaskOutcome_Released_:
		return 3
	case *pb.TaskOutcome_Cancelled_:
		return 4
	}
	return 5
}

// Attempts counts the attempts of one task type. It is not safe for concurrent use.
type Attempts struct {
	Type     string
	outcomes [len(outcomes)]uint64
	buckets  [len(bounds) + 1]uint64 // not cumulative
	seconds  float64
}

// Record counts one attempt. A nil outcome means that its lease was lost.
func (a *Attempts) Record(outcome *pb.TaskOutcome, duration time.Duration) {
	seconds := duration.Seconds()
	bucket, _ := slices.BinarySearch(bounds[:], seconds)
	a.outcomes[outcomeIndex(outcome)]++
	a.buckets[bucket]++
	a.seconds += seconds
}

// A Snapshot holds the values of one scrape.
type Snapshot struct {
	Slots, Busy, Stuck, Reconnects int
	Connected, Draining            bool
	Attempts                       []Attempts
}

// Text renders the snapshot.
func (s Snapshot) Text() string {
	var w writer
	flag := map[bool]int{true: 1}
	w.scalar("slots", "gauge", "Tasks that the worker can run at once.", s.Slots)
	w.scalar("busy_slots", "gauge", "Slots in use by running handlers.", s.Busy)
	w.scalar("stuck_handlers", "gauge", "Handlers still running after their run timeout.", s.Stuck)
	w.scalar("connected", "gauge", "1 while the worker is connected to a broker.", flag[s.Connected])
	w.scalar("draining", "gauge", "1 once the worker has stopped taking tasks.", flag[s.Draining])
	w.scalar("reconnects_total", "counter", "Connections to a broker after the first one.", s.Reconnects)
	w.header("attempts_total", "counter", "Attempts ended, by task type and outcome.")
	for _, a := range s.Attempts {
		for i, outcome := range outcomes {
			w.sample("attempts_total{type=%q,outcome=%q} %d", a.Type, outcome, a.outcomes[i])
		}
	}
	w.header("handler_seconds", "histogram", "Time from the start of a handler to the outcome of its attempt.")
	for _, a := range s.Attempts {
		if slices.Max(a.buckets[:]) > 0 {
			w.histogram(a)
		}
	}
	return w.String()
}

type writer struct{ strings.Builder }

func (w *writer) header(name, kind, help string) {
	fmt.Fprintf(w, "# HELP penstock_worker_%s %s\n# TYPE penstock_worker_%s %s\n", name, help, name, kind)
}

func (w *writer) sample(format string, values ...any) {
	fmt.Fprintf(w, "penstock_worker_"+format+"\n", values...)
}

func (w *writer) scalar(name, kind, help string, value int) {
	w.header(name, kind, help)
	w.sample("%s %d", name, value)
}

func (w *writer) histogram(a Attempts) {
	var count uint64
	for i, bound := range bounds {
		count += a.buckets[i]
		w.sample(`handler_seconds_bucket{type=%q,le="%g"} %d`, a.Type, bound, count)
	}
	count += a.buckets[len(bounds)]
	w.sample(`handler_seconds_bucket{type=%q,le="+Inf"} %d`, a.Type, count)
	w.sample("handler_seconds_sum{type=%q} %g", a.Type, a.seconds)
	w.sample("handler_seconds_count{type=%q} %d", a.Type, count)
}
