// Pack writes this module into a folder that has the layout of a module proxy.
package main

import (
	"archive/zip"
	"fmt"
	"io"
	"io/fs"
	"log"
	"os"
	"path/filepath"
	"strings"
)

const module = "penstock.internal/penstock"

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: pack FOLDER VERSION")
	}
	if err := pack(filepath.Join(os.Args[1], module, "@v"), os.Args[2]); err != nil {
		log.Fatal(err)
	}
}

func pack(folder, version string) error {
	if err := os.RemoveAll(folder); err != nil {
		return err
	}
	if err := os.MkdirAll(folder, 0o755); err != nil {
		return err
	}
	mod, err := os.ReadFile("go.mod")
	if err != nil {
		return err
	}
	info := fmt.Sprintf(`{"Version": %q}`, version)
	for name, text := range map[string]string{"list": version + "\n", version + ".info": info, version + ".mod": string(mod)} {
		if err := os.WriteFile(filepath.Join(folder, name), []byte(text), 0o644); err != nil {
			return err
		}
	}
	file, err := os.Create(filepath.Join(folder, version+".zip"))
	if err != nil {
		return err
	}
	archive := zip.NewWriter(file)
	if err := addAll(archive, module+"@"+version+"/"); err != nil {
		return err
	}
	if err := archive.Close(); err != nil {
		return err
	}
	return file.Close()
}

// addAll adds the library's files, without what is only for its development.
func addAll(archive *zip.Writer, prefix string) error {
	if err := add(archive, prefix+"LICENSE", "../../LICENSE"); err != nil {
		return err
	}
	return filepath.WalkDir(".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() {
			switch path {
			case "build", "bench", "examples", "internal/driver", "internal/pack", "internal/testreport":
				return fs.SkipDir
			}
			return nil
		}
		if strings.HasSuffix(path, "_test.go") || filepath.Ext(path) != ".go" && path != "go.mod" && path != "go.sum" && filepath.Ext(path) != ".md" {
			return nil
		}
		return add(archive, prefix+filepath.ToSlash(path), path)
	})
}

func add(archive *zip.Writer, name, path string) error {
	from, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = from.Close() }()
	into, err := archive.Create(name)
	if err != nil {
		return err
	}
	_, err = io.Copy(into, from)
	return err
}
