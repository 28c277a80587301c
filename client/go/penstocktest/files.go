package penstocktest

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"penstock.internal/penstock/internal/bridge"
	"penstock.internal/penstock/internal/files"
	"penstock.internal/penstock/internal/pb"
)

const (
	fileBytesMax = 256 << 20 // the broker's default
	partBytes    = 1 << 20

	defaultLinkLifetime, linkLifetimeMax = 24 * time.Hour, 30 * 24 * time.Hour
)

// A content is an upload, or the data of a file. Like finished tasks, it is kept once a task has had it.
type content struct {
	parts  map[uint64][]byte // by offset, until it is complete
	data   []byte
	sha256 string
	used   bool
	ended  error // why the upload has failed
}

// An attachment is a file that becomes an output when its task completes.
type attachment struct {
	*pb.TaskFile
	step string
	kept bool // its step or a later checkpoint is stored
}

func (s *store) callFiles(method string, request, response proto.Message) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch request := request.(type) {
	case *pb.UploadFileRequest:
		return s.upload(request, response.(*pb.UploadFileResponse))
	case *pb.AbortUploadRequest:
		if found := s.contents[request.FileId]; found != nil && !found.used {
			delete(s.contents, request.FileId)
		}
		return nil
	case *pb.AttachFileRequest:
		return s.attach(request)
	case *pb.CreateFileLinkRequest:
		return s.link(method, request, response.(*pb.CreateFileLinkResponse))
	case *pb.ReadFileRequest:
		t, err := s.target(method, request)
		if err != nil {
			return err
		}
		file, err := s.selectFile(t, request)
		if err != nil {
			return err
		}
		data := s.contents[file.FileId].data[request.Offset:]
		proto.Merge(response, &pb.ReadFileResponse{File: file, Data: data[:min(len(data), int(request.GetLength()))]})
		return nil
	}
	return bridge.Unsupported(method)
}

func (s *store) upload(request *pb.UploadFileRequest, response *pb.UploadFileResponse) error {
	id := request.FileId
	if err := checkContentType(request.ContentType); err != nil {
		return err
	}
	if id == "" {
		id = rand.Text()
		s.contents[id] = &content{parts: map[uint64][]byte{}}
	}
	upload, end := s.contents[id], request.Offset+uint64(len(request.Data))
	if upload == nil {
		return status.Error(codes.NotFound, "the upload was aborted")
	}
	if max(end, request.SizeHint) > fileBytesMax {
		clear(upload.parts)
		upload.ended = overLimit("limits.file", "the file %q exceeds %d bytes (the default limits.file); split it into several files", request.Name, fileBytesMax)
	}
	if upload.ended != nil {
		return upload.ended
	}
	upload.parts[request.Offset] = slices.Clone(request.Data)
	contentType := cmp.Or(request.ContentType, contentTypeOf(request.Name))
	response.File, response.PartSize = &pb.TaskFile{Name: request.Name, ContentType: contentType, FileId: id}, partBytes
	if request.Sha256 != "" {
		upload.data = make([]byte, end)
		for offset, part := range upload.parts {
			copy(upload.data[offset:], part)
		}
		upload.sha256 = request.Sha256
		upload.parts, response.File.Size, response.File.Sha256 = nil, end, request.Sha256
	}
	return nil
}

// link returns a URL that leads nowhere.
func (s *store) link(method string, request *pb.CreateFileLinkRequest, response *pb.CreateFileLinkResponse) error {
	lifetime := cmp.Or(request.Lifetime.AsDuration(), defaultLinkLifetime)
	if lifetime < time.Second || lifetime > linkLifetimeMax {
		return status.Errorf(codes.InvalidArgument, "lifetime: must be 1 s to 30 days, got %v", lifetime)
	}
	t, err := s.target(method, request)
	if err == nil && t.finished() {
		_, err = s.selectFile(t, &pb.ReadFileRequest{Name: request.Name, Input: request.Input})
	}
	if err != nil {
		return err
	}
	response.Url = "https://penstock.invalid/" + t.TaskId + "/" + url.PathEscape(request.Name)
	response.ExpireTime = timestamppb.New(s.now().AsTime().Add(lifetime))
	return nil
}

func checkContentType(contentType string) error {
	if len(contentType) > 128 {
		return status.Errorf(codes.InvalidArgument, "content_type: must be at most 128 bytes, got %d", len(contentType))
	}
	return nil
}

// contentTypes is the broker's table. Package mime depends on the machine, and adds a charset.
var contentTypes = map[string]string{
	".css": "text/css", ".csv": "text/csv", ".gif": "image/gif", ".gz": "application/gzip", ".htm": "text/html", ".html": "text/html",
	".jpeg": "image/jpeg", ".jpg": "image/jpeg", ".js": "text/javascript", ".json": "application/json", ".log": "text/plain",
	".md": "text/markdown", ".mp3": "audio/mpeg", ".mp4": "video/mp4", ".pdf": "application/pdf", ".png": "image/png",
	".svg": "image/svg+xml", ".tar": "application/x-tar", ".txt": "text/plain", ".webp": "image/webp", ".xml": "application/xml",
	".yaml": "application/yaml", ".yml": "application/yaml", ".zip": "application/zip",
	".docx": "application/vnd.openxmlformats-officedocument.wordprocessingml.document",
	".xlsx": "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet",
}

func contentTypeOf(name string) string {
	return cmp.Or(contentTypes[strings.ToLower(path.Ext(name))], "application/octet-stream")
}

// overLimit returns the error of a request that a broker with default limits would reject.
func overLimit(limit, format string, args ...any) error {
	refusal, err := status.Newf(codes.InvalidArgument, format, args...).WithDetails(&errdetails.ErrorInfo{Metadata: map[string]string{"limit": limit}})
	if err != nil {
		return err
	}
	return refusal.Err()
}

// checkFiles fails unless all files are complete.
func (s *store) checkFiles(all ...*pb.TaskFile) error {
	for _, file := range all {
		if found := s.contents[file.FileId]; found == nil || found.parts != nil || uint64(len(found.data)) != file.Size {
			return status.Errorf(codes.InvalidArgument, "files: the file %q does not exist", file.Name)
		}
		if err := checkContentType(file.ContentType); err != nil {
			return err
		}
	}
	return nil
}

func (s *store) useFiles(all ...*pb.TaskFile) {
	for _, file := range all {
		s.contents[file.FileId].used = true
	}
}

func (s *store) attach(request *pb.AttachFileRequest) error {
	if err := s.checkFiles(request.File); err != nil {
		return err
	}
	t := s.byID[request.TaskId]
	// An earlier file with the same name is the output again if this one is dropped.
	t.attached = append(t.attached, &attachment{TaskFile: proto.Clone(request.File).(*pb.TaskFile), step: request.Step})
	if len(t.attached) > files.PerTaskMax && len(t.outputs()) > files.PerTaskMax {
		t.attached = t.attached[:len(t.attached)-1]
		return status.Error(codes.InvalidArgument, "a task can have at most 1,000 output files; combine them into an archive")
	}
	s.useFiles(request.File)
	return nil
}

// outputs returns the last attachment of each name, sorted by name.
func (t *task) outputs() (outputs []*pb.TaskFile) {
	for _, one := range slices.Backward(t.attached) {
		outputs = append(outputs, one.TaskFile)
	}
	slices.SortStableFunc(outputs, func(a, b *pb.TaskFile) int { return cmp.Compare(a.Name, b.Name) })
	return slices.CompactFunc(outputs, func(a, b *pb.TaskFile) bool { return a.Name == b.Name })
}

// keepFiles keeps the files of a completed step, or with "" those of a checkpoint.
func (t *task) keepFiles(step string) {
	for _, one := range t.attached {
		one.kept = one.kept || step == "" || one.step == step
	}
}

func (t *task) settleStepFiles(step string, failed bool) {
	if failed {
		t.attached = slices.DeleteFunc(t.attached, func(one *attachment) bool { return one.step == step })
	} else {
		t.keepFiles(step)
	}
}

// settleFiles publishes or drops the files of a run that has ended.
func (t *task) settleFiles(completed *pb.TaskOutcome_Completed) {
	if completed != nil {
		t.attachReturned(completed.Result)
		t.Files = t.outputs()
	} else {
		t.attached = slices.DeleteFunc(t.attached, func(one *attachment) bool { return !one.kept })
	}
}

// attachReturned publishes the inputs and the children's outputs whose handles a result has, unless their names are ambiguous.
func (t *task) attachReturned(result []byte) {
	outputs, seen, byName := t.outputs(), map[string]bool{}, map[string][]*pb.TaskFile{}
	for _, output := range outputs {
		seen[output.FileId] = true
	}
	for _, file := range slices.Concat(t.Spec.Files, t.filesOfChildren()) {
		if !seen[file.FileId] && bytes.Contains(result, []byte(file.FileId)) {
			seen[file.FileId], byName[file.Name] = true, append(byName[file.Name], file)
		}
	}
	for _, output := range outputs {
		delete(byName, output.Name)
	}
	for _, returned := range byName {
		if len(returned) == 1 && len(outputs)+len(byName) <= files.PerTaskMax {
			t.attached = append(t.attached, &attachment{TaskFile: returned[0]})
		}
	}
}

func (s *store) selectFile(t *task, request *pb.ReadFileRequest) (*pb.TaskFile, error) {
	if request.FencingToken != 0 {
		found := s.contents[request.FileId]
		if found == nil || found.parts != nil {
			return nil, status.Errorf(codes.NotFound, "the file %q does not exist", request.Name)
		}
		return &pb.TaskFile{Name: request.Name, Size: uint64(len(found.data)), Sha256: found.sha256, FileId: request.FileId}, nil
	}
	readable, kind, advice := t.Files, "output", "; to read an input, set FileOptions.Input"
	if request.Input {
		readable, kind, advice = t.Spec.Files, "input", ""
		if t.finished() && t.State != pb.TaskState_TASK_STATE_DEAD && !t.Spec.GetKeepInput() {
			readable, advice = nil, "; a finished task keeps them only with KeepInput"
		}
	} else if !t.finished() {
		return nil, status.Errorf(codes.FailedPrecondition, "task %s has no outputs until it has finished; call Queue.RunUntilIdle%s", t.TaskId, advice)
	}
	var names []string
	for _, file := range readable {
		if file.FileId == request.FileId || file.Name == request.Name {
			return file, nil
		}
		names = append(names, file.Name)
	}
	return nil, status.Errorf(codes.NotFound, "task %s has no %s %q; its %ss are %q%s", t.TaskId, kind, cmp.Or(request.Name, request.FileId), kind, names, advice)
}

func (t *task) filesOfChildren() (all []*pb.TaskFile) {
	for _, one := range t.steps {
		for _, child := range one.children {
			all = append(all, child.Files...)
		}
	}
	return all
}

// copyFiles adds the content of a task's attachments.
func (s *store) copyFiles(id string, reported *Reported) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, file := range s.byID[id].outputs() {
		if reported.Files == nil {
			reported.Files = map[string][]byte{}
		}
		reported.Files[file.Name] = slices.Clone(s.contents[file.FileId].data)
	}
}
