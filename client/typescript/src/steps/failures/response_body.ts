// The error of a `fetch` often has a Response whose body the handler reads. This copies that body for replays.
import { performance, settlesWithin } from '../../timers';
import { orElse } from '../../worker/error_report';

const bytesMax = 64 << 10;
const patience = 1000;

export const responseBodies = new WeakMap<object, string>();

function isUnreadResponse(value: unknown): value is Response {
  return Object.prototype.toString.call(value) === '[object Response]' && !(value as Response).bodyUsed;
}

/** Leaves out a body that is too large, too slow or unreadable. */
export async function copyResponseBody(thrown: unknown): Promise<void> {
  const error = thrown as { response?: unknown; cause?: unknown };
  const response = orElse(() => [thrown, error.response, error.cause].find(isUnreadResponse), undefined);
  const reader = orElse(() => response?.clone().body?.getReader(), undefined);
  if (response === undefined || reader === undefined) return;
  const deadline = performance.now() + patience;
  for (let bytes = Buffer.alloc(0); bytes.length <= bytesMax;) {
    const next = reader.read().catch(() => undefined);
    const chunk = (await settlesWithin(next, deadline - performance.now())) ? await next : undefined;
    if (chunk?.done) responseBodies.set(response, new TextDecoder().decode(bytes));
    if (!ArrayBuffer.isView(chunk?.value)) break;
    bytes = Buffer.concat([bytes, chunk.value as Uint8Array]);
  }
  // The handler gets a stream's error when it reads the original.
  reader.cancel().catch(() => undefined);
}

export function restoreResponseBody(response: object, body: string): void {
  const text = (): Promise<string> => Promise.resolve(body);
  Object.defineProperties(response, {
    text: { value: text },
    json: { value: async (): Promise<unknown> => JSON.parse(await text()) },
    clone: { value: () => response },
  });
}
