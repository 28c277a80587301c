package penstock

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"iter"
	"strings"
	"time"
	"unicode/utf16"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock/internal/pb"
)

// The relay may be down for days, so the files of a row are kept as long as the broker allows.
const outboxKeepFor = 7 * 24 * time.Hour

// EnqueueIn inserts the task into the outbox table. If the transaction commits, penstock-relay enqueues it exactly once.
// The result is the row's uid, which works wherever a task ID does: Wait, Watch and Cancel accept it right after the commit.
//
// The call needs a broker only to upload files, and returns the driver's errors unchanged. Middleware sees an empty Enqueued.
func (c *Client) EnqueueIn(ctx context.Context, tx Tx, task NewTask) (string, error) {
	insert, err := tx.insert()
	if err != nil {
		return "", err
	}
	var first string // middleware may add tasks
	_, err = c.throughMiddleware(ctx, []NewTask{task}, func(ctx context.Context, tasks []NewTask) ([]Enqueued, error) {
		uploader := c.newUploader(outboxKeepFor)
		var uids []string
		specs, err := specsOf(tasks)
		if err == nil {
			err = uploadFiles(ctx, uploader, tasks, specs)
		}
		if err == nil {
			uids, err = c.insertRows(ctx, insert, specs)
		}
		if err != nil {
			uploader.Abort(ctx)
			return nil, err
		}
		if len(uids) > 0 {
			first = uids[0]
		}
		return make([]Enqueued, len(tasks)), nil
	})
	if err != nil {
		return "", ofOneTask(err)
	}
	return first, nil
}

// EnqueueAllIn is EnqueueIn for any number of tasks, and returns their uids in order. It reads and validates all tasks
// before the first INSERT, so the iterator may query the same transaction. After an error of the driver, roll back.
func (c *Client) EnqueueAllIn(ctx context.Context, tx Tx, tasks iter.Seq[NewTask]) (_ []string, err error) {
	insert, err := tx.insert()
	if err != nil {
		return nil, err
	}
	uploader := c.newUploader(outboxKeepFor)
	defer func() {
		if err != nil {
			uploader.Abort(ctx)
		}
	}()
	var specs []*pb.TaskSpec
	var started []startedFile
	var counts []int // of the specs that middleware has made of each task
	for task := range tasks {
		prepared, err := c.prepare(ctx, uploader, task)
		if e, ok := err.(*Error); ok && e.Field != "" && strings.HasPrefix(e.Message, e.Field+": ") {
			return nil, ofTask(err, len(counts))
		} else if err != nil {
			return nil, err
		}
		for _, file := range prepared.files {
			file.task = len(counts)
			started = append(started, file)
		}
		specs, counts = append(specs, prepared.specs...), append(counts, len(prepared.specs))
		if uploader.HasFailed() {
			break
		}
	}
	if err := finishUploads(ctx, started); err != nil {
		return nil, err
	}
	all, err := c.insertRows(ctx, insert, specs)
	if err != nil {
		return nil, err
	}
	uids := make([]string, len(counts))
	for i, count := range counts {
		if count > 0 {
			uids[i], all = all[0], all[count:]
		}
	}
	return uids, nil
}

// insertRows validates all tasks before it inserts any, and returns their uids.
func (c *Client) insertRows(ctx context.Context, insert outboxInsert, specs []*pb.TaskSpec) ([]string, error) {
	if len(specs) == 0 {
		return nil, nil
	}
	uids := make([]string, len(specs))
	_, err := c.enqueue(ctx, specs, func(c *Client, ctx context.Context, specs []*pb.TaskSpec) ([]Enqueued, error) {
		rows := make([]outboxRow, len(specs))
		for i, spec := range specs {
			options, err := outboxOptions(spec)
			if err != nil {
				return nil, ofTask(err, i)
			}
			uids[i] = newUUID()
			rows[i] = outboxRow{uids[i], spec.Queue, spec.Type, spec.Payload, options}
		}
		if c.backend != nil {
			return nil, c.enqueueRowsOffline(ctx, specs, uids)
		}
		return nil, insert.run(ctx, rows)
	})
	return uids, err
}

// newUUID returns a version 7 UUID, which starts with the time in milliseconds.
func newUUID() string {
	var id [16]byte
	binary.BigEndian.PutUint64(id[:], uint64(time.Now().UnixMilli())<<16)
	_, _ = rand.Read(id[6:]) // never fails
	id[6], id[8] = id[6]&0x0f|0x70, id[8]&0x3f|0x80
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
		return "", invalid("payload", "must be at most 16 MiB, got %d bytes; pass large data with penstock.WithFile", len(spec.Payload))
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
