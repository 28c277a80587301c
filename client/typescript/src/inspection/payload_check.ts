// Reports payloads that a handler would misread.
import { invalidField, shown } from '../errors';
import { isRecord } from '../options';
import { isNaiveTime } from '../span';
import type { HandlerOptions } from '../worker/handlers';
import { RejectError } from '../worker/outcomes';
import type { TaskContext } from '../worker/task_context';
import { cut } from '../worker/text';
import { fieldsReadBy, type Fields } from './fields';

/** Times are searched in this many payloads of a type, and then in one of this many. */
const sampleSize = 128;
const depthMax = 8;
const namesBytesMax = 256;

export class PayloadCheck {
  private readonly fields: Fields;
  private count = 0;

  constructor(
    handler: object,
    private readonly mode: HandlerOptions['unknownFields'] = 'warn',
  ) {
    if (!['warn', 'ignore', 'reject'].includes(mode)) {
      throw invalidField('unknownFields', `must be 'warn', 'ignore' or 'reject', got ${shown(mode)}`);
    }
    this.fields = mode === 'ignore' ? undefined : fieldsReadBy(handler);
    if (mode === 'reject' && this.fields === undefined) {
      throw invalidField(
        'unknownFields',
        "'reject' needs a handler that names its fields, such as ({ order, amount }) => ...",
      );
    }
  }

  apply(payload: unknown, task: TaskContext): void {
    if (++this.count < sampleSize || this.count % sampleSize === 0) checkTimes(payload, 'payload', depthMax, task);
    if (this.fields !== undefined) this.checkFields(payload, this.fields, '', task);
  }

  private checkFields(value: unknown, fields: NonNullable<Fields>, prefix: string, task: TaskContext): void {
    if (typeof value !== 'object' || value === null) return;
    let missing: string | undefined;
    for (const [name, inner] of fields) {
      if (!(name in value)) missing ??= prefix + name;
      else if (inner !== undefined) this.checkFields(Reflect.get(value, name), inner, `${prefix}${name}.`, task);
    }
    // A handler need not read every field of its type. Beside a missing field, an unread one suggests a rename.
    if ((missing === undefined && this.mode === 'warn') || !isRecord(value)) return;
    const unknown = Object.keys(value).filter((name) => !fields.has(name));
    if (unknown.length === 0) return;
    const problem = `the handler does not read the payload's ${cut(unknown.map((name) => prefix + name).join(', '), namesBytesMax)}`;
    if (this.mode === 'reject') throw new RejectError(`unknown fields: ${problem}`);
    task.warn(
      'unknown-fields',
      `${problem}, and finds no ${missing}; accept both names of a renamed field, or set the handler's option unknownFields`,
    );
  }
}

function checkTimes(value: unknown, path: string, depth: number, task: TaskContext): void {
  if (isNaiveTime(value)) {
    task.warn(
      'naive-datetime',
      `${cut(path, namesBytesMax)} has no UTC offset, so Date reads it in this machine's time zone; send a time with an offset`,
    );
  } else if (depth > 0 && Array.isArray(value)) {
    checkTimes(value[0], `${path}[0]`, depth - 1, task);
  } else if (depth > 0 && isRecord(value)) {
    for (const [name, inner] of Object.entries(value)) checkTimes(inner, `${path}.${name}`, depth - 1, task);
  }
}
