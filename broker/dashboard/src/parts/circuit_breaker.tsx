import { resetCircuits } from '../actions/circuit_breaker';
import { num } from '../api/values';
import type { Throttle, ThrottleMeter } from '../gen/api';
import { count, duration, some } from '../text/format';
import { Actions, Badge, Card, Facts } from './bits';
import type { Column } from './table';

export const isTripped = ({ circuit }: ThrottleMeter): boolean =>
  circuit === 'CIRCUIT_STATE_OPEN' || circuit === 'CIRCUIT_STATE_HALF_OPEN';

export function CircuitBadge({ meter: { circuit } }: { meter: ThrottleMeter }) {
  if (circuit === 'CIRCUIT_STATE_OPEN') return <Badge tone="bad">circuit open</Badge>;
  if (circuit === 'CIRCUIT_STATE_HALF_OPEN') return <Badge tone="warn">circuit half-open</Badge>;
  return <Badge tone="good">circuit closed</Badge>;
}

export const circuitColumns = (throttle: Throttle): Column<ThrottleMeter>[] => [
  { title: 'Recent failures', kind: 'number', cell: (meter) => !isTripped(meter) && count(meter.failures) },
  {
    title: 'Actions',
    kind: 'buttons',
    // An empty scope would reset all circuits.
    cell: (meter) => isTripped(meter) && meter.scope && <Actions of={[resetCircuits(throttle, meter.scope)]} />,
  },
];

export function BreakerCard({ throttle }: { throttle: Throttle }) {
  if (!throttle.circuitBreaker) return null;
  const { failurePercent = 0, window: attempts = 0, openFor, maxOpenFor, errorTypes } = throttle.circuitBreaker;
  return (
    <Card title="Circuit breaker" tools={<Actions of={[resetCircuits(throttle)]} />}>
      <Facts
        rows={[
          ['Failure threshold', `${failurePercent}% of the last ${some(attempts, 'attempt')}`],
          ['Error types', errorTypes?.join(', ') ?? 'all'],
          ['Open time', `${duration(openFor)}, doubling up to ${duration(maxOpenFor)}`],
          ['Open or half-open', some(num(throttle.openCircuits), 'circuit')],
        ]}
      />
    </Card>
  );
}
