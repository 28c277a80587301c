package penstock

import (
	"fmt"
	"reflect"
	"strings"
	"time"

	"penstock.internal/penstock/internal/warning"
)

// settings returns what an upsert resets by omitting it.
func (t Throttle) settings() Throttle {
	return Throttle{
		Queues: t.Queues, Types: t.Types, Groups: t.Groups, Keys: t.Keys, Per: t.Per,
		MaxRunning: t.MaxRunning, Rate: t.Rate, Note: t.Note, CircuitBreaker: t.CircuitBreaker, Unit: t.Unit,
	}
}

func (s Schedule) settings() Schedule {
	if s.Times.Cron, s.Times.Interval = "", 0; s.Times.TimeZone == "UTC" {
		s.Times.TimeZone = ""
	}
	return Schedule{Times: s.Times, Task: s.Task, StartWithin: s.StartWithin, CatchUp: s.CatchUp, Overlap: s.Overlap, Note: s.Note}
}

func (c *Client) warnAboutResets(kind, name string, given, before, after any) {
	if fields := resetFields("", reflect.ValueOf(given), reflect.ValueOf(before), reflect.ValueOf(after)); len(fields) > 0 {
		message := fmt.Sprintf("the upsert of %s %s has reset what it omits: %s; add these settings to the code to keep them", kind, name, strings.Join(fields, ", "))
		c.warnings.Raise(warning.UpsertResetsSetting, name, message)
	}
}

// resetFields names the fields that were set, were not given, and have changed.
func resetFields(path string, given, before, after reflect.Value) (fields []string) {
	switch {
	case before.IsZero() || reflect.DeepEqual(before.Interface(), after.Interface()):
	case given.Kind() == reflect.Struct && given.Type() != reflect.TypeFor[time.Time]():
		for i := range given.NumField() {
			fields = append(fields, resetFields(path+"."+given.Type().Field(i).Name, given.Field(i), before.Field(i), after.Field(i))...)
		}
	case given.IsZero():
		return []string{path[1:]}
	case given.Kind() == reflect.Pointer && given.Elem().Kind() == reflect.Struct && !after.IsNil():
		return resetFields(path, given.Elem(), before.Elem(), after.Elem())
	}
	return fields
}
