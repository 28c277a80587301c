package penstock

import (
	"cmp"
	"context"
)

// keepUnset fills the unset fields of nested settings from the queue, because the broker replaces each as a whole. A zero
// value stays zero, which resets the setting.
func (q Queues) keepUnset(ctx context.Context, name string, settings *QueueSettings, mergeEvents bool) error {
	policy, events := settings.RetryPolicy, settings.Events
	mergePolicy := policy != nil && *policy != RetryPolicy{}
	mergeEvents = mergeEvents && events != nil && (events.Queue != "" || len(events.States) > 0 || events.IncludeResult)
	if !mergePolicy && !mergeEvents {
		return nil
	}
	queue, err := q.Get(ctx, name)
	if err != nil {
		return err
	}
	if stored := queue.Settings.RetryPolicy; mergePolicy && stored != nil {
		settings.RetryPolicy = policy.over(*stored)
	}
	if stored := queue.Settings.Events; mergeEvents && stored != nil {
		settings.Events = events.over(*stored)
	}
	return nil
}

// over merges two policies. Stored fields give way where the broker would reject the combination.
func (p RetryPolicy) over(stored RetryPolicy) *RetryPolicy {
	if p.Multiplier == 0 && cmp.Or(p.Backoff, stored.Backoff) == stored.Backoff {
		p.Backoff, p.Multiplier = stored.Backoff, stored.Multiplier
	}
	p.MaxAttempts = cmp.Or(p.MaxAttempts, stored.MaxAttempts)
	p.InitialBackoff = cmp.Or(p.InitialBackoff, stored.InitialBackoff)
	p.MaxBackoff = cmp.Or(p.MaxBackoff, max(stored.MaxBackoff, p.InitialBackoff))
	p.Jitter = cmp.Or(p.Jitter, stored.Jitter)
	return &p
}

func (e EventSettings) over(stored EventSettings) *EventSettings {
	e.Queue = cmp.Or(e.Queue, stored.Queue)
	e.IncludeResult = e.IncludeResult || stored.IncludeResult
	if e.States == nil {
		e.States = stored.States
	}
	return &e
}
