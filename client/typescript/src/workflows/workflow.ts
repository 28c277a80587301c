// The builder of graphs. A step can refer only to earlier steps, so a graph cannot have a cycle.
import { checkFanOutKey, checkFixedKey } from '../cache/policy';
import { withNumericCost } from '../costs/check';
import { invalidField, shown } from '../errors';
import { refuseFiles } from '../files/inputs';
import type { WorkflowStepInit } from '../gen/messages';
import { brand } from '../identity';
import { checkOptions, isRecord, type AnyShape } from '../options';
import * as shapes from '../shapes';
import { toDelay, type Span } from '../span';
import type { MapOptions, SignalWaitOptions } from '../steps/types';
import { override, TaskDefinition, type TaskArguments } from '../task_definition';
import { checkName, type DraftStep } from '../task_spec';
import type { AnyCost, AnyTasks, Given, NewTask, PayloadOf, ResultOf, TaskMap, TaskOptions } from '../task_types';
import { checkStepName, childTask, type ChildTarget } from './child';
import type { ChildOptions, StepCondition, Tolerated } from './types';

declare const valueType: unique symbol;

/** Stands for the result of a step, or for another value that exists only when the graph runs. */
// eslint-disable-next-line @typescript-eslint/no-unnecessary-type-parameters -- it types the payloads of later steps
export class StepRef<Value = unknown> {
  static {
    brand(this, 'StepRef');
  }

  /** Exists only at compile time. */
  declare readonly [valueType]: Value;
  readonly name: string;

  /** @internal */
  constructor(name: string) {
    this.name = name;
  }

  toJSON(): never {
    throw invalidField('payload', `'${this.name}' must be the payload of a step, or one of its top-level fields`);
  }

  /** The broker rejects a graph that contains this text, because a template literal cannot insert the value. */
  toString(): string {
    return `<penstock.Step ${this.name}>`;
  }
}

/** The type of a field. The fields of an untyped input fit any payload. */
type FieldOf<Value, Name> = Name extends keyof Value ? Value[Name] : never;
type FieldName<Value> = [Value] extends [never]
  ? string
  : [keyof Value] extends [never]
    ? string
    : keyof Value & string;

/** Stands for the workflow's input, or for a part of it. */
export class InputRef<Value = unknown> extends StepRef<Value> {
  /** Selects a field, as in `flow.input.field('customer').field('id')`. */
  field<Parent, Name extends FieldName<Parent>>(this: StepRef<Parent>, name: Name): InputRef<FieldOf<Parent, Name>> {
    if (typeof name !== 'string' || !/^[^.]+$/.test(name))
      throw invalidField('name', `must be a field name without dots, got ${shown(name)}`);
    return new InputRef(`${this.name}.${name}`);
  }
}

/** A payload in which the whole value, or any top-level field, may come from a step. */
export type StepPayload<Payload> =
  | Payload
  | StepRef<Payload>
  | (Payload extends readonly unknown[]
      ? never
      : { [Field in keyof Payload]: Payload[Field] | StepRef<Payload[Field]> });

/** The first failure of a graph, as a step receives it. */
export interface WorkflowError {
  step: string;
  task_id: string;
  type: string;
  message: string;
}

/** The options of the graph's own task. It has no handler, so retries and run timeouts belong to its steps. */
export interface WorkflowOptions<Cost = number> extends Omit<
  TaskOptions<Cost>,
  'maxAttempts' | 'retryPolicy' | 'runTimeout' | 'workerLabels'
> {
  queue: string;
  /** Whether the first failure cancels the other steps. Default: independent branches continue. */
  failFast?: boolean | undefined;
}

export interface WorkflowRunOptions<Result = unknown, Cost = number> extends Partial<WorkflowOptions<Cost>> {
  /** The step whose result is the workflow's. Default: the last step that runs on success, unless it is a map. */
  output?: StepRef<Result> | undefined;
}

export interface GraphStepOptions<AllowFailure extends boolean = boolean> {
  /** Steps that must end first, in addition to those in the payload. */
  dependsOn?: readonly StepRef[] | undefined;
  /** Default: `success`. */
  when?: StepCondition | undefined;
  /** Treats a failure of this step as the result `null`. */
  allowFailure?: AllowFailure | undefined;
}

export interface StepFiles {
  /** The step's tasks get the outputs of these steps as input files, and for `workflow.input` the workflow's inputs. */
  filesFrom?: readonly StepRef[] | undefined;
}

type TaskStepOptions<AllowFailure extends boolean = boolean> = GraphStepOptions<AllowFailure> & StepFiles;

type AddArguments<Payload, AllowFailure extends boolean> = undefined extends Payload
  ? [payload?: StepPayload<Payload>, options?: ChildOptions<AnyCost> & TaskStepOptions<AllowFailure>]
  : [payload: StepPayload<Payload>, options?: ChildOptions<AnyCost> & TaskStepOptions<AllowFailure>];

interface ItemPayload<Item, Payload> {
  /** Builds the payload from an element. Default: the element is the payload. */
  payload: (item: StepRef<Item>) => StepPayload<Payload>;
}

type MapArguments<Item, Payload, MaxFailures extends number, AllowFailure extends boolean> = [Item] extends [Payload]
  ? [options?: MapOptions<MaxFailures, AnyCost> & TaskStepOptions<AllowFailure> & Partial<ItemPayload<Item, Payload>>]
  : [options: MapOptions<MaxFailures, AnyCost> & TaskStepOptions<AllowFailure> & ItemPayload<Item, Payload>];

const stepShape: AnyShape = { dependsOn: true, when: true, allowFailure: true };
const addShape: AnyShape = { ...shapes.childOptions, ...stepShape, filesFrom: true };
const mapShape: AnyShape = { ...addShape, maxFailures: true, payload: true };

const sources = {
  error: new StepRef<never>('$error'),
  item: new StepRef('$item'),
};

/** A graph of steps, which the broker runs. Each task step needs only an ordinary handler. */
export class Workflow<Types extends TaskMap<Types> = AnyTasks, Input extends TaskArguments = TaskArguments> {
  static {
    brand(this, 'Workflow');
  }

  /** The input that the workflow was enqueued with. */
  readonly input: InputRef<Input> = new InputRef('$input');
  /** The first failure, for steps with `when: 'failure'`. */
  readonly error: StepRef<WorkflowError> = sources.error;
  readonly #options: WorkflowOptions;
  readonly #steps: DraftStep[] = [];
  readonly #refs = new Map<string, StepRef>();

  constructor(
    /** Serves as the type of the workflow's task. */
    readonly name: string,
    options: WorkflowOptions<AnyCost>,
  ) {
    checkName(name, 'name');
    checkOptions(options, shapes.workflowOptions);
    checkName(options.queue, 'queue');
    refuseFiles(options, 'belong to one run; pass them to client.enqueueWorkflow(workflow, { files })');
    this.#options = { ...withNumericCost(options) };
  }

  /** Adds a step that runs a defined task, or a nested workflow from `define`. */
  add<Payload extends TaskArguments, Result, AllowFailure extends boolean = false>(
    name: string,
    definition: TaskDefinition<Payload, Result>,
    ...rest: AddArguments<Given<Payload>, AllowFailure>
  ): StepRef<Result | Tolerated<AllowFailure>>;
  /** Adds a step that runs a task, by default in the workflow's queue. */
  add<Type extends keyof Types & string, AllowFailure extends boolean = false>(
    name: string,
    type: Type,
    ...rest: AddArguments<PayloadOf<Types, Type>, AllowFailure>
  ): StepRef<ResultOf<Types, Type> | Tolerated<AllowFailure>>;
  add(
    name: string,
    target: ChildTarget,
    payload?: unknown,
    options: ChildOptions<AnyCost> & TaskStepOptions = {},
  ): StepRef {
    checkOptions(options, addShape);
    return this.#addTask({ name }, target, payload, options);
  }

  /** Adds a fan-out with one task per element of an array. Its result is the array of their results, in order. */
  map<
    Payload extends TaskArguments,
    Result,
    Item,
    MaxFailures extends number = 0,
    AllowFailure extends boolean = false,
  >(
    name: string,
    definition: TaskDefinition<Payload, Result>,
    items: StepRef<readonly Item[]>,
    ...rest: MapArguments<Given<Item>, Given<Payload>, MaxFailures, AllowFailure>
  ): StepRef<(Result | Tolerated<MaxFailures>)[] | Tolerated<AllowFailure>>;
  map<Type extends keyof Types & string, Item, MaxFailures extends number = 0, AllowFailure extends boolean = false>(
    name: string,
    type: Type,
    items: StepRef<readonly Item[]>,
    ...rest: MapArguments<Given<Item>, PayloadOf<Types, Type>, MaxFailures, AllowFailure>
  ): StepRef<(ResultOf<Types, Type> | Tolerated<MaxFailures>)[] | Tolerated<AllowFailure>>;
  map(
    name: string,
    target: ChildTarget,
    items: StepRef,
    options: MapOptions<number, AnyCost> & TaskStepOptions & Partial<ItemPayload<unknown, unknown>> = {},
  ): StepRef {
    checkOptions(options, mapShape);
    const { maxFailures, payload = (item: StepRef) => item, ...rest } = options;
    if (typeof payload !== 'function')
      throw invalidField('payload', `must be a function of the item, got ${shown(payload)}`);
    const step = { name, forEach: this.#sourceOf(items, 'items'), maxFailures };
    return this.#addTask(step, target, payload(sources.item), rest);
  }

  /** Adds a step that waits for a duration. */
  sleep(name: string, duration: Span, options: Omit<GraphStepOptions, 'allowFailure'> = {}): StepRef<null> {
    checkOptions(options, ['dependsOn', 'when']);
    return this.#add({ name, sleep: toDelay(duration, 'duration') }, options);
  }

  /** Adds a step whose result is the value of a signal. It fails if its timeout passes first. */
  waitForSignal<Value = unknown>(name: string, options?: SignalWaitOptions & GraphStepOptions<false>): StepRef<Value>;
  waitForSignal<Value = unknown>(name: string, options: SignalWaitOptions & GraphStepOptions): StepRef<Value | null>;
  waitForSignal(name: string, options: SignalWaitOptions & GraphStepOptions = {}): StepRef {
    checkOptions(options, { ...stepShape, signalName: true, timeout: true });
    return this.#add({ name, signal: options.signalName ?? name, timeout: options.timeout }, options);
  }

  /** Returns the steps added so far as a task definition, for schedules, batch enqueues and steps of other workflows. */
  define<Result = unknown>(options: WorkflowRunOptions<Result, AnyCost> = {}): TaskDefinition<Input, Result> {
    checkOptions(options, shapes.workflowRun);
    const { queue, type, workflow, ...rest } = this.toTask(options);
    return new TaskDefinition(queue, type, rest, workflow);
  }

  /** @internal */
  toTask({ output, failFast, ...overrides }: WorkflowRunOptions<unknown, AnyCost>): NewTask {
    const { failFast: defaultFailFast, ...options } = this.#options;
    override(options, overrides);
    const workflow = {
      name: this.name,
      steps: [...this.#steps],
      output: output === undefined ? undefined : this.#sourceOf(output, 'output'),
      failFast: failFast ?? defaultFailFast,
    };
    return { ...options, type: this.name, workflow };
  }

  #addTask(
    step: DraftStep,
    target: ChildTarget,
    payload: unknown,
    options: ChildOptions<AnyCost> & TaskStepOptions,
  ): StepRef {
    const { dependsOn, when, allowFailure, filesFrom = [], ...childOptions } = options;
    if (!Array.isArray(filesFrom))
      throw invalidField('filesFrom', `must be an array of steps or workflow.input, got ${shown(filesFrom)}`);
    step.filesFrom = filesFrom.map((ref) => this.#sourceOf(ref, 'filesFrom'));
    // The broker replaces an empty queue with the workflow's.
    step.draft = childTask(target, this.#extractInputs(step, payload), childOptions, '');
    if (step.forEach !== undefined) checkFanOutKey(step.draft.cache);
    if (step.draft.cache?.key) checkFixedKey(step.draft.type, payload, childOptions.cache);
    return this.#add(step, { dependsOn, when, allowFailure });
  }

  /** Moves the references in a payload to the step, and returns the constant rest. */
  #extractInputs(step: WorkflowStepInit, payload: unknown): unknown {
    if (payload instanceof StepRef) {
      step.input = this.#sourceOf(payload, 'payload');
      return undefined;
    }
    const fields = isRecord(payload) ? Object.entries(payload) : [];
    const inputs = fields.filter(([, value]) => value instanceof StepRef);
    if (inputs.length === 0) return payload;
    step.inputs = Object.fromEntries(inputs.map(([field, ref]) => [field, this.#sourceOf(ref, `payload.${field}`)]));
    return Object.fromEntries(fields.filter(([, value]) => !(value instanceof StepRef)));
  }

  #add<Value>(step: DraftStep, { dependsOn = [], when, allowFailure }: GraphStepOptions): StepRef<Value> {
    checkStepName(step.name, this.#refs);
    if (!Array.isArray(dependsOn))
      throw invalidField('dependsOn', `must be an array of steps, got ${shown(dependsOn)}`);
    step.dependsOn = dependsOn.map((ref) => this.#sourceOf(ref, 'dependsOn'));
    step.when = when;
    step.allowFailure = allowFailure;
    this.#steps.push(step);
    const ref = new StepRef<Value>(step.name);
    this.#refs.set(step.name, ref);
    return ref;
  }

  #sourceOf(ref: unknown, field: string): string {
    if (!(ref instanceof StepRef)) throw invalidField(field, `must be a step of this workflow, got ${shown(ref)}`);
    if (this.#refs.get(ref.name) === ref || ref.name.startsWith('$')) return ref.name;
    throw invalidField(
      field,
      `the step '${ref.name}' belongs to another workflow; pass its result as this one's input`,
    );
  }
}
