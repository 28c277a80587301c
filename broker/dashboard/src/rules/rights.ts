// Reads the caller's rules, to hide what the broker would refuse. The broker alone decides.
import type { AccessRule } from '../gen/api';

export type Right = 'enqueue' | 'read' | 'read-payloads' | 'operate' | 'administer';

/** In a pattern, * stands for any text. */
export function fits(pattern: string, name: string): boolean {
  const [first = '', ...middle] = pattern.split('*');
  const last = middle.pop();
  if (last === undefined) return pattern === name;
  if (!name.startsWith(first)) return false;
  let at = first.length;
  for (const piece of middle) {
    at = name.indexOf(piece, at);
    if (at < 0) return false;
    at += piece.length;
  }
  return name.slice(at).endsWith(last);
}

export const allows = (rules: AccessRule[], right: Right, queue: string): boolean =>
  rules.some((rule) => rule.rights?.includes(right) && rule.queues?.some((pattern) => fits(pattern, queue)));
