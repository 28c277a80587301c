// Shows a payload, result or checkpoint. Whatever its content type says, it is never more than text.
import type { ComponentChildren } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { bytesOf } from '../api/values';
import { hexDump, indentJson, textOf } from '../text/content';
import { size } from '../text/format';
import { Card, Choice } from './bits';
import { CopyButton } from './copy_button';

const charactersShown = 100_000;
const hexBytesShown = 4096;

function save(bytes: Uint8Array<ArrayBuffer>, name: string): void {
  const link = document.createElement('a');
  link.href = URL.createObjectURL(new Blob([bytes], { type: 'application/octet-stream' }));
  link.download = name;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
}

interface Props {
  title: string;
  base64: string | undefined;
  contentType?: string;
  fileName: string;
  tools?: ComponentChildren;
}

export function Content({ title, base64, contentType, fileName, tools }: Props) {
  const [chosen, choose] = useState('');
  const { bytes, original, forms } = useMemo(() => {
    const bytes = bytesOf(base64);
    const text = textOf(bytes);
    const all = { JSON: text && indentJson(text), Text: text, Hex: hexDump(bytes.subarray(0, hexBytesShown)) };
    return {
      bytes,
      original: text,
      forms: Object.entries(all).filter((entry): entry is [string, string] => !!entry[1]),
    };
  }, [base64]);
  const [form, text] = forms.find(([name]) => name === chosen) ?? forms[0] ?? [];
  if (form === undefined) {
    return (
      <Card title={title}>
        <p class="muted">Empty.</p>
      </Card>
    );
  }
  const whole = text ?? '';
  const cut = form === 'Hex' ? bytes.length > hexBytesShown : whole.length > charactersShown;
  return (
    <Card
      title={title}
      tools={
        <>
          {tools}
          {forms.length > 1 && (
            <Choice
              label={`${title} format`}
              options={forms.map(([name]) => [name, name])}
              value={form}
              onChoose={choose}
            />
          )}
          <CopyButton text={original ?? base64 ?? ''} label={original ? 'Copy' : 'Copy as Base64'} />
          <button type="button" onClick={() => save(bytes, fileName)}>
            Download
          </button>
        </>
      }
    >
      <pre tabIndex={0} class={form === 'Hex' ? 'unwrapped' : undefined}>
        {whole.slice(0, charactersShown)}
      </pre>
      <small>
        {[size(bytes.length), contentType, cut && 'truncated; download to see everything'].filter(Boolean).join(' · ')}
      </small>
    </Card>
  );
}
