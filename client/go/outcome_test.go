package penstock

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"testing"
)

func TestAFailureNamesItsWrappedTypes(t *testing.T) {
	err := fmt.Errorf("sync: %w", &url.Error{Err: errors.Join(io.EOF, &net.DNSError{})})
	if got := outcomeOf(Payload{}, err).GetFailed().Error; fmt.Sprint(got.Type, got.BaseTypes) != "*url.Error[*net.DNSError]" {
		t.Errorf("got %v", got)
	}
}
