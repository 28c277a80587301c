// Package enqueue brings enqueues to the broker on one stream, many to a message, without anybody having to wait for
// company: whatever callers handed over while frames were under way goes in the next one.
//
// A frame keeps its number until it is answered. After a cut it is sent again under the same number, and the broker,
// which remembers for ten minutes, answers with the same tasks. So an enqueue happens once.
//
// A stream is for one partition of a cluster, at first for partition 0. When a broker tells of others, each gets a stream
// with its own search for the leader, so that one without a leader holds up no other.
package enqueue

import (
	"errors"
	"maps"
	"slices"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/protoadapt"

	"penstock.internal/penstock/internal/pb"
	"penstock.internal/penstock/internal/rpc"
)

const (
	// A frame is closed at this size; a larger call travels alone. Shared frames fit the smallest limits.message, because
	// one that was in flight at a disconnect cannot be split.
	frameBytes = 128<<10 - frameOverhead
	frameTasks = 1000
	// A message costs far more than a task in it. So with this many frames under way a small one waits for an answer,
	// which takes no longer than the commit that it could have joined.
	framesUnderWay  = 3
	smallFrameTasks = 64
	smallFrameBytes = 64 << 10
	// What a frame has beside its tasks, at most: the producer's id, its number and its partition.
	frameOverhead = 32
	// A frame that ended so many streams, alone in flight each time, is refused, although nobody said that it is too
	// large: a broker short of memory ends streams in the same way, but not always the same one's.
	endsAloneMax = 5
	// How long after it was sent first a frame may be sent again. The broker forgets after ten minutes.
	sendAgain = 9 * time.Minute
)

const maybe = unknown + ": the task may have been enqueued"

// `never` and `always` are moments beyond all others. Moments count from any start.
const (
	never  = time.Duration(1<<63 - 1)
	always = -never
)

// Patience says what a call does when the broker asks for a later retry, as it does for a full queue.
type Patience bool

// A Patient call retries until its deadline. An Impatient one fails, if its tasks are definitely not stored.
const Patient, Impatient Patience = false, true

// A Call is one enqueue: tasks that are stored together or not at all.
type Call struct {
	Tasks    int
	Specs    []*pb.TaskSpec // for their queues
	Bytes    []byte         // the field `tasks` of an EnqueueStreamRequest, encoded
	Deadline time.Duration  // when nobody waits any more
	Patience Patience
	// Gets the answer, and has room for it.
	Done chan struct{}

	Results []*pb.EnqueueResult
	Err     error
	ended   bool
	frames  *frames // of its partition
	frame   *frame  // that it travels in
}

func (c *Call) end(results []*pb.EnqueueResult, err error) {
	if !c.ended {
		c.ended, c.Results, c.Err = true, results, err
		c.Done <- struct{}{}
	}
}

// A frame is a message with the calls that travel in it.
type frame struct {
	number        uint64
	calls         []*Call
	tasks         int
	bytes         int
	notBefore     time.Duration // the broker asked for patience
	firstSent     time.Duration // the first time that may have brought it to the broker
	refusal       error         // of the broker's, that asked to send the frame again
	refusals      int           // in a row
	perhapsStored bool          // sent without an answer that says what became of it
	suspect       bool          // was in flight when a stream ended over one of its frames
	endedAlone    int           // streams that ended with nothing but this in flight
}

func (f *frame) encode(producer []byte, partition int) []byte {
	out := make([]byte, 0, f.bytes+frameOverhead)
	out = protowire.AppendTag(out, 1, protowire.BytesType)
	out = protowire.AppendBytes(out, producer)
	out = protowire.AppendTag(out, 2, protowire.VarintType)
	out = protowire.AppendVarint(out, f.number)
	out = protowire.AppendTag(out, 4, protowire.VarintType)
	out = protowire.AppendVarint(out, uint64(partition))
	for _, call := range f.calls {
		out = append(out, call.Bytes...)
	}
	return out
}

func (f *frame) fail(err error) {
	for _, call := range f.calls {
		call.end(nil, err)
	}
}

// withOutcome adds to an error that the frame may be stored, if that is so.
func (f *frame) withOutcome(err error) error {
	if !f.inDoubt() {
		return err
	}
	said := status.Convert(err).Proto()
	said.Message += maybe
	return status.ErrorProto(said)
}

func (f *frame) inDoubt() bool { return f.perhapsStored || f.suspect }

// deny fails the calls of a frame that this client may not send.
func (f *frame) deny(err error) { f.fail(f.withOutcome(err)) }

// frames decides what to send when, and whom to answer what, without network, clock or threads. Its owner guards it.
type frames struct {
	options    rpc.Options
	route      *rpc.Route
	start      time.Time // that moments count from
	search     rpc.Search
	searching  bool // streams have failed, but not yet at every address of a cluster
	pause      func(failures int) time.Duration
	budget     rpc.Budget
	nextNumber uint64
	filling    *frame
	waiting    map[uint64]*frame // not sent on this stream
	inFlight   map[uint64]*frame // sent on this stream, and not answered
	bytes      int               // of all calls
	messageMax int               // the largest message that the broker takes, once it has refused one
	connected  bool              // the stream has answered
	failures   int
	connectAt  time.Duration
	lastError  error
}

func newFrames(options rpc.Options, route *rpc.Route, start time.Time) *frames {
	return &frames{
		options: options, route: route, start: start, pause: options.Pause, budget: rpc.NewBudget(), nextNumber: 1, messageMax: 1 << 62,
		waiting: map[uint64]*frame{}, inFlight: map[uint64]*frame{}, connectAt: always,
	}
}

func (f *frames) add(call *Call, now time.Duration) {
	// One call at a time tries whether the broker is back, after a pause; the others fail at once.
	if f.options.FailFast && !f.connected && f.failures > 0 && !f.searching && (now < f.connectAt || !f.idle()) {
		call.end(nil, rpc.Explain(f.options, status.Error(codes.Unavailable, ""), f.lastError))
		return
	}
	if len(call.Bytes) > f.messageMax-frameOverhead {
		call.end(nil, tooLarge(call.Tasks, len(call.Bytes), f.messageMax))
		return
	}
	f.budget.OnCall()
	f.append(call)
}

func (f *frames) append(call *Call) {
	if f.filling != nil && (f.filling.bytes+len(call.Bytes) > min(frameBytes, f.messageMax-frameOverhead) || f.filling.tasks+call.Tasks > frameTasks) {
		f.seal()
	}
	if f.filling == nil {
		f.filling = &frame{firstSent: never, notBefore: always}
	}
	call.frames, call.frame = f, f.filling
	f.filling.calls = append(f.filling.calls, call)
	f.filling.tasks += call.Tasks
	f.filling.bytes += len(call.Bytes)
	f.bytes += len(call.Bytes)
}

func (f *frames) seal() *frame {
	sealed := f.filling
	f.filling = nil
	sealed.number = f.nextNumber
	f.nextNumber++
	f.waiting[sealed.number] = sealed
	return sealed
}

func (f *frames) hasUnsent() bool { return f.filling != nil || len(f.waiting) > 0 }

// idle says that there is nothing to send and nothing under way.
func (f *frames) idle() bool { return !f.hasUnsent() && len(f.inFlight) == 0 }

// next is the frame to write now, which is then in flight; nil: none.
func (f *frames) next(now time.Duration) *frame {
	for {
		next := f.choose(now)
		if next == nil || next.firstSent != never {
			return next
		}
		next.firstSent = now
		// Nobody waits any more for some: they were told that nothing was enqueued, so nothing is.
		next.calls = slices.DeleteFunc(next.calls, func(call *Call) bool {
			if call.ended {
				next.bytes -= len(call.Bytes)
				next.tasks -= call.Tasks
				f.bytes -= len(call.Bytes)
			}
			return call.ended
		})
		if len(next.calls) > 0 {
			return next
		}
		delete(f.inFlight, next.number)
	}
}

func (f *frames) choose(now time.Duration) *frame {
	if len(f.inFlight) == 1 {
		for _, alone := range f.inFlight {
			if alone.suspect {
				return nil
			}
		}
	}
	var found *frame
	if len(f.waiting) > 0 {
		for _, number := range slices.Sorted(maps.Keys(f.waiting)) {
			waiting := f.waiting[number]
			if waiting.notBefore > now || !waiting.mayBeSentAgain(now) || waiting.refusals > 0 && !f.budget.Take(time.Unix(0, int64(now))) {
				continue
			}
			if waiting.suspect && len(f.inFlight) > 0 {
				return nil // it has to travel alone
			}
			found = waiting
			break
		}
	}
	if found == nil {
		small := f.filling != nil && f.filling.tasks < smallFrameTasks && f.filling.bytes < smallFrameBytes
		if f.filling == nil || small && len(f.inFlight) >= framesUnderWay {
			return nil
		}
		found = f.seal()
	}
	delete(f.waiting, found.number)
	f.inFlight[found.number] = found
	return found
}

func (f *frame) mayBeSentAgain(now time.Duration) bool {
	return f.firstSent == never || now < f.firstSent+sendAgain
}

// onAnswer takes the broker's answer to a frame.
func (f *frames) onAnswer(response *pb.EnqueueStreamResponse, now time.Duration) {
	f.connected, f.failures, f.search = true, 0, rpc.Search{}
	answered := f.inFlight[response.FrameNumber]
	if answered == nil {
		return
	}
	delete(f.inFlight, answered.number)
	code := codes.Code(response.ErrorCode)
	if code == codes.OK {
		if answered.refusals > 0 {
			f.budget.OnTaken()
		}
		f.bytes -= answered.bytes
		results := response.Results
		for _, call := range answered.calls {
			if len(results) < call.Tasks {
				call.end(nil, status.Error(codes.Internal, "the broker returned too few results"))
				continue
			}
			mine := results[:call.Tasks:call.Tasks]
			results = results[call.Tasks:]
			call.end(mine, nil) // from here on the call is its caller's
		}
		return
	}
	err := errorOf(response)
	if code == codes.PermissionDenied && answered.perhapsStored {
		// The right may have been taken away after the frame was stored. Under new numbers its calls would be stored twice.
		f.bytes -= answered.bytes
		answered.deny(err)
		return
	}
	if code != codes.Unavailable && (code != codes.ResourceExhausted || response.RetryDelay == nil) {
		f.refuseOrSplit(answered, err)
		return
	}
	// Unavailable also says that the broker lost sight of it.
	if code == codes.Unavailable || answered.suspect {
		answered.perhapsStored = true
	}
	if !answered.perhapsStored {
		answered.firstSent = never // the broker has nothing to remember of it
	}
	answered.suspect, answered.refusal = false, err
	answered.refusals++
	// The same frame again, after a while: its number makes that harmless.
	answered.notBefore = now + response.RetryDelay.AsDuration() + f.pause(answered.refusals)
	f.lastError = err
	f.waiting[answered.number] = answered
	f.onTime(now)
}

func errorOf(response *pb.EnqueueStreamResponse) error {
	said := status.New(codes.Code(response.ErrorCode), response.ErrorMessage).Proto()
	said.Details = response.ErrorDetails
	return status.ErrorProto(said)
}

// refuseOrSplit says what becomes of a frame that was refused and is taken out already. A frame of one call fails. Of
// several only some are to blame, and nothing was stored: each is sent again in a frame of its own.
func (f *frames) refuseOrSplit(refused *frame, err error) {
	f.bytes -= refused.bytes
	if len(refused.calls) == 1 {
		refused.fail(err)
		return
	}
	if f.filling != nil {
		f.seal()
	}
	for _, call := range refused.calls {
		if call.ended {
			continue
		}
		if len(call.Bytes) > f.messageMax-frameOverhead {
			call.end(nil, tooLarge(call.Tasks, len(call.Bytes), f.messageMax))
			continue
		}
		f.append(call)
		f.seal()
	}
}

// onEnd says that the stream of a turn has ended, or did not come about. The route knows it already.
func (f *frames) onEnd(err error, turn rpc.Turn, now time.Duration) {
	switch code := status.Code(err); {
	case code == codes.ResourceExhausted && len(f.inFlight) > 0:
		f.onRefused(err, now)
	case code == codes.Unauthenticated || code == codes.PermissionDenied || rpc.IsOutdated(err):
		f.onDenied(err)
	default:
		f.onCut(err, turn, now)
	}
	f.connected = false
	f.onTime(now)
}

// onOtherPartition: the stream ended over a task of another partition, and took nothing that it has not answered. It
// takes out the calls that do not stay, and returns them in their order.
func (f *frames) onOtherPartition(err error, isNews bool, stays func(*Call) bool, now time.Duration) []*Call {
	for _, frame := range f.inFlight {
		if !frame.perhapsStored && !frame.suspect {
			frame.firstSent = never
		}
	}
	f.takeBack()
	if f.filling != nil {
		f.seal()
	}
	var others []*Call
	for _, number := range slices.Sorted(maps.Keys(f.waiting)) {
		// What stays keeps its number, for it may be stored already. A frame that loses a call never was.
		frame := f.waiting[number]
		frame.calls = slices.DeleteFunc(frame.calls, func(call *Call) bool {
			if stays(call) {
				return false
			}
			frame.tasks -= call.Tasks
			frame.bytes -= len(call.Bytes)
			f.bytes -= len(call.Bytes)
			if !call.ended {
				others = append(others, call)
			}
			return true
		})
		if len(frame.calls) == 0 {
			delete(f.waiting, number)
		}
	}
	f.connected, f.searching, f.search = false, false, rpc.Search{}
	if isNews {
		f.failures, f.connectAt, f.lastError = 0, always, nil
	} else { // brokers that differ about the partitions are not asked in a loop
		f.failures++
		f.connectAt, f.lastError = now+f.pause(f.failures), err
	}
	return others
}

// onDenied: the broker does not let this client in, and would say the same on the next stream.
func (f *frames) onDenied(err error) {
	f.takeBack()
	for _, frame := range f.waiting {
		frame.deny(err)
	}
	f.failAll(err)
	// The broker is there, so the next call asks it at once, perhaps with a better token.
	f.failures, f.connectAt, f.lastError = 0, always, nil
}

// onRefused: the stream ended because a message was too large, or so it seems.
func (f *frames) onRefused(err error, now time.Duration) {
	message := status.Convert(err).Message()
	if limit := rpc.MessageLimit(err); limit > 0 {
		f.messageMax = limit
	}
	if f.filling != nil {
		f.seal() // it may be too large, too
	}
	endedAlone := 0
	if len(f.inFlight) == 1 {
		for _, alone := range f.inFlight {
			alone.endedAlone++
			endedAlone = alone.endedAlone
		}
	}
	var refused []*frame
	for _, some := range []map[uint64]*frame{f.inFlight, f.waiting} {
		for number, frame := range some {
			if frame.bytes+frameOverhead > f.messageMax {
				refused = append(refused, frame)
				delete(some, number)
			}
		}
	}
	slices.SortFunc(refused, func(a, b *frame) int { return int(a.number) - int(b.number) })
	// Of those that are too large none was stored. Of one that ended its streams for no reason that we know, who knows.
	inDoubt := len(refused) == 0 && endedAlone >= endsAloneMax
	for number, frame := range f.inFlight {
		if inDoubt {
			f.bytes -= frame.bytes
			frame.fail(status.Errorf(codes.ResourceExhausted, "the broker closed the stream because of this request: %s"+unknown, message))
			delete(f.inFlight, number)
		} else if len(refused) == 0 {
			frame.suspect = true
		} else {
			frame.perhapsStored = true // before the stream ended
		}
	}
	f.takeBack()
	for _, frame := range refused {
		if frame.perhapsStored && len(frame.calls) > 1 {
			// An earlier broker may have had a higher limit; under new numbers it would be stored again.
			f.bytes -= frame.bytes
			frame.fail(status.Error(codes.DeadlineExceeded, "the connection was lost, and the request is too large to be sent again (limits.message)"+unknown))
			continue
		}
		f.refuseOrSplit(frame, tooLarge(frame.tasks, frame.bytes, f.messageMax))
	}
	// The broker is there. Only a frame that ends streams for no reason that we know is given time.
	f.connectAt = always
	if len(refused) == 0 && endedAlone > 0 {
		f.lastError = err
		f.connectAt = now + f.pause(endedAlone)
	}
}

// onCut: the stream ended for any other reason.
func (f *frames) onCut(err error, turn rpc.Turn, now time.Duration) {
	f.lastError = err
	f.messageMax = 1 << 62 // the next broker may have other limits
	_, notLeader := rpc.NotLeader(err)
	for _, frame := range f.inFlight {
		if !notLeader {
			frame.perhapsStored = true
		} else if !frame.perhapsStored && !frame.suspect {
			frame.firstSent = never // the broker has done nothing
		}
	}
	f.takeBack()
	f.failures++
	f.connectAt = now + f.route.Pause(f.pause(f.failures), f.start.Add(now))
	f.searching = status.Code(err) == codes.Unavailable && !f.search.TriedAll(f.route, turn)
	if f.options.FailFast && !f.searching {
		f.search = rpc.Search{}
		why := status.Convert(rpc.Explain(f.options, status.Error(codes.Unavailable, ""), err)).Message()
		for _, frame := range f.waiting {
			if frame.inDoubt() {
				frame.fail(status.Error(codes.Unavailable, why+maybe))
			}
		}
		f.failAll(status.Error(codes.Unavailable, why))
	}
}

// onStale prepares the frames in flight for a new connection. No call fails, because the broker may be healthy.
func (f *frames) onStale() {
	for _, frame := range f.inFlight {
		frame.perhapsStored = true
	}
	f.takeBack()
}

func (f *frames) takeBack() {
	maps.Copy(f.waiting, f.inFlight)
	clear(f.inFlight)
}

func (f *frames) failAll(err error) {
	if f.filling != nil {
		f.seal()
	}
	f.takeBack()
	for _, frame := range f.waiting {
		frame.fail(err)
	}
	clear(f.waiting)
	f.bytes = 0
}

// onTime answers the calls whose time is up, those whose time will be up before the frame may be sent again, and those
// of frames that may not be sent again. A frame that nobody waits for any more is not sent again.
func (f *frames) onTime(now time.Duration) {
	if f.filling != nil && !f.failOverdue(f.filling, false, now) {
		f.bytes -= f.filling.bytes
		f.filling = nil
	}
	for _, frame := range f.inFlight {
		f.failOverdue(frame, true, now)
	}
	for number, frame := range f.waiting {
		if !f.failOverdue(frame, false, now) {
			f.bytes -= frame.bytes
			delete(f.waiting, number)
		}
	}
}

// failOverdue says whether anybody still waits for the frame.
func (f *frames) failOverdue(frame *frame, sent bool, now time.Duration) bool {
	wanted := false
	for _, call := range frame.calls {
		if err := f.overdue(frame, call, sent, now); err != nil {
			call.end(nil, err)
		}
		wanted = wanted || !call.ended
	}
	return wanted
}

// overdue is what a call fails with now; nil: it may go on.
func (f *frames) overdue(frame *frame, call *Call, sent bool, now time.Duration) error {
	tooOld := !sent && !frame.mayBeSentAgain(now)
	refused := !sent && frame.refusal != nil
	inVain := refused && (f.options.FailFast || call.Deadline <= frame.notBefore || call.Patience == Impatient && !frame.inDoubt())
	switch {
	case call.ended || call.Deadline > now && !inVain && !tooOld:
		return nil
	case refused && (f.options.FailFast || !frame.inDoubt()):
		return frame.withOutcome(frame.refusal)
	}
	return f.timeout(sent || frame.firstSent != never, tooOld)
}

// expire ends a call whose time is up.
func (f *frames) expire(call *Call, now time.Duration) {
	call.Deadline = min(call.Deadline, now)
	if !call.ended {
		call.end(nil, f.overdue(call.frame, call, f.inFlight[call.frame.number] == call.frame, now))
	}
}

// timeout is the error of a call without an answer.
func (f *frames) timeout(sent, tooOld bool) error {
	err := rpc.Explain(f.options, status.Error(codes.DeadlineExceeded, ""), f.lastError)
	message := status.Convert(err).Message()
	if sent {
		message += maybe
	} else {
		message += "; nothing was enqueued"
	}
	if tooOld {
		message += ", and it is too late to retry without risking a duplicate"
	}
	return status.Error(codes.DeadlineExceeded, message)
}

// invalid is a refusal of a field, as the broker would give it.
func invalid(field, problem string, details ...protoadapt.MessageV1) error {
	message := field + ": " + problem
	request := &errdetails.BadRequest{FieldViolations: []*errdetails.BadRequest_FieldViolation{{Field: field, Description: message}}}
	said, err := status.New(codes.InvalidArgument, message).WithDetails(append(details, request)...)
	if err != nil {
		return errors.Join(status.Error(codes.InvalidArgument, message), err)
	}
	return said.Err()
}
