// The Connect protocol with JSON. Addresses are relative, so the page works behind any path prefix.
import type { Calls, Streams } from '../gen/api';

export class CallError extends Error {
  constructor(
    /** A status code in small letters, such as "not_found". */
    readonly code: string,
    message: string,
  ) {
    super(message);
  }

  /** Nobody answered, so asking again may help, and a change may or may not have been made. */
  get away(): boolean {
    return this.code === 'unavailable' || this.code === 'deadline_exceeded';
  }
}

export function asCallError(error: unknown): CallError {
  if (error instanceof CallError) return error;
  return new CallError('unknown', error instanceof Error ? error.message : String(error));
}

interface WireError {
  code?: string;
  message?: string;
}

const noAnswer = () => new CallError('unavailable', 'the broker does not answer');

export async function send(path: string, init: RequestInit): Promise<Response> {
  const response = await fetch(path, init).catch(() => {
    throw noAnswer();
  });
  if (response.ok) return response;
  const error = (await response.json().catch(() => null)) as WireError | null;
  if (error?.code) throw new CallError(error.code, error.message ?? error.code);
  // A proxy answered in the broker's place.
  throw new CallError(response.status >= 500 ? 'unavailable' : 'unknown', `the answer was HTTP ${response.status}`);
}

/** The signals of loads that only repeat an earlier one. Their calls may share an answer with other open pages. */
export const repeatedLoads = new WeakSet<AbortSignal>();

export async function call<M extends keyof Calls>(
  method: M,
  request: Calls[M]['request'],
  signal?: AbortSignal,
): Promise<Calls[M]['response']> {
  const response = await send(`penstock.v1.${method}`, {
    method: 'POST',
    headers: {
      'Content-Type': 'application/json',
      'Connect-Protocol-Version': '1',
      ...(signal && repeatedLoads.has(signal) && { 'Cache-Control': 'max-age=1' }),
    },
    body: JSON.stringify(request),
    signal,
  });
  return (await response.json().catch(() => {
    throw noAnswer();
  })) as Calls[M]['response'];
}

// Each message of a stream has a byte of flags and four bytes of length before it.
const envelopeBytes = 5;
const endOfStream = 2;

export async function* stream<M extends keyof Streams>(
  method: M,
  request: Streams[M]['request'],
  signal?: AbortSignal,
): AsyncGenerator<Streams[M]['response']> {
  const message = new TextEncoder().encode(JSON.stringify(request));
  const body = new Uint8Array(envelopeBytes + message.length);
  new DataView(body.buffer).setUint32(1, message.length);
  body.set(message, envelopeBytes);
  const response = await send(`penstock.v1.${method}`, {
    method: 'POST',
    headers: { 'Content-Type': 'application/connect+json', 'Connect-Protocol-Version': '1' },
    body,
    signal,
  });
  const reader = response.body?.getReader();
  let bytes = new Uint8Array();
  for (;;) {
    const end = bytes.length < envelopeBytes ? Infinity : envelopeBytes + new DataView(bytes.buffer).getUint32(1);
    if (bytes.length < end) {
      const chunk = await reader?.read().catch(() => undefined);
      if (!chunk?.value) throw noAnswer();
      bytes = Uint8Array.from([...bytes, ...chunk.value]);
      continue;
    }
    const value: unknown = JSON.parse(new TextDecoder().decode(bytes.subarray(envelopeBytes, end)));
    if ((bytes[0] ?? 0) & endOfStream) {
      const { error } = value as { error?: WireError };
      if (error) throw new CallError(error.code ?? 'unknown', error.message ?? 'the call failed');
      return;
    }
    yield value as Streams[M]['response'];
    bytes = bytes.slice(end);
  }
}
