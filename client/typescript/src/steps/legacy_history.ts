// Emulates the ordered history for a broker that has none.
import { PenstockError } from '../errors';
import * as api from '../gen/messages';
import { noBytes, Reader } from '../wire';
import { hasEnded } from './operation';

export interface StepCalls {
  read: () => Promise<api.ReadStepsResponse>;
  /** `page` is an encoded ApplyStepRequest.Map. */
  apply: (request: api.ApplyStepRequestInit, page?: Uint8Array) => Promise<api.ApplyStepResponse>;
}

export function unsupported(feature: string): PenstockError {
  return new PenstockError('UNIMPLEMENTED', `the broker does not support ${feature}`);
}

export class LegacyHistory {
  private readonly sequences = new Map<string, number>();
  private readonly running = new Set<string>();
  /** The broker treats a stored failure as final, so failures stay here until they are handled. */
  private readonly failures = new Map<string, api.ApplyStepRequestInit>();

  constructor(private readonly calls: StepCalls) {}

  /** Assigns sequences to the steps that have newly ended, and returns those steps. */
  number(steps: api.Step[]): api.Step[] {
    for (const { name, state } of steps) if (state === 'running') this.running.add(name);
    const ended = steps.filter((step) => hasEnded(step) && !this.sequences.has(step.name));
    for (const step of ended.sort((a, b) => Number(a.endTime) - Number(b.endTime))) {
      this.running.delete(step.name);
      this.sequences.set(step.name, (step.sequence = this.sequences.size + 1));
    }
    return ended;
  }

  async apply(request: api.ApplyStepRequestInit, page?: Uint8Array): Promise<api.ApplyStepResponse> {
    const { name = '', handled = [], run } = request;
    if (request.select ?? request.deferred) throw unsupported('step.select and step.defer');
    for (const failure of handled.flatMap((each) => this.failures.get(each) ?? [])) await this.calls.apply(failure);
    if (request.start) return { ended: [] };
    if (request.poll) return { ended: this.number((await this.calls.read()).steps) };
    if (run?.error) {
      this.failures.set(name, { name, run });
      const failed: api.Step = { ...api.decodeStep(new Reader(noBytes), 0), name, kind: 'run', state: 'failed' };
      return { step: this.number([failed])[0], ended: [] };
    }
    const step = (await this.calls.apply(request, page)).step!;
    step.sequence = this.sequences.get(name) ?? 0;
    // A running step may have ended first, which the next poll shows.
    if (!hasEnded(step) || this.running.size === 0) this.number([step]);
    return { step, ended: [] };
  }
}
