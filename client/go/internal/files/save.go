package files

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// Save replaces a file with the content, or leaves it unchanged. It follows symbolic links, and keeps the file's permissions.
// A device or a named pipe is written directly.
func Save(path string, content io.Reader) error {
	existing, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist) && path != "":
		if _, err := os.Lstat(path); err == nil {
			return fmt.Errorf("penstock: cannot write %s, which is a broken symbolic link", path)
		}
		return replace(path, nil, content)
	case err != nil:
		return fmt.Errorf("penstock: cannot write %q: %w", path, err)
	case existing.IsDir():
		return fmt.Errorf("penstock: cannot write %s, which is a directory; include the name of the file", path)
	case !existing.Mode().IsRegular():
		return writeDirectly(path, content)
	}
	target, err := filepath.EvalSymlinks(path)
	if err != nil {
		return fmt.Errorf("penstock: cannot write %s: %w", path, err)
	}
	return replace(target, existing, content)
}

func writeDirectly(path string, content io.Reader) error {
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return fmt.Errorf("penstock: cannot write %s: %w", path, err)
	}
	_, err = io.Copy(file, content)
	return cmp.Or(err, file.Close())
}

// replace takes nil if the path does not exist.
func replace(path string, existing fs.FileInfo, content io.Reader) error {
	permissions := fs.FileMode(0o666)
	if existing != nil {
		permissions = existing.Mode().Perm()
	}
	directory, _ := filepath.Split(path)
	temporary, err := os.OpenFile(directory+".penstock-"+rand.Text()+".tmp", os.O_WRONLY|os.O_CREATE|os.O_EXCL, permissions)
	if err != nil {
		return fmt.Errorf("penstock: cannot write %s: %w", path, err)
	}
	if existing != nil {
		_ = temporary.Chmod(permissions) // undoes the umask, on file systems that have permissions
	}
	if _, err = io.Copy(temporary, content); err == nil {
		err = temporary.Sync()
	}
	if err = cmp.Or(err, temporary.Close()); err == nil {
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
