// Whether the menu offers Sources, which most installations never use.
import { call } from '../api/connect';
import { Loader } from './load';

export const sourcesUsed = new Loader<boolean>({
  async load({ signal, before }) {
    if (before) return true;
    const { sources } = await call('SourceService/ListSources', { pageSize: 1 }, signal);
    return !!(sources ?? (await call('SourceService/ListCursors', { pageSize: 1 }, signal)).cursors);
  },
  every: (used) => (used ? undefined : 60_000),
});
