// The load generator of the stream benchmark. It writes and reads all streams, checks every item, and prints its figures
// as JSON. It is built with the module in client/go.
package main

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"os"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

var (
	system  = flag.String("system", "", "penstock-grpc, penstock-sse or redis")
	address = flag.String("address", "", "the server's host:port")
	pid     = flag.Int("pid", 0, "the server's process ID")
	streams = flag.Int("streams", 1, "concurrent streams")
	rate    = flag.Int("rate", 0, "items per second and stream; 0 emits each item when the previous one has been read")
	warmup  = flag.Int("warmup", 0, "unmeasured items per stream")
	items   = flag.Int("items", 1, "measured items per stream")
)

// A stream has one writer and one reader. Its item 0 shows that both are connected.
type stream struct {
	index     int
	received  int
	latencies []time.Duration
	read      chan struct{}
	load      *load
}

type load struct {
	epoch    time.Time
	streams  []*stream
	start    time.Time
	started  chan struct{}
	received sync.WaitGroup // each stream's last item
	measured chan struct{}  // the writers may end, which is not part of the measurement
	ended    sync.WaitGroup // the readers
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

// label identifies an item. The time of its emission follows.
func (s *stream) label(buffer []byte, number int) []byte {
	buffer = append(strconv.AppendInt(buffer, int64(s.index), 10), ' ')
	return append(strconv.AppendInt(buffer, int64(number), 10), ' ')
}

// write spreads the streams evenly over the interval between two items.
func (s *stream) write(emit func(string)) {
	buffer := make([]byte, 0, 64)
	send := func(number int) {
		emit(string(strconv.AppendInt(s.label(buffer, number), int64(time.Since(s.load.epoch)), 10)))
	}
	send(0)
	<-s.load.started
	for i := range *warmup + *items {
		if *rate > 0 {
			slot := i*len(s.load.streams) + s.index
			time.Sleep(time.Until(s.load.start.Add(time.Duration(slot) * time.Second / time.Duration(*rate*len(s.load.streams)))))
		}
		if send(i + 1); *rate == 0 {
			<-s.read
		}
	}
	<-s.load.measured
}

// receive exits if an item is missing, repeated, out of order or from another stream.
func (s *stream) receive(item []byte) {
	emitted, expected := bytes.CutPrefix(item, s.label(make([]byte, 0, 64), s.received))
	if !expected {
		log.Fatalf("stream %d: expected item %d, got %q", s.index, s.received, item)
	}
	if s.received > *warmup {
		s.latencies = append(s.latencies, time.Since(s.load.epoch)-time.Duration(must(strconv.ParseInt(string(emitted), 10, 64))))
	}
	if s.received == 0 || *rate == 0 {
		s.read <- struct{}{}
	}
	if s.received++; s.isComplete() {
		s.load.received.Done()
	}
}

func (s *stream) isComplete() bool { return s.received == 1+*warmup+*items }

// usage has the counters of a process.
type usage struct {
	cpuSeconds, written, diskWritten float64
}

func usageOf(pid int) usage {
	stat := must(os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid)))
	times := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:])
	io := strings.Fields(string(must(os.ReadFile(fmt.Sprintf("/proc/%d/io", pid)))))
	counter := func(name string) float64 { return must(strconv.ParseFloat(io[slices.Index(io, name+":")+1], 64)) }
	number := func(text []byte) float64 { return must(strconv.ParseFloat(string(text), 64)) }
	return usage{cpuSeconds: (number(times[11]) + number(times[12])) / 100, written: counter("wchar"), diskWritten: counter("write_bytes")}
}

func (l *load) measure() map[string]float64 {
	for _, s := range l.streams {
		<-s.read
	}
	if l.start = time.Now(); *rate > 0 {
		close(l.started)
		time.Sleep(time.Duration(*warmup) * time.Second / time.Duration(*rate))
	}
	began, serverBefore, ownBefore := time.Now(), usageOf(*pid), usageOf(os.Getpid())
	if *rate == 0 {
		close(l.started)
	}
	l.received.Wait()
	seconds, server, own := time.Since(began).Seconds(), usageOf(*pid), usageOf(os.Getpid())
	close(l.measured)
	l.ended.Wait()
	var latencies []time.Duration
	for _, s := range l.streams {
		latencies = append(latencies, s.latencies...)
	}
	slices.Sort(latencies)
	percentile := func(percent int) float64 { return latencies[(len(latencies)-1)*percent/100].Seconds() * 1000 }
	return map[string]float64{
		"items": float64(len(latencies)), "items/s": float64(len(latencies)) / seconds,
		"p50 ms": percentile(50), "p99 ms": percentile(99), "max ms": percentile(100),
		"server cores":  (server.cpuSeconds - serverBefore.cpuSeconds) / seconds,
		"load cores":    (own.cpuSeconds - ownBefore.cpuSeconds) / seconds,
		"bytes written": server.written - serverBefore.written, "bytes to disk": server.diskWritten - serverBefore.diskWritten,
	}
}

func main() {
	flag.Parse()
	// Garbage collections would show in the latencies.
	debug.SetGCPercent(-1)
	debug.SetMemoryLimit(1 << 30)
	if *address == "" {
		log.Fatal("-address is required")
	}
	l := &load{epoch: time.Now(), started: make(chan struct{}), measured: make(chan struct{})}
	for i := range *streams {
		l.streams = append(l.streams, &stream{index: i, latencies: make([]time.Duration, 0, *items), read: make(chan struct{}, 1), load: l})
	}
	l.received.Add(*streams)
	switch *system {
	case "penstock-grpc":
		startPenstock(l, readGRPC)
	case "penstock-sse":
		startPenstock(l, readSSE)
	case "redis":
		startRedis(l)
	default:
		log.Fatalf("unknown system %q", *system)
	}
	check(json.NewEncoder(os.Stdout).Encode(l.measure()))
}
