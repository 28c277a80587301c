package penstocktest

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock"
	"penstock.internal/penstock/internal/exactjson"
	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/shape"
)

// A recorder provides the assertions about enqueued tasks.
type recorder struct {
	tb    testing.TB
	specs func() []*pb.TaskSpec
}

// Enqueued returns all tasks that were enqueued, in order, including those that have run.
func (r recorder) Enqueued() []penstock.TaskSpec {
	specs := r.specs()
	tasks := make([]penstock.TaskSpec, len(specs))
	for i, spec := range specs {
		shape.Read(spec, &tasks[i])
	}
	return tasks
}

// AssertEnqueued fails the test unless a task with this queue, type, payload and options was enqueued. The task may have
// further options, headers and files. Files match by name and checksum.
func (r recorder) AssertEnqueued(task penstock.NewTask) {
	r.tb.Helper()
	want, err := library.Encode(task, newStore(false))
	if err != nil {
		r.tb.Fatal(err)
	}
	specs, listed := r.specs(), ""
	for _, got := range specs {
		if matches(got, want) {
			return
		}
		listed += fmt.Sprintf("\n\t%v", got)
	}
	r.tb.Errorf("penstocktest: this task was not enqueued:\n\t%v\nenqueued tasks (%d):%s", want, len(specs), listed)
}

func matches(got, want *pb.TaskSpec) bool {
	// The wanted options are present if applying them changes nothing.
	merged := proto.Clone(got).(*pb.TaskSpec)
	if len(want.Tags) > 0 {
		merged.Tags = nil
	}
	if want.Start != nil {
		merged.Start = nil
	}
	if want.ResultRetention != nil {
		merged.ResultRetention = nil
	}
	proto.Merge(merged, want)
	merged.Payload, merged.Files = got.Payload, got.Files
	isMissing := func(file *pb.TaskFile) bool {
		return !slices.ContainsFunc(got.Files, func(other *pb.TaskFile) bool { return other.Name == file.Name && other.Sha256 == file.Sha256 })
	}
	return proto.Equal(merged, got) && !slices.ContainsFunc(want.Files, isMissing) && reflect.DeepEqual(payloadOf(got), payloadOf(want))
}

// payloadOf makes the order of JSON keys irrelevant.
func payloadOf(spec *pb.TaskSpec) any {
	var value any
	if exactjson.Unmarshal(spec.Payload, &value) != nil {
		return append([]byte{}, spec.Payload...)
	}
	return value
}
