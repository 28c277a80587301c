package spool

import (
	"os"

	"google.golang.org/protobuf/encoding/protowire"

	"penstock.internal/penstock/internal/pb"
)

const (
	batchFilesMax  = 1000
	batchBytesMax  = 1 << 20
	batchGrowth    = 8
	followingField = 3 // of EnqueueManyRequest
)

// A batch combines consecutive files in one call, in which each keeps its request id.
type batch struct {
	request    *pb.EnqueueManyRequest
	taskTotals []int // up to and including each file
}

// readBatch appends the bytes of further files to the request of files[0]. An unreadable or invalid file ends the batch,
// and is reported when it starts one.
func (s *Spool) readBatch(first *pb.EnqueueManyRequest, files []file) batch {
	totals, size, fields := []int{len(first.Tasks)}, files[0].size, first.ProtoReflect().GetUnknown()
	for _, f := range files[1:] {
		if size += f.size; size > batchBytesMax {
			break
		}
		content, err := os.ReadFile(s.path(f.name))
		if err != nil {
			break
		}
		next, err := decode(content)
		if err != nil || len(next.Tasks) == 0 {
			break
		}
		fields = protowire.AppendBytes(protowire.AppendTag(fields, followingField, protowire.BytesType), content[headerBytes:])
		totals = append(totals, totals[len(totals)-1]+len(next.Tasks))
	}
	first.ProtoReflect().SetUnknown(fields)
	return batch{first, totals}
}

// accepted returns the number of files that a successful call has delivered.
func (b batch) accepted(results int) int {
	count := 1
	for count < len(b.taskTotals) && b.taskTotals[count] <= results {
		count++
	}
	return count
}
