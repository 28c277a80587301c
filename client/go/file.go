package penstock

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"google.golang.org/grpc/codes"

	"penstock.internal/penstock/internal/files"
	"penstock.internal/penstock/internal/pb"
)

// A File identifies an input or output file of a task. It can be part of a payload or a result. As a FileSource, it passes
// the file on without copying it.
type File struct {
	Name        string `json:"name"`
	ContentType string `json:"content_type"`
	Size        int64  `json:"size"`
	SHA256      string `json:"sha256"`  // in lowercase hexadecimal digits
	FileID      string `json:"file_id"` // whoever knows it can give the file to a task
}

func fileOf(file *pb.TaskFile) File {
	return File{file.GetName(), file.GetContentType(), int64(file.GetSize()), file.GetSha256(), file.GetFileId()}
}

// A FileSource is the content of a file: a File, or the result of FromPath, FromBytes or FromReader.
type FileSource interface {
	// describe returns the file under a name. If it has yet to be uploaded, it has content and no ID.
	describe(name string) (file *pb.TaskFile, content files.Source)
}

func (f File) describe(name string) (*pb.TaskFile, files.Source) {
	return &pb.TaskFile{Name: name, ContentType: f.ContentType, Size: uint64(f.Size), Sha256: f.SHA256, FileId: f.FileID}, nil
}

// An Upload is a FileSource whose content is sent to the broker.
type Upload struct {
	content     files.Source
	contentType string
}

func (u Upload) describe(name string) (*pb.TaskFile, files.Source) {
	return &pb.TaskFile{Name: name, ContentType: u.contentType}, u.content
}

// FromPath streams a local file.
func FromPath(path string) Upload { return Upload{content: files.Path(path)} }

// FromBytes uploads data, which must not change until the enqueue or Attach returns.
func FromBytes(data []byte) Upload { return Upload{content: files.Bytes(data)} }

// FromReader streams a reader from its position until io.EOF, and does not close it. The result can be uploaded only once.
// If the upload fails or its context ends during a Read that blocks, the call returns without waiting for that Read.
func FromReader(reader io.Reader) Upload { return Upload{content: &files.Stream{Reader: reader}} }

// WithContentType sets the media type. Default: by the extension of the file's name.
func (u Upload) WithContentType(contentType string) Upload {
	u.contentType = contentType
	return u
}

// describeFile is FileSource.describe with validation.
func describeFile(name string, source FileSource) (*pb.TaskFile, files.Source, error) {
	if err := files.CheckName(name); err != nil {
		return nil, nil, err
	}
	if source != nil {
		if file, content := source.describe(name); content != nil || file.FileId != "" {
			return file, content, nil
		}
	}
	return nil, nil, errors.New("the source of " + name + " is empty; use FromPath, FromBytes, FromReader or the File of a task")
}

// WithFile gives the task an input file, which the enqueue uploads first. Each file of a task needs its own name.
// Children, follow-up tasks and the steps of a graph take only a File. Definitions and schedules take no files.
func WithFile(name string, source FileSource) TaskOption {
	file, content, err := describeFile(name, source)
	made := checked("files", func(spec *pb.TaskSpec) error {
		if err != nil {
			return err
		}
		if slices.ContainsFunc(spec.Files, func(other *pb.TaskFile) bool { return other.Name == name }) {
			return fmt.Errorf("two files have the name %q; give each its own name", name)
		}
		spec.Files = append(spec.Files, file)
		return nil
	})
	if content != nil {
		made.upload = &pendingUpload{file, content}
	}
	return made
}

// A pendingUpload is a file without an ID in a task's spec, and its content. Many specs may share the file.
type pendingUpload struct {
	file    *pb.TaskFile
	content files.Source
}

func needsUpload(file *pb.TaskFile) bool { return file.FileId == "" }

// checksumsOf returns those of a task's files by name.
func checksumsOf(spec *pb.TaskSpec) map[string]string {
	checksums := make(map[string]string, len(spec.Files))
	for _, file := range spec.Files {
		checksums[file.Name] = file.Sha256
	}
	return checksums
}

// hasFiles also considers the steps of a graph.
func hasFiles(spec *pb.TaskSpec) bool {
	return len(spec.GetFiles()) > 0 || slices.ContainsFunc(spec.GetWorkflow().GetSteps(), func(step *pb.WorkflowStep) bool { return hasFiles(step.GetTask()) })
}

// fileError converts the errors of package files.
func fileError(err error) error {
	switch err := err.(type) {
	case *files.SourceError:
		return invalidBecause("files", err)
	case *files.CorruptError:
		return &Error{Message: err.Error(), code: codes.DataLoss, kind: ErrCorrupt}
	}
	return err
}
