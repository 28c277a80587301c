package penstock

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock/internal/pb"
)

// EnqueueIn inserts the task into the outbox table. If the transaction commits, penstock-relay enqueues it exactly once.
// The result is the row's uid, which becomes a tag of the task. The call needs no broker, and returns the driver's errors
// unchanged. Middleware sees an empty Enqueued.
func (c *Client) EnqueueIn(ctx context.Context, tx Tx, task NewTask) (string, error) {
	statement, err := tx.statement()
	if err != nil {
		return "", err
	}
	var first string // middleware may add tasks
	_, err = c.enqueueOne(ctx, task, func(c *Client, ctx context.Context, specs []*pb.TaskSpec) ([]Enqueued, error) {
		for i, spec := range specs {
			options, err := outboxOptions(spec)
			if err != nil {
				return nil, ofTask(err, i)
			}
			uid := newUUID()
			if i == 0 {
				first = uid
			}
			if c.backend != nil {
				_, err = c.enqueueOffline(ctx, specs[i:i+1])
			} else {
				payload := spec.Payload
				if payload == nil {
					payload = []byte{} // drivers store nil as NULL
				}
				// The options are a string, because without prepared statements pgx sends []byte as bytea.
				err = tx.Exec(ctx, statement, uid, spec.Queue, spec.Type, payload, options)
			}
			if err != nil {
				return nil, err
			}
		}
		return make([]Enqueued, len(specs)), nil
	})
	if err != nil {
		return "", err
	}
	return first, nil
}

// newUUID returns a version 4 UUID.
func newUUID() string {
	var id [16]byte
	_, _ = rand.Read(id[:]) // never fails
	id[6], id[8] = id[6]&0x0f|0x40, id[8]&0x3f|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
}

// outboxOptions also validates the task, while its transaction can still roll back.
func outboxOptions(spec *pb.TaskSpec) (string, error) {
	switch {
	case spec.Cache != nil:
		return "", invalid("cache", "is not allowed in an outbox row; add the option NoCache")
	case len(spec.Tags) > 15:
		return "", invalid("tags", "must be at most 15, because the row's uid becomes a tag")
	case len(spec.Payload) > 16<<20:
		return "", invalid("payload", "must be at most 16 MiB, got %d bytes", len(spec.Payload))
	}
	if err := checkWithSteps(spec); err != nil {
		return "", err
	}
	rest := proto.Clone(spec).(*pb.TaskSpec)
	rest.Queue, rest.Type, rest.Payload = "", "", nil
	encoded, err := protojson.Marshal(rest)
	if err != nil {
		return "", invalidBecause("options", err)
	}
	options := asciiJSON(string(encoded))
	if spec.ContentType != "" {
		return options, nil
	}
	// Without contentType, the relay assumes JSON.
	if proto.Size(rest) == 0 {
		return `{"contentType":""}`, nil
	}
	return `{"contentType":"",` + options[1:], nil
}

// checkWithSteps also checks the tasks of a workflow graph, which inherit its queue.
func checkWithSteps(spec *pb.TaskSpec) error {
	for _, step := range spec.Workflow.GetSteps() {
		if step.GetTask() == nil {
			continue
		}
		child := proto.Clone(step.GetTask()).(*pb.TaskSpec)
		child.Queue = orDefault(child.Queue, spec.Queue)
		if err := checkWithSteps(child); err != nil {
			return err
		}
	}
	return checkSpec(spec)
}

// asciiJSON escapes all other characters, because every connection encoding preserves ASCII.
func asciiJSON(text string) string {
	var out strings.Builder
	for _, unit := range utf16.Encode([]rune(text)) {
		if unit < utf8.RuneSelf {
			out.WriteByte(byte(unit))
		} else {
			fmt.Fprintf(&out, `\u%04x`, unit)
		}
	}
	return out.String()
}
