// Package goroutines reads the identity and state of goroutines from the runtime's stack traces.
package goroutines

import (
	"hash/crc32"
	"reflect"
	"runtime"
	"slices"
	"strconv"
	"strings"
)

// An ID identifies a goroutine. The runtime never reuses one, and 0 means none.
type ID uint64

// A Site identifies a call stack within one build of a program.
type Site uint64

// A State is what a goroutine is doing.
type State int

// The states. Any that the runtime adds count as Running.
const (
	Running   State = iota
	Syscall         // in a system call, which may or may not block
	Locking         // waits for a mutex of the application
	Busy            // waits for I/O, or sleeps
	Receiving       // waits for a channel or a condition variable
	Sending         // waits for room in a channel or semaphore
	Joining         // waits for a WaitGroup
)

// A Goroutine is one parsed stack trace.
type Goroutine struct {
	ID, Parent ID
	State      State
	Site       Site
	Selecting  bool   // it is blocked in a select statement
	Sleeping   bool   // in time.Sleep
	Grouped    bool   // a WaitGroup or an errgroup started it
	Internal   bool   // this library or an I/O package started it
	FirstSeen  uint64 // the Generation of the first snapshot that had it
}

var (
	module = strings.TrimSuffix(reflect.TypeFor[ID]().PkgPath(), "/internal/goroutines")
	// These packages use channels and locks for I/O, not to wait for the application.
	ioPackages = []string{module + ".", module + "/internal/", "net.", "net/", "os.", "os/", "log.", "log/", "database/sql.", "google.golang.org/grpc"}
	primitives = []string{"runtime.", "sync.", "internal/"}
)

func hasPrefix(text string, prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(text, prefix) })
}

// Self describes the calling goroutine.
func Self() Goroutine { return parse(stacks(4<<10, false)) }

func stacks(size int, all bool) string {
	for ; ; size *= 2 {
		buffer := make([]byte, size)
		if length := runtime.Stack(buffer, all); length < size {
			return string(buffer[:length])
		}
	}
}

func parse(trace string) Goroutine {
	header, frames, _ := strings.Cut(trace, "\n")
	frames, creator, _ := strings.Cut(frames, "\ncreated by ")
	creator, _, _ = strings.Cut(creator, "\n")
	_, status, _ := strings.Cut(header, "[")
	var site uint32
	caller := ""
	for line := range strings.Lines(frames) {
		if line[0] == '\t' {
			position, _, _ := strings.Cut(line, " fp=")
			site = crc32.Update(site, crc32.IEEETable, []byte(position))
		} else if caller == "" && !hasPrefix(line, primitives...) {
			caller = line
		}
	}
	return Goroutine{
		ID: parseID(header), Parent: parseID(creator), State: stateOf(status, caller),
		Site: Site(site), Selecting: hasPrefix(status, "select") && !hasPrefix(caller, ioPackages...), Internal: hasPrefix(creator, ioPackages...),
		Sleeping: hasPrefix(status, "sleep"), Grouped: hasPrefix(creator, "sync.(*WaitGroup)", "golang.org/x/sync/errgroup."),
	}
}

func parseID(line string) ID {
	_, digits, _ := strings.Cut(line, "goroutine ")
	digits, _, _ = strings.Cut(digits, " ")
	id, _ := strconv.ParseUint(digits, 10, 64) // 0 if the line names no goroutine
	return ID(id)
}

func stateOf(status, caller string) State {
	inIO := hasPrefix(caller, ioPackages...)
	switch {
	case hasPrefix(status, "syscall"):
		return Syscall
	case hasPrefix(status, "sync.Mutex", "sync.RWMutex") && !inIO:
		return Locking
	case hasPrefix(status, "IO wait", "sleep"):
		return Busy
	case hasPrefix(status, "sync.WaitGroup", "coroutine"):
		return Joining
	case !hasPrefix(status, "chan ", "select", "sync.Cond"):
		return Running
	case inIO:
		return Busy
	case hasPrefix(status, "chan send"), hasPrefix(caller, "golang.org/x/sync/semaphore."):
		return Sending
	}
	return Receiving
}
