// Package files uploads and downloads task files in parts, as proto/penstock/v1/file_service.proto specifies.
package files

import (
	"context"
	"fmt"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"
)

// PerTaskMax is the number of inputs that a task can have, and also the number of its outputs.
const PerTaskMax = 1000

// A Call makes one RPC with its retries. This package returns its errors unchanged.
type Call func(ctx context.Context, method string, request, response proto.Message) error

// CheckName returns an error if the broker would reject the name of a file.
func CheckName(name string) error {
	isForbidden := func(letter rune) bool { return letter < ' ' || letter == 0x7f || letter == '/' || letter == '\\' }
	if name == "" || name == "." || name == ".." || len(name) > 255 || !utf8.ValidString(name) || strings.ContainsFunc(name, isForbidden) {
		return fmt.Errorf(`a file name must have 1 to 255 bytes of UTF-8 without control characters, "/" or "\", and cannot be "." or "..", got %.300q`, name)
	}
	return nil
}
