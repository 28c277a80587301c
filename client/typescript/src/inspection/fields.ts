// Finds the fields of its payload that a handler reads.
import { codeOf, listItems } from './source';

/** Undefined stands for a value that is used as a whole, or in a way that is not understood. */
export type Fields = Map<string, Fields> | undefined;
type Path = string[];

export function fieldsReadBy(handler: object): Fields {
  const code = codeOf(handler);
  const [head = '', bare] = /^(?:async\s+)?([\w$]+)\s*=>|^[\w$\s]*\(/.exec(code) ?? [];
  if (head === '' || /\barguments\b/.test(code)) return undefined;
  const parameter = bare ?? listItems(code.slice(head.length))[0]!;
  const body = code.slice(head.length + (bare === undefined ? parameter.length : 0));
  const name = /^\s*(\w+)\s*(=|$)/.exec(parameter)?.[1];
  return toFields(name === undefined ? pathsOfPattern(parameter) : pathsOfVariable(name, body));
}

function pathsOfPattern(pattern: string): Path[] {
  if (!pattern.trim().startsWith('{')) return [[]];
  const properties = listItems(pattern.trim().slice(1)).filter((item) => item.trim() !== '');
  return properties.flatMap((property) => {
    const [, name, target = ''] = /^\s*([\w$]+)\s*(?::([^]*)|=|$)/.exec(property) ?? [];
    return name === undefined ? [[]] : pathsOfPattern(target).map((path) => [name, ...path]);
  });
}

function pathsOfVariable(name: string, body: string): Path[] {
  const uses = new RegExp(
    String.raw`(?<![\w$]|[^.]\.)${name}(?![\w$])((?:\s*\??\.[\p{ID_Continue}$]+)*)(\s*\()?`,
    'gu',
  );
  return [...body.matchAll(uses)].flatMap(({ 1: members = '', 2: call, index }) => {
    const path = members.match(/[^\s?.]+/g) ?? [];
    if (call !== undefined) return [path.slice(0, -1)];
    const pattern = /\b(?:const|let|var)\s*(\{(?:[^{}]|\{[^{}]*\})*\})\s*=\s*$/.exec(body.slice(0, index))?.[1] ?? '';
    const isComplete = /^\s*[;\n]/.test(body.slice(index + name.length + members.length));
    return pathsOfPattern(isComplete ? pattern : '').map((rest) => [...path, ...rest]);
  });
}

function toFields(paths: Path[]): Fields {
  if (paths.length === 0 || paths.some((path) => path.length === 0)) return undefined;
  const below = (name: string): Path[] => paths.filter(([first]) => first === name).map((path) => path.slice(1));
  return new Map([...new Set(paths.map(([first]) => first!))].map((name) => [name, toFields(below(name))]));
}
