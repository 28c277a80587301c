package penstock

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"penstock.internal/penstock/internal/files"
	"penstock.internal/penstock/internal/pb"
)

const (
	month = 30 * 24 * time.Hour
	year  = 365 * 24 * time.Hour
)

// checkSpec says what the broker would refuse of a task whatever its settings are. It is for tasks that travel with a
// completion: a mistake in one would fail the attempt when the work is done. All others the broker checks.
func checkSpec(spec *pb.TaskSpec) error {
	checks := []error{
		checkName("queue", spec.Queue, 256),
		checkName("type", orDefault(spec.Type, spec.Workflow.GetName()), 256),
		checkSize("content_type", spec.ContentType, 0, 128),
		checkSize("key", spec.Key, 0, 256),
		checkSize("group", spec.Group, 0, 256),
		checkSpan("delay", spec.GetDelay(), 0, 100*year),
		checkSpan("start_within", spec.StartWithin, time.Millisecond, year),
		checkSpan("life_timeout", spec.LifeTimeout, time.Millisecond, year),
		checkSpan("run_timeout", spec.RunTimeout, time.Millisecond, month),
		checkSpan("result_retention", spec.ResultRetention, 0, year),
		checkPolicy(spec.RetryPolicy),
		checkCache(spec),
	}
	if spec.Priority != nil && (*spec.Priority < 0 || *spec.Priority > 9) {
		checks = append(checks, invalid("priority", "must be 0 to 9, got %d", *spec.Priority))
	}
	if spec.Cost != nil && (*spec.Cost < 1 || *spec.Cost > 1000) {
		checks = append(checks, invalid("cost", "must be 1 to 1,000, got %d; use NamedCosts for larger amounts", *spec.Cost))
	}
	if spec.ExpireTime != nil && spec.StartWithin != nil {
		checks = append(checks, invalid("start_within", "set StartWithin or ExpireAt, not both"))
	}
	if spec.ExpireTime != nil && spec.GetRunTime() != nil && !spec.ExpireTime.AsTime().After(spec.GetRunTime().AsTime()) {
		checks = append(checks, invalid("expire_time", "must be after the time of RunAt"))
	}
	if unique := spec.UniqueKey; unique != nil {
		checks = append(checks, checkSize("unique_key", unique.Key, 1, 256), checkSpan("unique_key.window", unique.Window, 0, year))
		if unique.Window != nil && unique.Scope != 0 {
			checks = append(checks, invalid("unique_key.scope", "applies only to keys without a window"))
		}
	}
	if len(spec.Tags) > 16 {
		checks = append(checks, invalid("tags", "must be at most 16, got %d", len(spec.Tags)))
	}
	for _, tag := range spec.Tags {
		checks = append(checks, checkSize("tags", tag, 1, 128))
	}
	if len(spec.WorkerLabels) > 8 {
		checks = append(checks, invalid("worker_labels", "must be at most 8, got %d", len(spec.WorkerLabels)))
	}
	for key, value := range spec.WorkerLabels {
		checks = append(checks, checkName("worker_labels", key, 64), checkName("worker_labels", value, 64))
	}
	if len(spec.Files) > files.PerTaskMax {
		checks = append(checks, invalid("files", "must be at most 1,000, got %d; combine them into an archive", len(spec.Files)))
	}
	for _, file := range spec.Files {
		checks = append(checks, checkSize("files.content_type", file.ContentType, 0, 128))
	}
	headerBytes := 0
	for name, value := range spec.Headers {
		checks = append(checks, checkSize("headers", name, 1, 256))
		headerBytes += len(name) + len(value)
	}
	if headerBytes > 1<<20 {
		checks = append(checks, invalid("headers", "must be at most 1 MiB in total, got %d bytes", headerBytes))
	}
	for _, err := range checks {
		if err != nil {
			return err
		}
	}
	return nil
}

func checkPolicy(policy *pb.RetryPolicy) error {
	if policy == nil {
		return nil
	}
	if policy.MaxAttempts < 0 || policy.MaxAttempts > 1000 {
		return invalid("retry_policy.max_attempts", "must be 1 to 1,000, got %d", policy.MaxAttempts)
	}
	if policy.Multiplier != 0 && !(policy.Multiplier >= 1 && policy.Multiplier <= 100) {
		return invalid("retry_policy.multiplier", "must be 1 to 100, got %v", policy.Multiplier)
	}
	if policy.Multiplier != 0 && policy.Backoff != pb.Backoff_BACKOFF_UNSPECIFIED && policy.Backoff != pb.Backoff_BACKOFF_EXPONENTIAL {
		return invalid("retry_policy.multiplier", "applies only to exponential backoff; omit it")
	}
	if policy.Jitter != nil && !(*policy.Jitter >= 0 && *policy.Jitter <= 1) {
		return invalid("retry_policy.jitter", "must be 0 to 1, got %v", *policy.Jitter)
	}
	if err := checkSpan("retry_policy.initial_backoff", policy.InitialBackoff, time.Millisecond, month); err != nil {
		return err
	}
	return checkSpan("retry_policy.max_backoff", policy.MaxBackoff, max(time.Millisecond, policy.InitialBackoff.AsDuration()), year)
}

func checkCache(spec *pb.TaskSpec) error {
	policy := spec.Cache
	switch {
	case policy == nil:
		return nil
	case spec.UniqueKey != nil || spec.Start != nil:
		return invalid("cache", "cannot be combined with Unique, Delay or RunAt; remove that option, or add NoCache")
	case policy.Ttl == nil:
		return invalid("cache.ttl", "is required; set it to how long a result stays fresh")
	}
	return cmp.Or(
		checkSize("cache.key", policy.Key, 0, 256),
		checkSpan("cache.ttl", policy.Ttl, time.Millisecond, year),
		checkSpan("cache.stale_while_revalidate", policy.StaleWhileRevalidate, 0, year),
		checkSpan("cache.stale_if_error", policy.StaleIfError, 0, year),
	)
}

// checkIndirectSpec is checkSpec for a task that the broker enqueues for a handler or a schedule.
func checkIndirectSpec(spec *pb.TaskSpec) error {
	if spec.Signal != nil {
		return invalid("signal", "is not allowed in a follow-up task, child or schedule; use a client")
	}
	if spec.Cache != nil {
		return invalid("cache", "is not allowed in a follow-up task, child or schedule; add the option NoCache")
	}
	if slices.ContainsFunc(spec.Files, needsUpload) {
		return rejecting(invalid("files", "a follow-up task or child cannot upload a file; attach it with Task.Attach (in a Step, if the handler has steps), and pass the returned File"))
	}
	return checkSpec(spec)
}

func checkSize(field, text string, least, most int) error {
	if len(text) < least || len(text) > most {
		return invalid(field, "must have %d to %d bytes, got %d", least, most, len(text))
	}
	return nil
}

// checkSpan looks at a time that may be absent.
func checkSpan(field string, span *durationpb.Duration, least, most time.Duration) error {
	if span != nil && (span.AsDuration() < least || span.AsDuration() > most) {
		return invalid(field, "must be %v to %v, got %v", least, most, span.AsDuration())
	}
	return nil
}
