import { bytesOf } from '../api/values';
import { textOf } from '../text/content';
import { size } from '../text/format';

const bytesShown = 200;

/** The start of a value of `total` bytes, for a table cell. */
export function BytesPreview({ base64 = '', total }: { base64: string | undefined; total: number }) {
  const bytes = bytesOf(base64.slice(0, 4 * bytesShown)).subarray(0, bytesShown);
  const truncated = bytes.length < total;
  const text = textOf(bytes, truncated);
  if (text === undefined) return <small>Binary, {size(total)}</small>;
  const preview = text + (truncated ? '…' : '');
  return (
    <code class="clipped" title={preview}>
      {preview}
    </code>
  );
}
