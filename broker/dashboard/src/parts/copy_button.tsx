import { useEffect, useState } from 'preact/hooks';

const feedbackMs = 3000;

async function copy(text: string): Promise<boolean> {
  try {
    await navigator.clipboard.writeText(text);
    return true;
  } catch {
    // The Clipboard API is unavailable over plain HTTP, except on localhost.
    const fill = (event: ClipboardEvent) => {
      event.clipboardData?.setData('text/plain', text);
      event.preventDefault();
    };
    document.addEventListener('copy', fill);
    // eslint-disable-next-line @typescript-eslint/no-deprecated
    const copied = document.execCommand('copy');
    document.removeEventListener('copy', fill);
    return copied;
  }
}

export function CopyButton({ text, label = 'Copy' }: { text: string; label?: string }) {
  const [feedback, setFeedback] = useState('');
  useEffect(() => {
    const timer = setTimeout(() => setFeedback(''), feedbackMs);
    return () => clearTimeout(timer);
  }, [feedback]);
  return (
    <button
      type="button"
      aria-live="polite"
      onClick={() => void copy(text).then((copied) => setFeedback(copied ? 'Copied' : 'Copy failed'))}
    >
      {feedback || label}
    </button>
  );
}
