package durable

import (
	"hash/crc32"
	"iter"

	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock/internal/pb"
)

const (
	pageTasksMax = 1000
	pageBytesMax = 2 << 20
	// Upper bounds for a request without tasks, and for the framing and fingerprint of a task.
	requestOverhead, taskOverhead = 512, 16

	itemsChanged = "the items have changed since an earlier run; produce the same items in the same order, for example by loading them in a step"
)

// An Item is one input of a fan-out.
type Item struct {
	Payload []byte
	// Task is called only if the broker still needs the item.
	Task func() (*pb.TaskSpec, error)
}

// A FanOut is a step with one child per item.
type FanOut struct {
	Items        iter.Seq2[Item, error]
	MaxFailures  uint32
	MessageLimit int
}

// Send sends the items that the step still needs. It stops early if a queue is full.
func (c *Call) Send(fanOut FanOut) error {
	j, stored := c.journal, c.Stored
	if c.IsNew() {
		stored = nil
	}
	if stored != nil && (stored.Sealed || stored.State != pb.StepState_STEP_STATE_RUNNING) {
		return nil
	}
	capacity := min(pageBytesMax, fanOut.MessageLimit) - requestOverhead
	page, room := &pb.ApplyStepRequest_Map{Offset: stored.GetNextOffset()}, capacity
	flush := func() (*pb.Step, error) {
		page.MaxFailures = fanOut.MaxFailures
		return c.Apply(&pb.ApplyStepRequest{Action: &pb.ApplyStepRequest_Map_{Map: page}})
	}
	var count, fingerprint uint32
	for item, err := range fanOut.Items {
		if err != nil {
			return err
		}
		index := count
		count++
		fingerprint = crc32.Update(fingerprint, crc32.IEEETable, item.Payload)
		if count == stored.GetChildren() && fingerprint != stored.Fingerprint {
			return j.Reject(c.Name, itemsChanged)
		}
		if index < page.Offset {
			continue
		}
		task, err := item.Task()
		if err != nil {
			return err
		}
		size := proto.Size(task) + taskOverhead
		if len(page.Tasks) == pageTasksMax || len(page.Tasks) > 0 && size > room {
			if step, err := flush(); err != nil || step.NextOffset < index || step.State != pb.StepState_STEP_STATE_RUNNING {
				return err
			}
			page, room = &pb.ApplyStepRequest_Map{Offset: index}, capacity
		}
		page.Tasks, page.Fingerprints = append(page.Tasks, task), append(page.Fingerprints, fingerprint)
		room -= size
	}
	if count < stored.GetChildren() {
		return j.Reject(c.Name, itemsChanged)
	}
	page.Last = true
	_, err := flush()
	return err
}
