package session

import (
	"cmp"
	"slices"
	"time"
)

// A runQueue has the tasks that wait here for a slot, or for others of their type to form a batch.
type runQueue struct {
	first   []*Run // in the order in which they start; those that wait no more stay until they come to the front
	batches map[string]*batch
}

type batch struct {
	size int
	wait time.Duration
	runs []*Run
}

func newRunQueue(types map[string]TypeOptions) runQueue {
	queue := runQueue{batches: map[string]*batch{}}
	for name, options := range types {
		if options.BatchSize > 0 {
			queue.batches[name] = &batch{size: options.BatchSize, wait: options.BatchWait}
		}
	}
	return queue
}

func (q *runQueue) add(run *Run) {
	if batch := q.batches[run.Delivery.Spec.GetType()]; batch != nil {
		batch.runs = append(batch.runs, run)
		return
	}
	q.first = append(q.first, run)
}

func isOver(run *Run) bool { return run.state != waiting }

// trim forgets those at the front that wait no more.
func trim(runs []*Run) []*Run {
	for len(runs) > 0 && isOver(runs[0]) {
		runs[0] = nil
		runs = runs[1:]
	}
	return runs
}

// oldest is the one that has waited for a slot for longest.
func (q *runQueue) oldest() *Run {
	q.first = trim(q.first)
	if len(q.first) == 0 {
		return nil
	}
	return q.first[0]
}

// next takes out the tasks that begin now: one, or a batch, of those that have waited for longest.
func (q *runQueue) next(slots int, now time.Duration) []*Run {
	single, found := q.find(slots, now)
	if found != nil {
		count := min(slots, found.size, len(found.runs))
		taken := slices.Clone(found.runs[:count])
		found.runs = slices.Delete(found.runs, 0, count)
		return taken
	}
	if single == nil {
		return nil
	}
	taken := q.first[:1:1]
	q.first = q.first[1:]
	return taken
}

// find looks for what begins next: a task alone, or a batch.
func (q *runQueue) find(slots int, now time.Duration) (*Run, *batch) {
	if slots <= 0 {
		return nil, nil
	}
	oldest := q.oldest()
	var found *batch
	for _, batch := range q.batches {
		batch.runs = slices.DeleteFunc(batch.runs, isOver)
		if len(batch.runs) == 0 || batch.due(slots) > now {
			continue
		}
		if oldest == nil || batch.runs[0].arrived < oldest.arrived {
			oldest, found = batch.runs[0], batch
		}
	}
	return oldest, found
}

// due is when a batch begins: at once if it is full, or when its first task has waited. If slots are missing then, it
// waits as long once more, and takes those that are free.
func (b *batch) due(slots int) time.Duration {
	full := min(b.size, len(b.runs)) <= slots
	switch {
	case full && len(b.runs) >= b.size:
		return b.runs[0].arrived
	case full:
		return b.runs[0].arrived + b.wait
	}
	return b.runs[0].arrived + 2*b.wait
}

// nextBatch is when a batch may begin with so many slots although nothing else happens.
func (q *runQueue) nextBatch(slots int) time.Duration {
	next := Never
	for _, batch := range q.batches {
		batch.runs = slices.DeleteFunc(batch.runs, isOver)
		if len(batch.runs) > 0 && slots > 0 {
			next = min(next, batch.due(slots))
		}
	}
	return next
}

// compact forgets those that wait no more, wherever they stand.
func (q *runQueue) compact() { q.first = slices.DeleteFunc(q.first, isOver) }

// since is from when on the one that waits for longest could have begun, had there been a slot.
func (q *runQueue) since() time.Duration {
	since := q.nextBatch(1 << 30)
	if oldest := q.oldest(); oldest != nil {
		since = min(since, oldest.arrived)
	}
	return since
}

// surplus returns all that wait but the first `keep`.
func (q *runQueue) surplus(keep int) []*Run {
	all := slices.DeleteFunc(slices.Clone(q.first), isOver)
	for _, batch := range q.batches {
		all = append(all, slices.DeleteFunc(slices.Clone(batch.runs), isOver)...)
	}
	slices.SortStableFunc(all, func(a, b *Run) int { return cmp.Compare(a.arrived, b.arrived) })
	return all[min(keep, len(all)):]
}
