// The end of an output stream as text, with its restart markers applied.
import { num } from '../api/values';
import type { OutputEntry, OutputRestart } from '../gen/api';

export const maxItems = 20_000;
export const maxCharacters = 200_000;
export const maxSections = 200;

interface Item {
  position: number;
  step: string;
  text: string;
  isString: boolean;
}

/** All items of one step, or consecutive items without a step. */
export interface Section {
  position: number;
  step: string;
  text: string;
}

export class OutputTail {
  /** The number of restarts that have discarded items. */
  restarts = 0;
  private items: Item[] = [];
  private truncated: boolean;

  /** `position` is that of the last entry that was read or skipped. */
  constructor(public position: number) {
    this.truncated = position > 0;
  }

  add(entries: OutputEntry[]): void {
    for (const { position, json = '', step = '', restart } of entries) {
      this.position = num(position);
      if (restart) {
        this.discard(restart);
        continue;
      }
      // Other values are not parsed, which would round large integers.
      const isString = json.trimStart().startsWith('"');
      const text = isString ? (JSON.parse(json) as string) : `${json}\n`;
      this.truncated ||= text.length > maxCharacters;
      this.items.push({ position: this.position, step, text: text.slice(-maxCharacters), isString });
    }
    let room = maxCharacters;
    const tooLong = this.items.findLastIndex(({ text }) => (room -= text.length) < 0) + 1;
    const dropped = this.items.splice(0, Math.max(tooLong, this.items.length - maxItems));
    this.truncated ||= dropped.length > 0;
  }

  /** Grouping by step keeps the text of parallel steps apart. */
  view(): { sections: Section[]; truncated: boolean } {
    const sections: (Section & { midLine: boolean })[] = [];
    const byStep = new Map<string, (typeof sections)[number]>();
    for (const { position, step, text, isString } of this.items) {
      let section = step ? byStep.get(step) : sections.at(-1);
      if (section?.step !== step) {
        sections.push((section = { position, step, text: '', midLine: false }));
        byStep.set(step, section);
      }
      section.text += !isString && section.midLine ? `\n${text}` : text;
      if (text) section.midLine = !text.endsWith('\n');
    }
    return { sections: sections.slice(-maxSections), truncated: this.truncated || sections.length > maxSections };
  }

  private discard({ keepThrough, steps }: OutputRestart): void {
    const obsolete = new Set(steps);
    const kept = this.items.filter(({ position, step }) => (step ? !obsolete.has(step) : position <= num(keepThrough)));
    if (kept.length < this.items.length) this.restarts++;
    this.items = kept;
  }
}
