package penstock

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestARestartedContextExpiresLaterLikeAStandardOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		own := &taskContext{base: context.Background(), deadline: start.Add(time.Minute)}
		child, cancel := context.WithCancel(own)
		defer cancel()
		own.restart(time.Hour)
		<-child.Done()
		own.restart(time.Hour)
		deadline, _ := child.Deadline()
		if time.Since(start) != time.Hour || !deadline.Equal(time.Now()) || child.Err() != context.DeadlineExceeded || context.Cause(child) != ErrRunTimeout {
			t.Errorf("got %v, %v after %v", child.Err(), context.Cause(child), time.Since(start))
		}
	})
}
