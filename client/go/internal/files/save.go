package files

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// Save replaces a path with the content, or leaves it unchanged. A replaced file keeps its permissions.
func Save(path string, content io.Reader) error {
	permissions := fs.FileMode(0o666)
	if existing, err := os.Lstat(path); err == nil && !existing.Mode().IsRegular() {
		return fmt.Errorf("penstock: cannot replace %s, which is not a regular file; use another path, or copy the download to a writer", path)
	} else if err == nil {
		permissions = existing.Mode().Perm()
	}
	directory, _ := filepath.Split(path)
	temporary, err := os.OpenFile(directory+".penstock-"+rand.Text()+".tmp", os.O_WRONLY|os.O_CREATE|os.O_EXCL, permissions)
	if err != nil {
		return fmt.Errorf("penstock: cannot write %s: %w", path, err)
	}
	if _, err = io.Copy(temporary, content); err == nil {
		err = temporary.Sync()
	}
	if closeErr := temporary.Close(); err == nil {
		err = closeErr
	}
	if err == nil {
		err = os.Rename(temporary.Name(), path)
	}
	if err == nil {
		return nil
	}
	if removeErr := os.Remove(temporary.Name()); removeErr != nil {
		return errors.Join(err, removeErr)
	}
	return err
}
