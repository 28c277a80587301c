import { codeOf, enclosed } from './source';

const waitingStep = /\bstep\.(sleep|waitForSignal|call|map|select)\(/;
const release = /(release|unlock|dispose|rollback|disconnect|destroy|close|\.end\b)\w*\(/i;

/** Whether a `finally` block around a waiting step releases something without using a step. */
export function releasesAfterWait(handler: object): boolean {
  const code = codeOf(handler);
  return [...code.matchAll(/\btry\s*(?=\{)/g)].some(({ 0: keyword, index }) => {
    let at = index + keyword.length;
    const block = (head: RegExp): string => {
      const start = head.exec(code.slice(at))?.[0];
      if (start === undefined) return '';
      const inside = enclosed(code, at + start.length - 1);
      at += start.length + inside.length + 1;
      return inside;
    };
    const guarded = block(/^\{/) + block(/^\s*catch\s*(\([^)]*\))?\s*\{/);
    const cleanup = block(/^\s*finally\s*\{/);
    return waitingStep.test(guarded) && release.test(cleanup) && !/\bstep\b/.test(cleanup);
  });
}
