package penstock

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"penstock.internal/penstock/internal/pb"
)

// The broker's limits.
const (
	costUnitsMax  = 8
	costAmountMax = 1_000_000_000_000
)

// NamedCosts sets the amounts that the task uses up in throttles with a Unit, such as "tokens". It keeps the other units
// of earlier options, such as a definition's, and in Client.Update those of the task.
func NamedCosts(costs map[string]int64) TaskOption {
	return checked("named_costs", func(spec *pb.TaskSpec) error {
		merged := map[string]uint64{}
		maps.Copy(merged, spec.NamedCosts)
		for unit, amount := range costs {
			if err := checkCost(unit, amount); err != nil {
				return err
			}
			merged[unit] = uint64(amount)
		}
		if len(merged) > costUnitsMax {
			return fmt.Errorf("must have at most %d units, got %d", costUnitsMax, len(merged))
		}
		spec.NamedCosts = merged
		return nil
	})
}

func checkCost(unit string, amount int64) error {
	if checkName("unit", unit, 64) != nil {
		return fmt.Errorf("a unit must have 1 to 64 characters of A-Z a-z 0-9 . _ : - /, got %q", unit)
	}
	if amount < 0 || amount > costAmountMax {
		return fmt.Errorf("the amount of %s must be 0 to %d, got %d", unit, int64(costAmountMax), amount)
	}
	return nil
}

// ReportCost adds to the amount of a unit that this run has actually used. The total replaces the task's estimate in
// throttles. It does not block, and a call that a durable handler replays does not count again.
func (t *Task) ReportCost(unit string, amount int64) error {
	if err := checkCost(unit, amount); err != nil {
		return invalid("cost", "%v", err)
	}
	if t.run.Delivery.HasSteps && !t.context().reports.hasEnded() && t.journal().HoldCost(unit, uint64(amount)) {
		return nil
	}
	return t.addCost(unit, uint64(amount))
}

// A costReporter sends the totals of a run, one call at a time. The lock of its runReports guards it.
type costReporter struct {
	ctx     context.Context // ends with the lease
	cancel  context.CancelFunc
	sending sync.WaitGroup
	totals  map[string]uint64
	changed bool
	active  bool
}

func (t *Task) addCost(unit string, amount uint64) error {
	reports := &t.context().reports
	reports.mu.Lock()
	defer reports.mu.Unlock()
	if reports.ended != nil {
		return reports.ended
	}
	if reports.costs == nil {
		ctx, cancel := context.WithCancel(context.Background())
		reports.costs = &costReporter{ctx: ctx, cancel: cancel, totals: map[string]uint64{}}
	}
	costs := reports.costs
	if total, known := costs.totals[unit]; !known && len(costs.totals) == costUnitsMax || total+amount > costAmountMax {
		return invalid("cost", "a run can report at most %d units, each with a total of at most %d", costUnitsMax, int64(costAmountMax))
	}
	costs.totals[unit] += amount
	if costs.changed = true; !costs.active {
		costs.active = true
		costs.sending.Go(func() { t.sendCosts(costs) })
	}
	return nil
}

// takeTotals returns nil and marks the reporter as idle if nothing has changed.
func (r *runReports) takeTotals() map[string]uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.costs.active, r.costs.changed = r.costs.changed, false; !r.costs.active {
		return nil
	}
	return maps.Clone(r.costs.totals)
}

func (t *Task) sendCosts(costs *costReporter) {
	reports, delivery := &t.context().reports, t.run.Delivery
	for totals := reports.takeTotals(); totals != nil; totals = reports.takeTotals() {
		request := &pb.ReportCostRequest{TaskId: delivery.TaskId, FencingToken: delivery.FencingToken, Costs: totals}
		switch err := t.worker.call(costs.ctx, "ThrottleService/ReportCost", request, &pb.ReportCostResponse{}); {
		case err == nil || costs.ctx.Err() != nil:
		case status.Code(err) == codes.Aborted:
			t.loseLease()
		default:
			t.logCostError(fromStatus(err))
		}
	}
}

// logCostError does not fail the task, because running it again would only cost more.
func (t *Task) logCostError(err error) {
	const problem = "a cost report failed, so throttles keep the earlier amount"
	t.worker.options.Logger.Error("penstock: "+problem, "task", t.ID, "error", err)
	t.sendLog(time.Now(), problem+": "+err.Error())
}
