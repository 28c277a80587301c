package spool

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func isDiskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) || errors.Is(err, syscall.EFBIG)
}

// diskStatus converts an error of package os, whose message names the path.
func diskStatus(err error) error {
	switch {
	case err == nil:
		return nil
	case isDiskFull(err):
		return status.Errorf(codes.ResourceExhausted, "the spool's disk is full: %v; free some space", err)
	}
	return status.Errorf(codes.FailedPrecondition, "cannot use the spool: %v; check SpoolDir and its permissions", err)
}

// ignoreMissing is for files that another process may remove at any time.
func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func isMissing(path string) bool {
	_, err := os.Lstat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// list returns the spool files of a directory in delivery order. A missing directory has none.
func list(dir string) ([]file, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, ignoreMissing(err)
	}
	var files []file
	for _, entry := range entries {
		if f, ok := parseName(entry.Name()); ok {
			files = append(files, f)
		}
	}
	return files, nil
}

// makeDir is a durable os.MkdirAll for an absolute path.
func makeDir(dir string) error {
	info, err := os.Stat(dir)
	if err == nil && !info.IsDir() {
		return &fs.PathError{Op: "mkdir", Path: dir, Err: syscall.ENOTDIR}
	}
	parent := filepath.Dir(dir)
	if !errors.Is(err, fs.ErrNotExist) || parent == dir {
		return err
	}
	if err := makeDir(parent); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return syncDir(parent)
}

func syncDir(dir string) error {
	handle, err := os.Open(dir)
	if err != nil {
		return err
	}
	return cmp.Or(handle.Sync(), handle.Close())
}

func createNew(path string) (*os.File, error) {
	return os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
}

// writeAtomically creates a file that is complete once it is visible, and durable once the call returns.
func writeAtomically(temporary, path string, content []byte) error {
	if err := makeDir(filepath.Dir(temporary)); err != nil {
		return err
	}
	handle, err := createNew(temporary)
	if err != nil {
		return err
	}
	_, err = handle.Write(content)
	if err = cmp.Or(err, handle.Sync(), handle.Close()); err == nil {
		err = os.Rename(temporary, path)
	}
	if err != nil {
		return errors.Join(err, ignoreMissing(os.Remove(temporary)))
	}
	return syncDir(filepath.Dir(path))
}

// checkAccess finds a read-only spool before an outage does. A full disk passes, because delivery frees space.
func checkAccess(dir string) error {
	probe, err := os.CreateTemp(filepath.Join(dir, temporaryDir), "probe")
	if isDiskFull(err) {
		return nil
	}
	if err != nil {
		return err
	}
	return cmp.Or(probe.Close(), os.Remove(probe.Name()))
}
