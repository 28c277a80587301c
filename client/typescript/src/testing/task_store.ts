// The part of a broker that TestQueue models: the states of tasks, their order, and a virtual clock.
import { randomUUID } from 'node:crypto';
import { EventEmitter } from 'node:events';
import { PenstockError } from '../errors';
import * as api from '../gen/messages';
import type { Selector } from '../lookup';
import { checkSpec } from '../task_spec';
import { FileStore } from './file_store';
import { overTheWire } from './recorded';
import { RecordedOutput } from './recorded_output';

const payloadMax = 1 << 20;
const defaultMaxAttempts = 20;
const defaultPriority = 5;

export interface StoredTask extends api.Task {
  spec: api.TaskSpec;
  createTime: Date;
  runTime: Date;
}

export function notModeled(what: string): PenstockError {
  return new PenstockError('UNIMPLEMENTED', `TestQueue does not model ${what}; use TestBroker`);
}

export class TaskStore {
  /** In the order of their enqueues. */
  readonly tasks = new Map<string, StoredTask>();
  readonly unfinished = new Set<StoredTask>();
  readonly outputs = new Map<string, RecordedOutput>();
  /** Those that each task's checkpoint has stored. */
  readonly followUps = new Map<string, api.TaskSpec[]>();
  readonly files = new FileStore((id) => this.resolve(id));
  /** Emits a copy of a task under its ID after each change, and `close` when the queue closes. */
  readonly changes = new EventEmitter().setMaxListeners(0);
  /** Task IDs by the uids of their outbox rows. */
  private readonly uids = new Map<string, string>();
  /** Moves only by `advance`. */
  private advanced = 0;
  private readonly origin = Date.now();

  advance(by: number): void {
    this.advanced += by;
    for (const task of this.unfinished) if (task.state === 'scheduled') this.schedule(task, +task.runTime - this.now);
  }

  /** Stores all tasks or none. */
  add(inits: readonly api.TaskSpecInit[], uids?: readonly string[]): api.EnqueueResult[] {
    const specs = inits.map((init) => {
      if (init.workflow !== undefined) throw notModeled('workflows');
      if (init.signal !== undefined) throw notModeled('signals');
      checkSpec(init, payloadMax);
      this.files.checkExist(init.files ?? [], 'files');
      return overTheWire(init, api.encodeTaskSpec, api.decodeTaskSpec);
    });
    const conflict = specs.find((spec, at) => {
      if ((spec.uniqueKey?.conflict ?? 'keep') === 'keep') return false;
      return this.duplicateOf(spec) !== undefined || specs.slice(0, at).some((other) => sameUniqueKey(spec, other));
    });
    if (conflict !== undefined) throw notModeled(`uniqueKey.conflict '${conflict.uniqueKey!.conflict}'`);
    return specs.map((spec, index) => {
      const duplicate = this.duplicateOf(spec);
      const { taskId } = duplicate ?? this.insert(spec);
      if (uids !== undefined) this.uids.set(digitsOf(uids[index]!), taskId);
      const cache = spec.cache && { status: 'miss' as const, key: spec.cache.key || taskId, refreshTaskId: '' };
      return { taskId, duplicate: duplicate !== undefined, replaced: false, cache };
    });
  }

  find(selector: Selector): StoredTask | undefined {
    const fitsType = ({ spec }: StoredTask): boolean => (selector.type ?? spec.type) === spec.type;
    if ('taskId' in selector) {
      const task = this.tasks.get(this.resolve(selector.taskId));
      if (task === undefined || fitsType(task)) return task;
      const problem = `task ${task.taskId} has the type '${task.spec.type}', not '${selector.type}'`;
      throw new PenstockError('FAILED_PRECONDITION', problem);
    }
    const { queue, uniqueKey, group } = selector;
    const found = [...this.tasks.values()]
      .filter(fitsType)
      .filter(
        ({ spec }) => spec.queue === queue && spec.uniqueKey?.key === uniqueKey && (group ?? spec.group) === spec.group,
      );
    if (found.some(({ spec }) => !sameUniqueKey(spec, found[0]!.spec))) {
      const problem = `tasks of several types or groups have the unique key '${uniqueKey}'; name the type and the group`;
      throw new PenstockError('FAILED_PRECONDITION', problem);
    }
    // Without successors, the holder of a key is also its newest task.
    return found.at(-1);
  }

  /** The tasks that may start, the next one first. */
  ready(): StoredTask[] {
    const heldKeys = new Set<string>();
    const ready = [...this.unfinished].filter(({ spec, state }) => {
      const key = spec.key && `${spec.queue} ${spec.key}`;
      const blocked = heldKeys.has(key);
      if (key !== '') heldKeys.add(key);
      return !blocked && state === 'available';
    });
    return ready.sort((a, b) => b.priority! - a.priority!);
  }

  /** Throws for a task that a broker might have expired. */
  checkDeadlines({ spec, createTime }: StoredTask): void {
    const limit = Math.min(spec.startWithin ?? Infinity, spec.lifeTimeout ?? Infinity);
    if (this.now - +createTime >= limit || (spec.expireTime !== undefined && this.delayUntil(spec.expireTime) <= 0)) {
      throw notModeled('what happens when expireTime, startWithin or lifeTimeout passes');
    }
  }

  start(task: StoredTask): void {
    task.state = 'running';
    task.attempt++;
    task.progress = undefined;
    this.notify(task);
  }

  setProgress(task: StoredTask, percent: number, text: string): void {
    task.progress = overTheWire<api.ProgressInit, api.Progress>(
      { percent: percent > 0 ? Math.min(percent, 100) : 0, text },
      api.encodeProgress,
      api.decodeProgress,
    );
    this.notify(task);
  }

  emit({ taskId, writes = [] }: api.OutputBatchInit): undefined {
    for (const write of writes) {
      this.outputs.get(taskId!)!.apply(write);
      if (write.checkpoint !== undefined) this.saveCheckpoint(taskId!, write.checkpoint, write.followUps ?? []);
    }
  }

  saveCheckpoint(taskId: string, checkpoint: Uint8Array | string, followUps: readonly api.TaskSpecInit[]): void {
    this.tasks.get(taskId)!.checkpoint = Buffer.from(checkpoint);
    this.files.onCheckpoint(taskId);
    this.followUps.set(
      taskId,
      followUps.map((spec) => overTheWire(spec, api.encodeTaskSpec, api.decodeTaskSpec)),
    );
  }

  finish(task: StoredTask, { completed, failed, snoozed }: api.TaskOutcome): void {
    if (completed) {
      this.end(task, { state: 'completed', result: completed.result, resultContentType: completed.contentType });
      const { group, tags } = task.spec;
      this.add(
        completed.enqueue.map((spec) => ({
          ...spec,
          group: spec.group || group,
          tags: spec.tags.length > 0 ? spec.tags : tags,
        })),
      );
    } else if (failed) {
      const attempt = { number: task.attempt, outcome: 'failed', error: failed.error } as const;
      task.attempts.push(overTheWire<api.AttemptInit, api.Attempt>(attempt, api.encodeAttempt, api.decodeAttempt));
      if (failed.reject) this.end(task, { state: 'dead', deadReason: 'rejected' });
      else if (task.attempt >= task.maxAttempts) this.end(task, { state: 'dead', deadReason: 'attempts_used_up' });
      else this.schedule(task, 0);
    } else {
      task.attempt--;
      this.schedule(task, snoozed?.delay ?? 0);
    }
    task.files = this.files.onEnd(task);
    this.notify(task);
    if (failed?.cool ?? snoozed?.cool) throw notModeled('cooldowns (the option cool)');
  }

  private notify(task: StoredTask): void {
    if (this.changes.listenerCount(task.taskId) > 0) this.changes.emit(task.taskId, copyOf(task));
  }

  private resolve(id: string): string {
    return this.uids.get(digitsOf(id)) ?? id;
  }

  private get now(): number {
    return this.origin + this.advanced;
  }

  /** Applications compute absolute times from the real clock. */
  private delayUntil(time: Date): number {
    return +time - Date.now() - this.advanced;
  }

  private insert(spec: api.TaskSpec): StoredTask {
    const task = overTheWire<api.TaskInit, api.Task>(
      {
        taskId: randomUUID(),
        spec,
        createTime: new Date(this.now),
        maxAttempts: spec.retryPolicy?.maxAttempts || defaultMaxAttempts,
        priority: spec.priority ?? defaultPriority,
      },
      api.encodeTask,
      api.decodeTask,
    ) as StoredTask;
    this.schedule(task, spec.runTime === undefined ? (spec.delay ?? 0) : this.delayUntil(spec.runTime));
    this.tasks.set(task.taskId, task);
    this.outputs.set(task.taskId, new RecordedOutput());
    this.files.addTask(task.taskId, spec.files);
    this.unfinished.add(task);
    return task;
  }

  private schedule(task: StoredTask, delay: number): void {
    task.runTime = new Date(this.now + delay);
    task.state = delay > 0 ? 'scheduled' : 'available';
  }

  private end(task: StoredTask, change: Partial<api.Task>): void {
    Object.assign(task, change, { endTime: new Date(this.now) });
    this.unfinished.delete(task);
  }

  private duplicateOf(spec: api.TaskSpec): StoredTask | undefined {
    if (spec.uniqueKey === undefined) return undefined;
    return [...this.tasks.values()].find((task) => {
      if (!sameUniqueKey(spec, task.spec)) return false;
      const { window, scope } = task.spec.uniqueKey!;
      if (scope === 'waiting' && task.attempt > 0) return false;
      return window ? this.now < +task.createTime + window : this.unfinished.has(task);
    });
  }
}

export function copyOf(task: StoredTask): api.Task {
  return { ...task, attempts: [...task.attempts] };
}

function digitsOf(uid: unknown): string {
  return String(uid).toLowerCase().replaceAll('-', '');
}

function sameUniqueKey(a: api.TaskSpec, b: api.TaskSpec): boolean {
  return a.queue === b.queue && a.type === b.type && a.group === b.group && a.uniqueKey?.key === b.uniqueKey?.key;
}
