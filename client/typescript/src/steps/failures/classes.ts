// Finds the class of a stored error, also in a process that has never thrown one. No constructor is called.
import { runInThisContext } from 'node:vm';
import { shared } from '../../identity';
import { orElse } from '../../worker/error_report';
import { crc32 } from '../crc32';

/** The checksum of the source tells classes of one name apart. */
export type ClassId = [name: string, checksum: number];

/** Prototypes by class name. */
const known = new Map<string, { checksum: number; prototype: WeakRef<object> }[]>();
const ids = new WeakMap<object, ClassId>();
const searches = new Map<string, Promise<void>>();
/** Restored errors whose class may be defined later: inside the handler, or by a dynamic import. */
const restored = shared(
  'restoredErrors',
  () => new WeakMap<object, { chain: ClassId[]; missing: string[]; onGuess: () => void }>(),
);
const namesakesMax = 64;
let instanceofExtended = false;

function register(prototype: object): ClassId | undefined {
  if (ids.has(prototype)) return ids.get(prototype);
  const type: unknown = Object.getOwnPropertyDescriptor(prototype, 'constructor')?.value;
  if (typeof type !== 'function' || type.prototype !== prototype) return undefined;
  // The classes of one factory have the same source, but often different constants.
  const constants = Object.values(Object.getOwnPropertyDescriptors(prototype))
    .map(({ value }) => value as unknown)
    .filter((value) => typeof value === 'string' || typeof value === 'number');
  const id: ClassId = [type.name, crc32(Function.prototype.toString.call(type) + constants.join(), 0)];
  ids.set(prototype, id);
  const others = known.get(id[0])?.slice(-namesakesMax) ?? [];
  known.set(id[0], [...others, { checksum: id[1], prototype: new WeakRef(prototype) }]);
  return id;
}

for (const type of [Error, AggregateError, DOMException, RangeError, SyntaxError, TypeError]) register(type.prototype);

/** The prototypes of a value, nearest first, without `Object.prototype`. */
export function prototypesOf(value: object): object[] {
  const prototype = Object.getPrototypeOf(value) as object | null;
  return prototype === null || Object.getPrototypeOf(prototype) === null ? [] : [prototype, ...prototypesOf(prototype)];
}

export function classesOf(value: object): ClassId[] {
  return prototypesOf(value)
    .map(register)
    .filter((id) => id !== undefined);
}

/** Registers all loaded subclasses of Error. JavaScript cannot list them, but the in-process inspector can. */
async function searchHeap(): Promise<void> {
  const session = new (await import('node:inspector')).Session();
  const global = runInThisContext('globalThis') as object;
  const receiver = Symbol.for('penstock.errorClasses');
  Reflect.set(global, receiver, (objects: object[]) =>
    objects.forEach((each) => orElse(() => register(each), undefined)),
  );
  try {
    session.connect();
    // A session on its own thread responds synchronously.
    session.post('Runtime.evaluate', { expression: 'Error.prototype' }, (error, base) => {
      if (error) return;
      session.post('Runtime.queryObjects', { prototypeObjectId: base.result.objectId! }, (failure, found) => {
        const functionDeclaration = `function () { globalThis[Symbol.for('${receiver.description}')](this); }`;
        if (!failure) session.post('Runtime.callFunctionOn', { objectId: found.objects.objectId, functionDeclaration });
      });
    });
  } finally {
    session.disconnect();
    Reflect.deleteProperty(global, receiver);
  }
}

/** The prototypes with this source or, after a change of the code, with this name. */
async function find(id: ClassId): Promise<object[]> {
  const matching = (anySource: boolean): object[] =>
    (known.get(id[0]) ?? []).flatMap((each) =>
      anySource || each.checksum === id[1] ? (each.prototype.deref() ?? []) : [],
    );
  if (id[0] === 'Error' && [0, ids.get(Error.prototype)![1]].includes(id[1])) return [Error.prototype];
  if (matching(false).length === 0) {
    // Without the inspector, the class counts as missing.
    if (!searches.has(id.join()))
      searches.set(
        id.join(),
        searchHeap().catch(() => undefined),
      );
    await searches.get(id.join());
  }
  return matching(matching(false).length === 0);
}

/** Gives `error` the nearest class of `chain` that exists. Calls `onGuess` if that may not be the original class. */
export async function restoreClass(error: object, chain: ClassId[], onGuess: () => void): Promise<void> {
  const missing: string[] = [];
  for (const id of chain) {
    const found = await find(id);
    if (found.length !== 1) onGuess();
    if (found.length > 0) {
      Object.setPrototypeOf(error, found.at(-1)!);
      break;
    }
    missing.push(id[0]);
  }
  if (chain.every(([name]) => name in globalThis)) return;
  restored.set(error, { chain, missing, onGuess });
  instanceofExtended ||= Reflect.defineProperty(Error, Symbol.hasInstance, {
    value: hasInstance,
    configurable: true,
    writable: true,
  });
}

/** Subclasses of Error inherit this. It differs from the standard only for restored errors. */
function hasInstance(this: { prototype: object }, value: object): boolean {
  if (Function.prototype[Symbol.hasInstance].call(this, value)) return true;
  const stored = restored.get(value);
  const id = stored && register(this.prototype);
  if (!stored || !id?.[0]) return false;
  const at = stored.chain.findIndex(
    ([name, sum]) => name === id[0] && (sum === id[1] || stored.missing.includes(name)),
  );
  if (at === 0) Reflect.setPrototypeOf(value, this.prototype);
  if (at >= 0) stored.onGuess();
  return at >= 0;
}
