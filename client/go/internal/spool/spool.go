// Package spool implements docs/internals/spool-format.md, which all Penstock libraries share. Its exported functions
// return gRPC statuses.
package spool

import (
	"context"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/warning"
)

const (
	temporaryDir = "tmp"
	failedDir    = "failed"
)

// Options of a spool. All are required.
type Options struct {
	Dir      string
	MaxBytes int64
	Timeout  time.Duration // before a request is spooled
	Logger   *slog.Logger
	Endpoint string // the comma-separated addresses of the client
	Send     func(context.Context, *pb.EnqueueManyRequest) (*pb.EnqueueManyResponse, error)
}

// A Spool stores requests while no broker responds, and delivers them in the background. Any goroutine may use it.
type Spool struct {
	options Options
	stop    context.CancelFunc
	drainer sync.WaitGroup

	written      atomic.Pointer[string] // the name of this client's newest file, until it is found to be gone
	installation atomic.Value           // the string of the latest response

	mu      sync.Mutex // serializes writes
	backlog backlog
}

// Open creates the directory if necessary, and starts delivering its files.
func Open(options Options) (_ *Spool, err error) {
	// The process may change its working directory later.
	if options.Dir, err = filepath.Abs(options.Dir); err != nil {
		return nil, diskStatus(err)
	}
	for _, name := range []string{temporaryDir, failedDir} {
		if err := makeDir(filepath.Join(options.Dir, name)); err != nil {
			return nil, diskStatus(err)
		}
	}
	if err := checkAccess(options.Dir); err != nil {
		return nil, diskStatus(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	s := &Spool{options: options, stop: stop}
	s.drainer.Go(func() { s.drain(ctx) })
	return s, nil
}

// Close stops the background delivery, and flushes for at most Options.Timeout.
func (s *Spool) Close() {
	s.stop()
	s.drainer.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), s.options.Timeout)
	defer cancel()
	if err := s.Flush(ctx); err != nil && s.hasOwnFiles() {
		message := "spooled tasks stay in " + s.options.Dir + " until another client or `penstock spool flush` delivers them; call FlushSpool before Close if the disk does not outlive the process"
		warning.Log(s.options.Logger, "unflushed-spool", s.options.Dir, message, "reason", describe(err))
	}
}

// WouldOvertake reports whether an enqueue that bypasses the spool has to call FlushOwnFiles first.
func (s *Spool) WouldOvertake(tasks []*pb.TaskSpec) bool {
	return slices.ContainsFunc(tasks, func(task *pb.TaskSpec) bool { return task.Key != "" }) && s.hasOwnFiles()
}

func (s *Spool) hasOwnFiles() bool {
	if name := s.written.Load(); name != nil && isMissing(s.path(*name)) {
		s.written.CompareAndSwap(name, nil)
	}
	return s.written.Load() != nil
}

func (s *Spool) path(elements ...string) string {
	return filepath.Join(s.options.Dir, filepath.Join(elements...))
}

// Status counts the files of a spool.
type Status struct {
	Pending      int
	PendingBytes int64
	Failed       int
}

// Status lists the directory.
func (s *Spool) Status() (Status, error) {
	pending, err := list(s.options.Dir)
	if err != nil {
		return Status{}, diskStatus(err)
	}
	failed, err := list(s.path(failedDir))
	return Status{len(pending), totalBytes(pending), len(failed)}, diskStatus(err)
}
