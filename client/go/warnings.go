package penstock

import "penstock.internal/penstock/internal/warning"

// IgnoreWarning states that what a warning describes is intended. It applies to the whole process, and only to the given
// subjects, such as spool directories, if there are any.
//
//	penstock.IgnoreWarning("unflushed-spool")
func IgnoreWarning(code string, subjects ...string) {
	if len(subjects) == 0 {
		subjects = []string{""}
	}
	for _, subject := range subjects {
		warning.Ignore(code, subject)
	}
}
