import { baseUrl, proxyRejected, type CallError } from '../api/connect';
import { Copyable } from '../parts/bits';
import { EnvironmentBadge } from '../parts/environment';
import { sentence } from '../text/format';

/** Replaces the dashboard while the broker cannot be used at this address, and says what to do. */
export function ConnectionError({ error }: { error: CallError }) {
  const expired = error.reason === proxyRejected;
  return (
    <main class="alone">
      <div class="card stack">
        <h1>{expired ? 'Proxy session expired' : 'Cannot connect to Penstock'}</h1>
        <EnvironmentBadge />
        <p class="note bad" role="alert">
          {expired
            ? 'The proxy in front of Penstock rejected the request. Reload the page to sign in again.'
            : sentence(error.message)}
        </p>
        {error.reason === 'ORIGIN_NOT_ALLOWED' && (
          <div>
            <small>To use the dashboard at this address, restart the broker with:</small>
            <Copyable text={`--web.url ${baseUrl()}`} />
          </div>
        )}
        <button type="button" class="main" onClick={() => location.reload()}>
          Reload
        </button>
      </div>
    </main>
  );
}
