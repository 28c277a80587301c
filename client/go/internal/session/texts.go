package session

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"penstock.internal/penstock/internal/pb"
)

// Handlers' words on their way to the broker. Texts of the API are UTF-8: one wrong byte would make the whole frame, with
// the outcomes of other tasks, unreadable. So what handlers say is cut and cleaned here, before it is kept.

const (
	progressTextMax = 1 << 10
	errorTypeMax    = 256
)

// Limits is how many bytes a handler may say of one task. The broker names its own in its welcome.
type Limits struct {
	Result     int // more is a failed attempt
	ErrorText  int // message and detail, each; more is cut
	LogLine    int // more is cut
	Log        int // all lines; later ones are dropped
	Checkpoint int // more is refused
}

// DefaultLimits are those of a broker without configuration.
var DefaultLimits = Limits{Result: 1 << 20, ErrorText: 16 << 10, LogLine: 4 << 10, Log: 64 << 10, Checkpoint: 64 << 10}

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
	if welcome.MaxLogBytes != nil {
		l.Log = int(*welcome.MaxLogBytes)
	}
}

// clean makes an outcome one that the broker takes.
func (l *Limits) clean(message *pb.TaskOutcome) {
	if completed := message.GetCompleted(); completed != nil {
		if len(completed.Result) > l.Result {
			text := fmt.Sprintf("the result has %d bytes; the broker takes %d (limits.result): store it elsewhere and return where", len(completed.Result), l.Result)
			message.Outcome = failed("result too large", text, "").Outcome
			message.GetFailed().Reject = true
			return
		}
		completed.ContentType = strings.ToValidUTF8(completed.ContentType, "?")
	}
	if failure := message.GetFailed(); failure != nil {
		failure.Error.Type = cleanText(failure.Error.Type, errorTypeMax)
		failure.Error.Message = cleanError(failure.Error.Message, l.ErrorText)
		failure.Error.Detail = cleanError(failure.Error.Detail, l.ErrorText)
	}
}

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
