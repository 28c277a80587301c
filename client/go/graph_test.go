package penstock

import "testing"

func TestAnInputFieldReplacesTheFieldOfThePayload(t *testing.T) {
	var flow Workflow
	task := Define[map[string]int, int]("q", "t").With(map[string]int{"id": 0, "count": 1})
	flow.Add("a", task, StepOptions{Inputs: map[string]Source{"id": FromInputField("customer.id")}})
	step := flow.steps[0]
	if step.Inputs["id"] != "$input.customer.id" || string(step.GetTask().Payload) != `{"count":1}` {
		t.Errorf("got %v", step)
	}
}
