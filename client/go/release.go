package penstock

import (
	"cmp"
	"strings"
)

// resolveRelease checks the options Release and Retiring, and reads their defaults.
func (o *WorkerOptions) resolveRelease(getenv environment) error {
	field := "Release"
	if o.Release == "" {
		field = "PENSTOCK_RELEASE"
	}
	release := cmp.Or(o.Release, strings.TrimSpace(getenv("PENSTOCK_RELEASE")))
	if len(release) > 128 || strings.ContainsFunc(release, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return invalid(field, "must have at most 128 printable ASCII characters and no spaces, got %q", release)
	}
	retiring := o.Retiring
	switch value := getenv("PENSTOCK_RETIRING"); strings.ToLower(value) {
	case "1", "true":
		retiring = true
	case "", "0", "false":
	default:
		return invalid("PENSTOCK_RETIRING", "must be 1, true, 0 or false, got %q", value)
	}
	if retiring && release == "" {
		return invalid("Retiring", "needs a release; set Release or PENSTOCK_RELEASE")
	}
	o.Release, o.Retiring = release, retiring
	return nil
}

// ToRelease pins a durable handler that has started to another release, or to none if that is empty. It is for
// Client.Update alone, and cannot be combined with other changes.
func ToRelease(release string) TaskOption { return TaskOption{field: "release", release: &release} }
