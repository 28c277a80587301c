// Types do not exist at run time, so the worker learns what it can about a handler from its source.

const literalOrComment = /\/\/.*|\/\*[^]*?\*\/|'(?:\\.|[^'\\\n])*'|"(?:\\.|[^"\\\n])*"|`(?:\\.|[^`\\])*`/g;

/** The source without comments and the text of strings. The expressions in templates remain. */
export function codeOf(handler: object): string {
  return Function.prototype.toString.call(handler).replace(literalOrComment, (text) => {
    if (text.startsWith('/')) return ' ';
    if (!text.startsWith('`')) return '""';
    return `(${Array.from(text.matchAll(/\$(?=\{)/g), ({ index }) => enclosed(text, index + 1)).join()})`;
  });
}

/** Splits a list at its own commas. It ends at an unmatched closing bracket. */
export function listItems(code: string): string[] {
  const items = [''];
  let depth = 0;
  for (const letter of code) {
    if ('([{'.includes(letter)) depth++;
    else if (')]}'.includes(letter) && --depth < 0) break;
    if (letter === ',' && depth === 0) items.push('');
    else items[items.length - 1]! += letter;
  }
  return items;
}

/** The code between the bracket at `start` and its counterpart. */
export function enclosed(code: string, start: number): string {
  return listItems(code.slice(start + 1)).join();
}
