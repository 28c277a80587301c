// Package spool implements docs/internals/spool-format.md, which all Penstock libraries share. Its exported functions
// return gRPC statuses.
package spool

import (
	"context"
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	"penstock.internal/penstock/internal/pb"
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
	Send     func(context.Context, *pb.EnqueueManyRequest) (*pb.EnqueueManyResponse, error)
}

// A Spool stores requests while no broker responds, and delivers them in the background. Any goroutine may use it.
type Spool struct {
	options Options
	stop    context.CancelFunc
	drainer sync.WaitGroup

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

// Close stops the background delivery and releases its lock.
func (s *Spool) Close() {
	s.stop()
	s.drainer.Wait()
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
