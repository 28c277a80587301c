package session

import (
	"fmt"
	"math"
	"strings"
	"unicode/utf8"

	"penstock.internal/penstock/internal/pb"
)

// Handlers' words on their way to the broker. Texts of the API are UTF-8: one wrong byte would make the whole frame, with
// the outcomes of other tasks, unreadable. So what handlers say is cut and cleaned here, before it is kept.

const (
	progressTextMax = 1 << 10
	errorTypeMax    = 256
	stepNameMax     = 256
	contentTypeMax  = 128
)

// Limits is how many bytes a handler may say of one task. The broker names its own in its welcome.
type Limits struct {
	Result     int // more is a failed attempt
	ErrorText  int // message and detail, each; more is cut
	LogLine    int // more is cut
	Log        int // all lines; later ones are dropped
	Checkpoint int // more is refused
	Message    int // one frame
}

// DefaultLimits are those of a broker without configuration.
var DefaultLimits = Limits{Result: 1 << 20, ErrorText: 16 << 10, LogLine: 4 << 10, Log: 64 << 10, Checkpoint: 64 << 10, Message: math.MaxInt32}

func (l *Limits) take(welcome *pb.Welcome) {
	set := func(limit *int, said uint64) {
		if said > 0 {
			*limit = int(said)
		}
	}
	set(&l.Result, welcome.MaxResultBytes)
	set(&l.ErrorText, welcome.MaxErrorBytes)
	set(&l.LogLine, welcome.MaxLogLineBytes)
	set(&l.Checkpoint, welcome.MaxCheckpointBytes)
	set(&l.Message, welcome.MaxMessageBytes)
	l.ErrorText, l.LogLine = min(l.ErrorText, l.Message/4), min(l.LogLine, l.Message/4)
	if welcome.MaxLogBytes != nil {
		l.Log = int(*welcome.MaxLogBytes)
	}
}

// MessageLimit is the size of the largest request that the broker accepts.
func (c *Core) MessageLimit() int { return c.limits.Message }

// ResultLimit is the size of the largest result that the broker accepts.
func (c *Core) ResultLimit() int { return c.limits.Result }

func (l *Limits) fitsCheckpoint(checkpoint []byte, followUpBytes int) bool {
	return len(checkpoint) <= l.Checkpoint && len(checkpoint)+followUpBytes+progressTextMax+4*partBytes <= l.Message
}

// clean makes an outcome acceptable to the broker and returns its size. A completion that exceeds a limit becomes a
// rejection, because a retry would repeat finished work with the same result.
func (l *Limits) clean(message *pb.TaskOutcome) int {
	reject := func(kind, format string, args ...any) {
		message.Outcome = failed(kind, fmt.Sprintf(format, args...), "").Outcome
		message.GetFailed().Reject = true
	}
	if completed := message.GetCompleted(); completed != nil {
		switch size := sizeOf(message); {
		case len(completed.Result) > l.Result:
			reject("result too large", "the result has %d bytes, but the broker accepts at most %d (limits.result); attach large data as a file with Task.Attach", len(completed.Result), l.Result)
		case len(completed.ContentType) > contentTypeMax:
			reject("invalid result", "the result's content type has %d bytes; use at most %d", len(completed.ContentType), contentTypeMax)
		case size+partBytes > l.Message:
			reject("outcome too large", "the result and follow-up tasks have %d bytes, but the broker accepts %d (limits.message); attach large data as a file with Task.Attach, or raise the limit", size+partBytes, l.Message)
		default:
			completed.ContentType = strings.ToValidUTF8(completed.ContentType, "?")
			return size
		}
	}
	if failure := message.GetFailed(); failure != nil {
		failure.Step = cleanText(failure.Step, stepNameMax)
		failure.Error.Type = cleanText(failure.Error.Type, errorTypeMax)
		failure.Error.Message = cleanError(failure.Error.Message, l.ErrorText)
		failure.Error.Detail = cleanError(failure.Error.Detail, l.ErrorText)
	}
	return sizeOf(message)
}

// Abridge shortens an error message or stack for logs and spans.
func Abridge(text string) string { return cleanError(text, 4<<10) }

// cleanText keeps the front of a text.
func cleanText(text string, most int) string {
	if len(text) > most {
		text = text[:frontEnd(text, most)]
	}
	return strings.ToValidUTF8(text, "?")
}

// cleanError cuts a text in the middle: errors say what they are first and where they come from last.
func cleanError(text string, most int) string {
	const gap = "\n[...]\n"
	if len(text) > most {
		keep := (most - len(gap)) / 2
		tail := len(text) - keep
		for tail < len(text) && !utf8.RuneStart(text[tail]) {
			tail++
		}
		text = text[:frontEnd(text, keep)] + gap + text[tail:]
	}
	return strings.ToValidUTF8(text, "?")
}

// frontEnd is where to cut so that no character is.
func frontEnd(text string, most int) int {
	end := most
	for end > 0 && most-end < 3 && !utf8.RuneStart(text[end]) {
		end--
	}
	return end
}
