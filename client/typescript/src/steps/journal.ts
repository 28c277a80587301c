// Reads and writes the stored steps of a running task, under its lease.
import { PenstockError } from '../errors';
import * as api from '../gen/messages';
import { Reader, Writer, type Method } from '../wire';
import type { TaskContext } from '../worker/task_context';

const mapTag = 66; // ApplyStepRequest.map

export class Journal {
  private steps: Promise<Map<string, api.Step>> | undefined;
  private readonly positions = new Map<string, number>();
  private readonly lease: api.ReadStepsRequestInit;

  constructor(private readonly task: TaskContext) {
    this.lease = { taskId: task.id, fencingToken: task.delivery.fencingToken };
  }

  /** Returns undefined if the step has to be applied. */
  async find(name: string, kind: api.StepKind): Promise<api.Step | undefined> {
    const step = (await (this.steps ?? this.reload())).get(name);
    if (step === undefined || step.kind === kind) return step?.state === 'pending' ? undefined : step;
    const problem = `it is stored as a ${step.kind} step, but is now a ${kind} step; give the new step another name`;
    throw new PenstockError('FAILED_PRECONDITION', problem);
  }

  reload(): Promise<Map<string, api.Step>> {
    return (this.steps = this.call(api.workflowServiceReadSteps, this.lease).then(({ steps }) => {
      steps.forEach(({ name }, position) => this.positions.set(name, position));
      return new Map(steps.map((step) => [step.name, step]));
    }));
  }

  /** The step's position in the order of creation. */
  position(name: string): number {
    return this.positions.get(name) ?? this.positions.size;
  }

  async apply(name: string, action: api.ApplyStepRequestInit): Promise<api.Step> {
    return (await this.call(api.workflowServiceApplyStep, { ...this.lease, name, ...action }, true)).step!;
  }

  /** `page` is an encoded ApplyStepRequest.Map. */
  async applyPage(name: string, page: Uint8Array, createsStep: boolean): Promise<api.Step> {
    const encode = (w: Writer, request: api.ApplyStepRequestInit): void => {
      api.encodeApplyStepRequest(w, request);
      w.tag(mapTag);
      w.raw(page);
    };
    return (await this.call({ ...api.workflowServiceApplyStep, encode }, { ...this.lease, name }, createsStep)).step!;
  }

  async result(step: api.Step): Promise<api.StepValue | undefined> {
    return step.resultOmitted ? (await this.results(step.name, 0)).children[0]!.result : step.result;
  }

  results(step: string, offset: number): Promise<api.ReadStepResultsResponse> {
    return this.call(api.workflowServiceReadStepResults, { ...this.lease, step, offset });
  }

  private async call<Request, Response>(
    method: Method<Request, Response>,
    request: Request,
    createsStep = false,
  ): Promise<Response> {
    const w = new Writer();
    method.encode(w, request);
    const bytes = await this.task.sendStep({ path: method.path, bytes: w.written(), createsStep });
    return method.decode(new Reader(bytes), bytes.length);
  }
}
