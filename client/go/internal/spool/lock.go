package spool

import (
	"errors"
	"io/fs"
	"os"
	"time"
)

const (
	lockName     = "drain.lock"
	lockLifetime = 15 * time.Second
)

// A lock is the path of the advisory delivery lock. It avoids duplicate calls, but order and deduplication hold without it.
type lock string

// acquire reports whether the caller may deliver.
func (l lock) acquire() (bool, error) {
	if acquired, err := l.create(); acquired || err != nil {
		return acquired, err
	}
	info, err := os.Lstat(string(l))
	if err != nil || time.Since(info.ModTime()).Abs() <= lockLifetime {
		return false, ignoreMissing(err)
	}
	if err := l.release(); err != nil {
		return false, err
	}
	return l.create()
}

func (l lock) create() (bool, error) {
	handle, err := createNew(string(l))
	switch {
	case errors.Is(err, fs.ErrExist):
		return false, nil
	case isDiskFull(err): // delivery frees space
		return true, nil
	case err != nil:
		return false, err
	}
	return true, handle.Close()
}

func (l lock) renew() error {
	now := time.Now()
	return ignoreMissing(os.Chtimes(string(l), now, now))
}

func (l lock) release() error { return ignoreMissing(os.Remove(string(l))) }
