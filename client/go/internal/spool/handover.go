package spool

import (
	"context"
	"os"
	"time"
)

const (
	handoverName       = "drain.handover"
	handoverLifetime   = time.Second
	handoverRetryAfter = 10 * time.Second
	handoverWriteGrace = 50 * time.Millisecond
	handoverPoll       = 10 * time.Millisecond
)

// A handover briefly holds back producers while a pass delivers its last files. Otherwise a busy spool would never be empty.
type handover struct {
	marker  string
	started time.Time
}

// holdProducers also lets the writes in progress finish.
func (h *handover) holdProducers(ctx context.Context) error {
	if time.Since(h.started) > handoverRetryAfter {
		h.started = time.Now()
		// A full disk holds producers back by itself.
		if err := os.WriteFile(h.marker, nil, 0o600); err != nil && !isDiskFull(err) {
			return err
		}
	}
	if time.Since(h.started) < handoverLifetime {
		pause(ctx, handoverWriteGrace)
	}
	return nil
}

func (h *handover) end() error { return ignoreMissing(os.Remove(h.marker)) }

func (s *Spool) awaitHandover(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, s.options.Timeout/2)
	defer cancel()
	for ; ctx.Err() == nil; pause(ctx, handoverPoll) {
		info, err := os.Lstat(s.path(handoverName))
		if err != nil || time.Since(info.ModTime()).Abs() > handoverLifetime {
			return diskStatus(ignoreMissing(err))
		}
	}
	return nil
}
