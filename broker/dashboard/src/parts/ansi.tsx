import { parseAnsi } from '../text/ansi';

/** Terminal output in the colors of the theme. */
export const Ansi = ({ text }: { text: string }) =>
  parseAnsi(text).map(({ text, color, bold }, at) => (
    <span key={at} data-ansi={color}>
      {bold ? <b>{text}</b> : text}
    </span>
  ));
