// The Connect protocol with JSON. Addresses are relative, so the page works behind any path prefix.
import type { Calls, Streams } from '../gen/api';

/** The reason of an error from an authenticating proxy. The request did not reach the broker. */
export const proxyRejected = 'PROXY_REJECTED';

export class CallError extends Error {
  constructor(
    /** A status code in small letters, such as "not_found". */
    readonly code: string,
    message: string,
    /** The reason in the error's ErrorInfo, or `proxyRejected`. */
    readonly reason = '',
  ) {
    super(message);
  }

  /** Nobody answered, so asking again may help, and a change may or may not have been made. */
  get away(): boolean {
    return this.code === 'unavailable' || this.code === 'deadline_exceeded';
  }

  /** A host that is not in web.hosts is served only with a token. */
  get needsSignIn(): boolean {
    return this.code === 'unauthenticated' || this.reason === 'HOST_NOT_ALLOWED';
  }
}

export function asCallError(error: unknown): CallError {
  if (error instanceof CallError) return error;
  return new CallError('unknown', error instanceof Error ? error.message : String(error));
}

interface WireError {
  code?: string;
  message?: string;
  details?: { debug?: { reason?: string } }[];
}

const connectCodes = new Set(
  `canceled unknown invalid_argument deadline_exceeded not_found already_exists permission_denied resource_exhausted
  failed_precondition aborted out_of_range unimplemented internal unavailable data_loss unauthenticated`.split(/\s+/),
);

const fromWire = ({ code = 'unknown', message = code, details }: WireError) =>
  new CallError(code, message, details?.find(({ debug }) => debug?.reason)?.debug?.reason);

const noAnswer = () => new CallError('unavailable', 'the broker is not responding');

const rejectedByProxy = () =>
  new CallError('unauthenticated', 'the proxy rejected the request; your session may have expired', proxyRejected);

/** The page's directory. It omits "user:password@", which fetch rejects. */
export const baseUrl = (): string => new URL('.', location.origin + location.pathname).href;

/** Never sets Authorization: that header belongs to the proxy, if there is one. */
export async function send(path: string, init: RequestInit): Promise<Response> {
  const headers = new Headers(init.headers);
  headers.set('Penstock-Client', 'dashboard');
  const response = await fetch(baseUrl() + path, {
    ...init,
    headers,
    // A redirect to a login page on another site would be indistinguishable from a network error.
    redirect: 'manual',
  }).catch(() => {
    throw noAnswer();
  });
  const isLoginPage = response.ok && response.headers.get('Content-Type')?.startsWith('text/html');
  if (response.type === 'opaqueredirect' || isLoginPage) throw rejectedByProxy();
  if (response.ok) return response;
  const error = (await response.json().catch(() => null)) as WireError | null;
  if (error?.code && connectCodes.has(error.code)) throw fromWire(error);
  const { status } = response;
  if ([401, 403, 511].includes(status)) throw rejectedByProxy();
  if (status >= 500) throw new CallError('unavailable', `the broker is not responding (HTTP ${status})`);
  throw new CallError('unknown', `unexpected response (HTTP ${status}); check the proxy configuration and web.url`);
}

export const postJson = (path: string, body: object): Promise<Response> =>
  send(path, { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(body) });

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
    const end =
      bytes.length < envelopeBytes
        ? Infinity
        : envelopeBytes + new DataView(bytes.buffer, bytes.byteOffset).getUint32(1);
    if (bytes.length < end) {
      const chunk = await reader?.read().catch(() => undefined);
      if (!chunk?.value) throw noAnswer();
      const joined = new Uint8Array(bytes.length + chunk.value.length);
      joined.set(bytes);
      joined.set(chunk.value, bytes.length);
      bytes = joined;
      continue;
    }
    const value: unknown = JSON.parse(new TextDecoder().decode(bytes.subarray(envelopeBytes, end)));
    if ((bytes[0] ?? 0) & endOfStream) {
      const { error } = value as { error?: WireError };
      if (error) throw fromWire(error);
      return;
    }
    yield value as Streams[M]['response'];
    bytes = bytes.subarray(end);
  }
}
