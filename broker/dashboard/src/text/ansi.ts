// Terminal escape sequences in errors and logs. Bold and the basic colors are kept; everything else is dropped.

// Control sequences (possibly truncated), operating system commands such as hyperlinks, and short escapes.
// eslint-disable-next-line no-control-regex
const sequence = /(\x1b(?:\[[0-?]*[ -/]*[@-~]?|\][^\x07\x1b\n]*(?:\x07|\x1b\\)?|[ -/]*[0-~]?))/g;
const colors = ['gray', 'red', 'green', 'yellow', 'blue', 'magenta', 'cyan'];

export interface StyledText {
  text: string;
  color?: string;
  bold?: boolean;
}
type Style = Omit<StyledText, 'text'>;

export const stripAnsi = (text: string): string => text.replace(sequence, '');

function applyCodes({ color, bold }: Style, codes: number[]): Style {
  for (let at = 0; at < codes.length; at++) {
    const code = codes[at] ?? 0;
    if (code === 0) [color, bold] = [undefined, false];
    if (code === 1 || code === 22) bold = code === 1;
    if ((code >= 30 && code <= 39) || (code >= 90 && code <= 97)) color = colors[code % 10];
    // Skip the arguments of 256-color and RGB codes.
    if (code === 38 || code === 48 || code === 58) at += codes[at + 1] === 5 ? 2 : 4;
  }
  return { color, bold };
}

export function parseAnsi(text: string): StyledText[] {
  let style: Style = {};
  return text.split(sequence).flatMap((piece, at) => {
    if (at % 2 === 0) return piece ? [{ text: piece, ...style }] : [];
    const codes = /^.\[([\d;]*)m$/.exec(piece)?.[1];
    if (codes !== undefined) style = applyCodes(style, codes.split(';').map(Number));
    return [];
  });
}
