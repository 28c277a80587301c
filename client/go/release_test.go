package penstock

import (
	"fmt"
	"strings"
	"testing"
)

func TestTheReleaseComesFromOptionsOrTheEnvironment(t *testing.T) {
	for _, test := range []struct{ option, release, retiring, want string }{
		{"", " ", "", " false <nil>"},
		{"", " v1\n", "True", "v1 true <nil>"},
		{"v2", "v1", "0", "v2 false <nil>"},
		{"", "v 1", "", "PENSTOCK_RELEASE: must have"},
		{"", "", "1", "needs a release"},
		{"v2", "", "yes", "PENSTOCK_RETIRING: must be"},
	} {
		options, variables := WorkerOptions{Release: test.option}, map[string]string{"PENSTOCK_RELEASE": test.release, "PENSTOCK_RETIRING": test.retiring}
		err := options.resolveRelease(func(name string) string { return variables[name] })
		if got := fmt.Sprintf("%s %v %v", options.Release, options.Retiring, err); !strings.Contains(got, test.want) {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}
