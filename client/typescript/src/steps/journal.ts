// Reads and writes the stored steps of a running task, under its lease.
import * as api from '../gen/messages';
import { Reader, Writer, type Method } from '../wire';
import type { TaskContext } from '../worker/task_context';

const mapTag = 66; // ApplyStepRequest.map

type CallOptions = { page?: Uint8Array | undefined; createsStep?: boolean; holds?: boolean | undefined };

export class Journal {
  /** The steps of earlier runs, and those that polls have returned. */
  readonly steps = new Map<string, api.Step>();
  /** The failures that this run has made final. */
  readonly handled = new Set<string>();
  /** The history is known without gaps up to this sequence. */
  known = 0;
  /** -1 if the handler has never suspended. */
  suspendedSequence = -1;
  loaded = false;
  /** The last stored step, if the task's death can affect other tasks: it has a parent, or a step other than `run`. */
  lastShared: string | undefined;
  signalAvailable = false;
  canHold = false;
  /** Counts the new steps of this run as stored. */
  stepsLeft = 0;
  requestsInFlight = 0;
  private patches = new Map<string, boolean>();
  private readonly unsentPatches = new Set<string>();
  private lastSequence = 0;
  private readonly afterGap = new Set<number>();
  /** The latest batch of steps with large results. */
  private batch: api.Step[] = [];

  constructor(
    private readonly task: TaskContext,
    private readonly onResponse: () => void,
  ) {}

  get hasGap(): boolean {
    return this.known < this.lastSequence;
  }

  async load(): Promise<void> {
    const request = { ordered: true };
    const { steps, history, patches, suspendedSequence = -1 } = await this.call(api.workflowServiceReadSteps, request);
    this.loaded = true;
    this.stepsLeft = history?.stepsLeft ?? 0;
    this.patches = new Map(patches.map((name) => [name, true]));
    this.suspendedSequence = suspendedSequence;
    this.learnAll(steps, history);
  }

  /** `isNew`: no stored step lies ahead of the handler. */
  patched(name: string, isNew: boolean): boolean {
    if (this.patches.has(name)) return this.patches.get(name)!;
    this.patches.set(name, isNew);
    if (isNew) this.unsentPatches.add(name);
    return isNew;
  }

  /** `page` is an encoded ApplyStepRequest.Map. */
  async apply(request: api.ApplyStepRequestInit, page?: Uint8Array): Promise<api.Step> {
    const { step, history } = await this.send(request, page);
    this.learn([step!], history);
    return step!;
  }

  async poll(waits: string[], handled: string[], hold: boolean): Promise<void> {
    this.signalAvailable = false;
    const { ended, history } = await this.send({ poll: { seen: this.known, waits, hold }, handled });
    this.learnAll(ended, history);
  }

  /** Returns the step with its result and its follow-up tasks. */
  async complete(step: api.Step): Promise<api.Step> {
    if (!step.resultOmitted) return step;
    const isWanted = ({ name, resultOmitted }: api.Step): boolean => name === step.name && !resultOmitted;
    if (!this.batch.some(isWanted))
      this.batch = (await this.call(api.workflowServiceReadSteps, { ordered: true, resultsFrom: step.name })).steps;
    return this.batch.find(isWanted)!;
  }

  results(step: string, offset: number): Promise<api.ReadStepResultsResponse> {
    return this.call(api.workflowServiceReadStepResults, { step, offset });
  }

  private async send(request: api.ApplyStepRequestInit, page?: Uint8Array): Promise<api.ApplyStepResponse> {
    const { name = '', run, start, poll, signal } = request;
    const createsStep = run
      ? !run.error
      : !start && !poll && !signal?.replaces && this.steps.get(name)?.state !== 'running';
    const options = { page, createsStep, holds: poll?.hold };
    const patches = [...this.unsentPatches];
    const response = await this.call(api.workflowServiceApplyStep, { ...request, patches }, options);
    for (const name of request.handled ?? []) this.handled.add(name);
    for (const name of patches) this.unsentPatches.delete(name);
    if (response.runTimeout !== undefined) this.task.restartTimeout(response.runTimeout);
    return response;
  }

  private learnAll(steps: api.Step[], history: api.StepHistory | undefined): void {
    for (const step of steps) this.steps.set(step.name, step);
    this.known = Math.max(this.known, history?.lastSequence ?? 0);
    this.learn(steps, history);
  }

  /** Responses can overtake each other, so nothing here moves backward. */
  private learn(steps: api.Step[], history: api.StepHistory | undefined): void {
    for (const { sequence } of steps) if (sequence > this.known) this.afterGap.add(sequence);
    this.lastShared = steps.findLast(({ kind }) => this.task.parent || kind !== 'run')?.name ?? this.lastShared;
    while (this.afterGap.delete(this.known + 1)) this.known++;
    this.lastSequence = Math.max(this.lastSequence, history?.lastSequence ?? 0);
    this.signalAvailable ||= history?.signalAvailable ?? false;
    this.canHold = history?.canHold ?? this.canHold;
  }

  private async call<Request, Response>(
    method: Method<Request, Response>,
    request: Request,
    { page, createsStep = false, holds = false }: CallOptions = {},
  ): Promise<Response> {
    const w = new Writer();
    method.encode(w, { ...request, taskId: this.task.id, fencingToken: this.task.delivery.fencingToken });
    if (page !== undefined) {
      w.tag(mapTag);
      w.raw(page);
    }
    this.requestsInFlight++;
    try {
      const bytes = await this.task.sendStep({ path: method.path, bytes: w.written(), createsStep, holds });
      return method.decode(new Reader(bytes), bytes.length);
    } finally {
      this.requestsInFlight--;
      this.onResponse();
    }
  }
}
