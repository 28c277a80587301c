package bridge

import (
	"slices"
	"strings"

	"penstock.internal/penstock/internal/pb"
)

// VariantMark is part of every cache key that depends on headers.
const VariantMark = "#vary-"

var (
	traceHeaders = []string{
		"traceparent", "tracestate", "b3", "uber-trace-id", "grpc-trace-bin", "x-amzn-trace-id", "x-cloud-trace-context",
		"sentry-trace", "newrelic", "elastic-apm-traceparent", "x-dynatrace", "sw8", "sw8-x",
	}
	reservedPrefixes = []string{"x-b3-", "ot-tracer-", "x-datadog-", "dd-pathway-ctx", "x-instana-", "penstock-"}
)

// IsApplicationHeader excludes trace context and Penstock's own headers.
func IsApplicationHeader(name string) bool {
	name = strings.ToLower(name)
	return !slices.Contains(traceHeaders, name) &&
		!slices.ContainsFunc(reservedPrefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

// KeyHeaders returns the headers on which a task's cached result depends.
func KeyHeaders(spec *pb.TaskSpec) map[string]string {
	selected := map[string]string{}
	for name, value := range spec.Headers {
		if strings.EqualFold(name, "baggage") {
			if value = applicationBaggage(value); value == "" {
				continue
			}
		}
		if variesBy(spec.Cache, name) {
			selected[name] = value
		}
	}
	return selected
}

func variesBy(policy *pb.CachePolicy, header string) bool {
	if vary := policy.GetVary(); vary != nil {
		return slices.ContainsFunc(vary.Headers, func(listed string) bool { return strings.EqualFold(listed, header) })
	}
	return IsApplicationHeader(header)
}

// applicationBaggage sorts the members, and removes Sentry's trace context.
func applicationBaggage(baggage string) string {
	var members []string
	for member := range strings.SplitSeq(baggage, ",") {
		if member = strings.TrimSpace(member); member != "" && !strings.HasPrefix(member, "sentry-") {
			members = append(members, member)
		}
	}
	slices.Sort(members)
	return strings.Join(members, ",")
}
