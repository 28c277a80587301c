package goroutines_test

import (
	"runtime"
	"sync"
	"testing"

	"penstock.internal/penstock/internal/goroutines"
)

// This fails if a release of Go changes the format of stack traces.
func TestSnapshotHasParentsAndStates(t *testing.T) {
	var group sync.WaitGroup
	group.Add(1)
	defer group.Done()
	ids := make(chan goroutines.ID)
	go func() { ids <- goroutines.Self().ID; group.Wait() }()
	id, self := <-ids, goroutines.Self().ID
	if child := goroutines.Take().ByID[id]; self == 0 || id == self || child.Parent != self {
		t.Fatalf("got %+v in goroutine %d", child, self)
	}
	for goroutines.Take().ByID[id].State != goroutines.Joining {
		runtime.Gosched()
	}
}
