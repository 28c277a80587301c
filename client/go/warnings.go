package penstock

import (
	"time"

	"penstock.internal/penstock/internal/warning"
)

// IgnoreWarning states that what a warning describes is intended. It applies to the whole process, and only to the given
// subjects, such as task types, if there are any.
//
//	penstock.IgnoreWarning("native-timer", "order.checkout")
func IgnoreWarning(code string, subjects ...string) {
	if len(subjects) == 0 {
		subjects = []string{""}
	}
	for _, subject := range subjects {
		warning.Ignore(warning.Code(code), subject)
	}
}

// warn writes to the logs of the worker and the task. The caller must not hold the worker's lock.
func (t *Task) warn(code warning.Code, message string) {
	if line := t.worker.warnings.Raise(code, t.Type, message, "task", t.ID); line != "" {
		t.sendLog(time.Now(), line)
	}
}
