package spool

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"google.golang.org/genproto/googleapis/rpc/code"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/rpc"
)

const (
	drainInterval     = time.Second
	flushInterval     = 100 * time.Millisecond
	deliveryTimeout   = 10 * time.Second
	cancelGrace       = 250 * time.Millisecond
	temporaryLifetime = time.Hour
	removers          = 8
)

// drain runs passes until the context ends.
func (s *Spool) drain(ctx context.Context) {
	for previous := codes.OK; ctx.Err() == nil; pause(ctx, drainInterval) {
		_, err := s.pass(ctx)
		if err != nil && status.Code(err) != previous && ctx.Err() == nil {
			s.options.Logger.Warn("penstock: cannot deliver spooled tasks; retrying", "spool", s.options.Dir, "reason", describe(err))
		}
		previous = status.Code(err)
	}
}

// Flush runs passes until no file is pending.
func (s *Spool) Flush(ctx context.Context) error {
	return s.flushUntil(ctx, func() bool { return false }, "tasks may remain in the spool")
}

// FlushOwnFiles runs passes until no file of this client is pending.
func (s *Spool) FlushOwnFiles(ctx context.Context) error {
	return s.flushUntil(ctx, func() bool { return !s.hasOwnFiles() }, "a task with a FIFO key was not sent, because earlier tasks remain in the spool")
}

func (s *Spool) flushUntil(ctx context.Context, done func() bool, problem string) error {
	reason := "the broker has not acknowledged them"
	for ; ctx.Err() == nil; pause(ctx, flushInterval) {
		empty, err := s.pass(ctx)
		if done() {
			return nil
		} else if isUnreachable(err) || status.Code(err) == codes.ResourceExhausted {
			reason = status.Convert(err).Message()
		} else if empty || err != nil {
			return err
		}
	}
	return status.Errorf(status.FromContextError(ctx.Err()).Code(), "%s %s: %s", problem, s.options.Dir, reason)
}

func pause(ctx context.Context, duration time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(duration):
	}
}

func describe(err error) string {
	return fmt.Sprintf("%s: %s", code.Code(status.Code(err)), status.Convert(err).Message())
}

// pass delivers files until none is pending or one fails. It returns false without an error if the lock is taken.
func (s *Spool) pass(ctx context.Context) (empty bool, err error) {
	if err := s.removeAbandoned(); err != nil {
		return false, diskStatus(err)
	}
	if pending, err := s.hasPending(); !pending {
		return err == nil, err
	}
	held := lock(s.path(lockName))
	if acquired, err := held.acquire(); !acquired || err != nil {
		return false, diskStatus(err)
	}
	ending := handover{marker: s.path(handoverName)}
	defer func() { err = cmp.Or(err, diskStatus(held.release()), diskStatus(ending.end())) }()
	limit := 1
	for refilled := false; ; refilled = true {
		files, err := s.listWithoutGaps()
		if len(files) == 0 {
			return err == nil, diskStatus(err)
		}
		for rest := files; len(rest) > 0; {
			if err := held.renew(); err != nil {
				return false, diskStatus(err)
			}
			count, err := s.deliver(ctx, rest[:min(limit, len(rest))])
			if err != nil {
				return false, err
			}
			rest, limit = rest[count:], max(1, min(count*batchGrowth, batchFilesMax))
		}
		if refilled && len(files) <= batchFilesMax {
			if err := ending.holdProducers(ctx); err != nil {
				return false, diskStatus(err)
			}
		}
	}
}

// removeAbandoned removes the temporary files of processes that died during a write.
func (s *Spool) removeAbandoned() error {
	files, err := list(s.path(temporaryDir))
	for _, f := range files {
		path := s.path(temporaryDir, f.name)
		info, err := os.Lstat(path)
		if err == nil && time.Since(info.ModTime()) > temporaryLifetime {
			err = os.Remove(path)
		}
		if ignoreMissing(err) != nil {
			return err
		}
	}
	return err
}

// listWithoutGaps lists twice, because one listing can miss a file that was added meanwhile and include its successor.
func (s *Spool) listWithoutGaps() ([]file, error) {
	for {
		first, err := list(s.options.Dir)
		if len(first) == 0 {
			return nil, err
		}
		second, err := list(s.options.Dir)
		second = slices.DeleteFunc(second, func(f file) bool { return f.name > first[len(first)-1].name })
		if len(second) > 0 || err != nil {
			return second, err
		}
	}
}

// deliver returns how many of the files are no longer pending. After 0, the first must be sent alone.
func (s *Spool) deliver(ctx context.Context, files []file) (int, error) {
	name := files[0].name
	content, err := os.ReadFile(s.path(name))
	if err != nil {
		if isMissing(s.path(name)) {
			return 1, nil
		}
		return 0, diskStatus(err)
	}
	first, err := decode(content)
	if err != nil {
		return 1, diskStatus(s.setAside(name, err))
	}
	first.Spool = &pb.SpoolContext{Endpoint: s.options.Endpoint}
	if first.Spool.Installation, err = s.readInstallation(); err != nil {
		return 0, diskStatus(err)
	}
	sent := s.readBatch(first, files)
	response, err := s.sendGracefully(ctx, sent.request)
	switch {
	case err == nil:
		count := sent.accepted(len(response.Results))
		return count, diskStatus(s.remove(files[:count]))
	case rpc.IsOutdated(err): // the files wait for its upgrade
		return 0, err
	case len(sent.taskTotals) > 1 && !isUnreachable(err):
		return 0, nil // the cause may be a later file, or the size of the call
	case isPermanent(err):
		return 1, diskStatus(s.setAside(name, err))
	}
	return 0, err
}

// remove uses several goroutines, because on some file systems each removal waits for the disk.
func (s *Spool) remove(files []file) error {
	errs := make([]error, len(files))
	var group sync.WaitGroup
	for first := range min(removers, len(files)) {
		group.Go(func() {
			for i := first; i < len(files); i += removers {
				errs[i] = ignoreMissing(os.Remove(s.path(files[i].name)))
			}
		})
	}
	group.Wait()
	return cmp.Or(cmp.Or(errs...), syncDir(s.options.Dir))
}

// sendGracefully lets a call finish shortly after a cancellation. A file whose response is lost becomes a duplicate if it
// is sent again after the broker has forgotten its request id.
func (s *Spool) sendGracefully(ctx context.Context, request *pb.EnqueueManyRequest) (*pb.EnqueueManyResponse, error) {
	if err := ctx.Err(); err != nil {
		return nil, status.FromContextError(err).Err()
	}
	timeout := deliveryTimeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline))
	}
	detached, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(cancelGrace, cancel) })
	defer stop()
	return s.send(detached, request, timeout)
}

func isPermanent(err error) bool {
	switch status.Code(err) {
	case codes.InvalidArgument, codes.FailedPrecondition, codes.NotFound, codes.AlreadyExists, codes.OutOfRange:
		return true
	case codes.ResourceExhausted:
		_, temporary := rpc.RetryAfter(err)
		return !temporary
	}
	return false
}

func (s *Spool) setAside(name string, reason error) error {
	// An operator may have removed the directory with its files.
	if err := makeDir(s.path(failedDir)); err != nil {
		return err
	}
	path := s.path(failedDir, name)
	if err := os.Rename(s.path(name), path); err != nil {
		if isMissing(s.path(name)) {
			return nil
		}
		return err
	}
	s.options.Logger.Error("penstock: a spool file cannot be delivered and was set aside", "file", path, "reason", describe(reason))
	if err := os.WriteFile(path+".error", []byte(describe(reason)+"\n"), 0o600); err != nil {
		s.options.Logger.Error("penstock: cannot record why a spool file was set aside", "file", path, "reason", err)
	}
	return nil
}
