// Reads the caller's rules, to hide what the broker would refuse. The broker alone decides.
import type { AccessRule } from '../gen/api';

export type Right = 'submit' | 'signal' | 'enqueue' | 'read' | 'read-payloads' | 'operate' | 'administer';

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

// A rule lists the permissions that it implies, except for the two parts of enqueue.
export const grants = ({ rights = [] }: AccessRule, right: Right): boolean =>
  rights.includes(right) || ((right === 'submit' || right === 'signal') && rights.includes('enqueue'));

export const allows = (rules: AccessRule[], right: Right, queue: string): boolean =>
  rules.some((rule) => grants(rule, right) && rule.queues?.some((pattern) => fits(pattern, queue)));
