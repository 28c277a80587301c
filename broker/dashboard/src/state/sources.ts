// Whether the menu offers Sources, which most installations never use. This is not polled.
import { call } from '../api/connect';
import { Loader } from './load';

export const sourcesUsed = new Loader<boolean>({
  async load({ signal, before }) {
    if (before) return true;
    const [{ sources }, { cursors }] = await Promise.all([
      call('SourceService/ListSources', { pageSize: 1 }, signal),
      call('SourceService/ListCursors', { pageSize: 1 }, signal),
    ]);
    return !!(sources ?? cursors);
  },
});
