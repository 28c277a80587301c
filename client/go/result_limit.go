package penstock

import "errors"

// ErrResultTooLarge rejects a task whose result exceeds the broker's limits.result. Middleware receives the result
// together with this error, and may return a smaller result instead.
var ErrResultTooLarge = errors.New("result too large")

// An oversizedResult has the details of ErrResultTooLarge.
type oversizedResult struct{ error }

func (oversizedResult) Is(target error) bool { return target == ErrResultTooLarge }

// handlerResult encodes what a handler has returned. An oversized result is returned together with its error.
func (t *Task) handlerResult(out any) (Payload, error) {
	result, err := encodeResult(out)
	if err == nil && t.worker != nil {
		if err := t.worker.core.CheckResult(len(result.Bytes)); err != nil {
			return result, Reject(oversizedResult{err})
		}
	}
	return result, err
}
