package penstock_test

import (
	"errors"
	"testing"
	"time"

	"penstock.internal/penstock"
	"penstock.internal/penstock/penstocktest"
)

func TestAnEmptyGroupDoesNotEraseTheQueue(t *testing.T) {
	client := penstocktest.Start(t).Client()
	if _, err := client.Enqueue(t.Context(), "mail", "send", nil); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		filter penstock.TaskFilter
		want   error
	}{
		{penstock.TaskFilter{Group: ""}, penstock.ErrInvalid},
		{penstock.TaskFilter{Group: "", Type: "send"}, penstock.ErrInvalid},
		{penstock.TaskFilter{Group: "acme"}, nil},
		{penstock.TaskFilter{EndCreateTime: time.Now()}, nil},
	} {
		test.filter.Queue = "mail"
		test.filter.States = []penstock.State{penstock.Completed}
		_, err := client.Bulk().Start(t.Context(), penstock.BulkSpec{Action: penstock.BulkDelete, Filter: test.filter})
		if !errors.Is(err, test.want) {
			t.Errorf("%+v: got %v, want %v", test.filter, err, test.want)
		}
	}
}
