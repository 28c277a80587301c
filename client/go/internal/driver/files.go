package main

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"maps"
	"slices"

	"penstock.internal/penstock"
)

// sourceOf reads a SOURCE of the protocol.
func sourceOf(source object) penstock.FileSource {
	var upload penstock.Upload
	switch {
	case source["file"] != nil:
		var file penstock.File
		if handle, ok := source["file"].(penstock.File); ok { // from withHandle
			file = handle
		} else {
			read(source["file"], &file)
		}
		file.ContentType = get(source, "content_type", file.ContentType)
		return file
	case source["path"] != nil:
		upload = penstock.FromPath(text(source, "path"))
	case source["reader"] != nil:
		upload = penstock.FromReader(io.MultiReader(bytes.NewReader(bytesOf(source["reader"])))) // hides the size
	default:
		upload = penstock.FromBytes(get(source, "data", []byte(nil)))
	}
	return upload.WithContentType(text(source, "content_type"))
}

func fileOptionsOf(spec object) (options []penstock.TaskOption) {
	sources, _ := spec["files"].([]any)
	for _, source := range sources {
		options = append(options, penstock.WithFile(text(source.(object), "name"), sourceOf(source.(object))))
	}
	return options
}

func download(ctx context.Context, c *penstock.Client, r object) (any, error) {
	var data bytes.Buffer
	err := c.Download(ctx, text(r, "task_id"), text(r, "name"), &data, penstock.FileOptions{Input: get(r, "input", false)})
	return object{"data": show(data.Bytes())}, err
}

func (r *run) inputs() []penstock.File { return slices.Collect(maps.Values(r.task.Files)) }

func (r *run) readFile(name string) (any, error) {
	file, err := r.task.Open(r.ctx, name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	data, err := io.ReadAll(file)
	return object{"data": show(data)}, err
}

func (r *run) attach(ctx context.Context, source object) (penstock.File, error) {
	file, err := r.task.Attach(ctx, text(source, "name"), sourceOf(r.withHandle(source)))
	if err == nil {
		r.attached.Store(file.Name, file)
	}
	return file, err
}

// withHandle replaces the step that a SOURCE names with the file that this step has returned.
func (r *run) withHandle(source object) object {
	value, found := r.values.Load(source["step"])
	if !found {
		return source
	}
	var file penstock.File
	check(json.Unmarshal(marshal(value), &file))
	source = maps.Clone(source)
	source["file"] = file
	return source
}

func marshal(value any) []byte {
	data, err := json.Marshal(value)
	check(err)
	return data
}

// childFiles returns the options for the files of a step's task.
func (r *run) childFiles(spec object) []penstock.TaskOption {
	listed, _ := spec["files"].([]any)
	sources := make([]any, len(listed))
	for i, source := range listed {
		sources[i] = r.withHandle(source.(object))
	}
	return fileOptionsOf(object{"files": sources})
}
