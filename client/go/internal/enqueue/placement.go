package enqueue

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/status"

	"penstock.internal/penstock/internal/pb"
)

// A placement says which partition of a cluster has which queue: the first that has a pattern for it, and otherwise
// partition 0. The zero value has one partition.
type placement struct {
	text     string       // a broker's: "mail.* sms,reports"
	patterns [][][]string // for each partition from 1 on, its patterns, cut at their stars
}

func readPlacement(text string) placement {
	read := placement{text: text}
	for entry := range strings.FieldsFuncSeq(text, func(letter rune) bool { return letter == ',' }) {
		var patterns [][]string
		for pattern := range strings.FieldsSeq(entry) {
			patterns = append(patterns, strings.Split(pattern, "*"))
		}
		read.patterns = append(read.patterns, patterns)
	}
	return read
}

// otherPartition says whether a stream has ended over a task of another partition, and which partitions there are.
func otherPartition(err error) (placement, bool) {
	for _, detail := range status.Convert(err).Details() {
		if info, ok := detail.(*errdetails.ErrorInfo); ok && info.Reason == "OTHER_PARTITION" {
			return readPlacement(info.Metadata["partitions"]), true
		}
	}
	return placement{}, false
}

func (p placement) of(queue string) int {
	return 1 + slices.IndexFunc(p.patterns, func(patterns [][]string) bool {
		return slices.ContainsFunc(patterns, func(pieces []string) bool { return fits(pieces, queue) })
	})
}

// ofCall is the partition of a call's tasks, or an error if they are of two.
func (p placement) ofCall(tasks []*pb.TaskSpec) (int, error) {
	if len(p.patterns) == 0 {
		return 0, nil
	}
	partition := p.of(tasks[0].Queue)
	for i := 1; i < len(tasks); i++ {
		if other := p.of(tasks[i].Queue); other != partition {
			return 0, invalid(fmt.Sprintf("tasks[%d].queue", i), fmt.Sprintf(
				"%s is in partition %d, but the rest of the request is for partition %d. Use a separate call, worker or throttle for each partition, "+
					"or keep these queues in one partition (cluster.partitions)", tasks[i].Queue, other, partition))
		}
	}
	return partition, nil
}

func fits(pieces []string, name string) bool {
	rest, ok := strings.CutPrefix(name, pieces[0])
	if !ok || len(pieces) == 1 {
		return ok && rest == ""
	}
	for _, piece := range pieces[1 : len(pieces)-1] {
		if _, rest, ok = strings.Cut(rest, piece); !ok {
			return false
		}
	}
	return strings.HasSuffix(rest, pieces[len(pieces)-1])
}
