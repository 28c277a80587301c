package exactjson

import (
	"bytes"
	"encoding/json"
	"errors"
	"reflect"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

var errUnicode = errors.New("has invalid UTF-8 or an unpaired surrogate; send well-formed text, or decode the field as json.RawMessage")

var replacement = []byte(string(utf8.RuneError))

// replacesText reports whether decoding put U+FFFD in place of malformed text. Ignored and raw fields are not affected.
func replacesText(data []byte, decoded any) bool {
	unpaired := unpairedSurrogates(data)
	if len(unpaired) == 0 && utf8.Valid(data) {
		return false
	}
	repaired, control := bytes.Clone(data), newLike(decoded)
	for _, at := range unpaired {
		copy(repaired[at:], `\u003f`)
	}
	decodeErr := json.Unmarshal(bytes.ToValidUTF8(repaired, []byte("?")), control)
	got, gotErr := json.Marshal(decoded)
	want, wantErr := json.Marshal(control)
	return errors.Join(decodeErr, gotErr, wantErr) != nil || bytes.Count(got, replacement) > bytes.Count(want, replacement)
}

func newLike(pointer any) any { return reflect.New(reflect.TypeOf(pointer).Elem()).Interface() }

// unpairedSurrogates returns the offsets of such escapes in valid JSON.
func unpairedSurrogates(data []byte) (offsets []int) {
	for at := 0; ; at += 2 {
		next := bytes.IndexByte(data[at:], '\\')
		if next < 0 {
			return offsets
		}
		at += next
		switch first := escapedRune(data[at:]); {
		case !utf16.IsSurrogate(first):
		case utf16.DecodeRune(first, escapedRune(data[at+6:])) != utf8.RuneError:
			at += 6
		default:
			offsets = append(offsets, at)
		}
	}
}

// escapedRune returns the value of a leading \uXXXX, or 0.
func escapedRune(text []byte) rune {
	if bytes.HasPrefix(text, []byte(`\u`)) {
		if value, err := strconv.ParseUint(string(text[2:6]), 16, 16); err == nil {
			return rune(value)
		}
	}
	return 0
}
