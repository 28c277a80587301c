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

	itemsChanged = "the items have changed since an earlier run; produce the same items in the same order by loading them in a step, or start over with `penstock workflow retry ID --from STEP`"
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

// Send compares the items with the stored ones, and sends those that the step still needs. It stops early if a queue is
// full.
func (c *Call) Send(fanOut FanOut) error {
	j, stored := c.journal, c.Stored
	if c.IsNew() {
		stored = nil
	}
	c.detach()
	complete := stored.GetSealed()
	closed := complete || hasEnded(stored)
	capacity := min(pageBytesMax, fanOut.MessageLimit) - requestOverhead
	page, room := &pb.ApplyStepRequest_Map{Offset: stored.GetNextOffset(), MaxFailures: fanOut.MaxFailures}, capacity
	if !complete && stored.GetChildren() == 0 {
		if c.markVerified(); closed {
			return nil
		}
	}
	var count, fingerprint uint32
	for item, err := range fanOut.Items {
		if err != nil {
			return err
		}
		index := count
		count++
		fingerprint = crc32.Update(fingerprint, crc32.IEEETable, item.Payload)
		if count == stored.GetChildren() && fingerprint != stored.Fingerprint || complete && count > stored.Children {
			return j.Mismatch(c.ctx, c.Name, itemsChanged)
		}
		if !complete && count == stored.GetChildren() {
			if c.markVerified(); closed {
				return nil
			}
		}
		if closed || index < page.Offset {
			continue
		}
		task, err := item.Task()
		if err != nil {
			return err
		}
		size := proto.Size(task) + taskOverhead
		if len(page.Tasks) == pageTasksMax || len(page.Tasks) > 0 && size > room {
			if step, err := c.sendPage(page); err != nil || step.NextOffset < index || step.State != pb.StepState_STEP_STATE_RUNNING {
				c.markVerified() // the next run compares the rest
				return err
			}
			page, room = &pb.ApplyStepRequest_Map{Offset: index, MaxFailures: fanOut.MaxFailures}, capacity
		}
		page.Tasks, page.Fingerprints = append(page.Tasks, task), append(page.Fingerprints, fingerprint)
		room -= size
	}
	if count < stored.GetChildren() {
		return j.Mismatch(c.ctx, c.Name, itemsChanged)
	}
	if c.markVerified(); closed {
		return nil
	}
	page.Last = true
	_, err := c.sendPage(page)
	return err
}

// markVerified takes the lock.
func (c *Call) markVerified() {
	c.journal.mu.Lock()
	defer c.journal.mu.Unlock()
	c.unverified = false
	c.journal.notify()
}

// sendPage takes the lock. Only the first page waits for a turn, so that a fan-out that has begun is sent as a whole.
func (c *Call) sendPage(page *pb.ApplyStepRequest_Map) (*pb.Step, error) {
	if !c.sending {
		if err := c.AwaitTurn(); err != nil {
			return nil, err
		}
		c.sending = true
		c.detach()
	}
	return c.Apply(&pb.ApplyStepRequest{Action: &pb.ApplyStepRequest_Map_{Map: page}})
}
