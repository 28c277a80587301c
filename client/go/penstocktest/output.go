package penstocktest

import (
	"encoding/json"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock/internal/output"
	"penstock.internal/penstock/internal/pb"
)

// A stream holds the output of one task in a store.
type stream struct {
	entries     []*pb.OutputEntry
	valid       []*pb.OutputEntry // the items that no marker has discarded
	point, kept *pb.ReplayPoint
	keepThrough uint64
	writer      uint64 // the fencing token of the last run that has emitted
	wakes       bool   // the last run ended in a suspension
}

func (s *store) emit(request *pb.EmitRequest, response *pb.EmitResponse) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, batch := range request.Batches {
		t := s.byID[batch.TaskId]
		t.writer = batch.FencingToken
		for _, write := range batch.Writes {
			t.write(write)
		}
		response.Results = append(response.Results, &pb.OutputBatchResult{Kept: t.kept})
	}
}

func (t *task) write(write *pb.OutputWrite) {
	switch action := write.Write.(type) {
	case *pb.OutputWrite_Json:
		if write.Step == "" {
			if !output.IsAfter(write.Point, t.kept) {
				return
			}
			t.point = write.Point
		}
		item := &pb.OutputEntry{Entry: &pb.OutputEntry_Json{Json: action.Json}, Step: write.Step}
		t.valid = append(t.valid, item)
		t.appendEntry(item)
	case *pb.OutputWrite_Keep:
		t.kept, t.keepThrough = t.point, t.OutputEntries
	case *pb.OutputWrite_Checkpoint:
		t.Checkpoint, t.followUps, t.keepThrough = action.Checkpoint, write.FollowUps, t.OutputEntries
		t.keepFiles("")
	case *pb.OutputWrite_RestartStep:
		t.restart(t.OutputEntries, false, func(step string) bool { return step == action.RestartStep })
	}
}

func (t *task) appendEntry(entry *pb.OutputEntry) {
	t.OutputEntries++
	entry.Position, t.entries = t.OutputEntries, append(t.entries, entry)
}

// restartOutput marks the start of a run. A wake has a marker only if that discards items.
func (t *task) restartOutput() {
	t.point = t.kept
	t.restart(t.keepThrough, !t.wakes && len(t.entries) > 0, func(name string) bool {
		step := t.step(name)
		return step == nil || step.State == stepPending
	})
}

func (t *task) restart(keepThrough uint64, always bool, runsAgain func(step string) bool) {
	marker, before := &pb.OutputRestart{Attempt: t.Attempt, KeepThrough: keepThrough}, len(t.valid)
	for _, item := range t.valid {
		if item.Step != "" && !slices.Contains(marker.Steps, item.Step) && runsAgain(item.Step) {
			marker.Steps = append(marker.Steps, item.Step)
		}
	}
	t.valid = slices.DeleteFunc(t.valid, func(item *pb.OutputEntry) bool {
		return item.Step == "" && item.Position > keepThrough || slices.Contains(marker.Steps, item.Step)
	})
	if always || len(t.valid) < before {
		t.appendEntry(&pb.OutputEntry{Entry: &pb.OutputEntry_Restart{Restart: marker}})
	}
}

func (t *task) readOutput(after uint64, shown *pb.Task, response proto.Message) error {
	if after > t.OutputEntries {
		return status.Errorf(codes.OutOfRange, "the output of task %s ends at position %d", t.TaskId, t.OutputEntries)
	}
	if !t.finished() {
		shown = nil
	}
	proto.Merge(response, &pb.StreamOutputResponse{Entries: t.entries[after:], Task: shown})
	return nil
}

// copyOutput adds the items and the checkpoint of a task's stream.
func (s *store) copyOutput(id string, reported *Reported) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.byID[id]
	if t.Checkpoint != nil {
		reported.Checkpoint = t.Checkpoint
	}
	for _, item := range t.valid {
		reported.Output = append(reported.Output, json.RawMessage(item.GetJson()))
	}
}
