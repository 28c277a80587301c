// Writes `penstock` lines that can be pasted into a shell.

/** An option without a value is `true`. One that is empty, false or undefined is left out. An array repeats it. */
export type Options = Record<string, string | string[] | boolean | undefined>;

/** For updates, where an empty value clears a field. */
export const keepingEmpty = (values: Record<string, string | undefined>): Options =>
  Object.fromEntries(Object.entries(values).map(([name, value]) => [name, value === '' ? [''] : value]));

// A terminal acts on control characters as they are pasted, and invisible ones could disguise a line.
const unseen = /[\p{Cc}\p{Cf}\u2028\u2029]/u;

export function quote(word: string): string {
  if (/^[\w@%+:,./-][\w@%+=:,./-]*$/.test(word)) return word;
  if (!unseen.test(word)) return `'${word.replaceAll("'", `'\\''`)}'`;
  const hex = (text: string) =>
    [...new TextEncoder().encode(text)].map((byte) => `\\x${byte.toString(16).padStart(2, '0')}`).join('');
  const escape = (character: string) => (character === '\n' ? '\\n' : hex(character));
  return `$'${word.replace(/[\\']/g, '\\$&').replace(new RegExp(unseen, 'gu'), escape)}'`;
}

export function command(name: string, operands: (string | undefined)[] = [], options: Options = {}): string {
  const flags = Object.entries(options).flatMap(([option, value]) => {
    if (!value) return [];
    if (value === true) return [`--${option}`];
    return [value].flat().map((one) => `--${option}${one.startsWith('-') ? '=' : ' '}${quote(one)}`);
  });
  const given = operands.filter((operand): operand is string => !!operand);
  const words = given.map(quote);
  // An operand that begins with a dash would be taken for an option.
  const rest = given.some((operand) => operand.startsWith('-')) ? [...flags, '--', ...words] : [...words, ...flags];
  return ['penstock', name, ...rest].join(' ');
}
