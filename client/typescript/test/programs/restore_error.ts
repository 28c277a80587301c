// Without an argument, prints the snapshot of an error. With one, restores it and prints what a catch block would see.
import { inherits } from 'node:util';
import { registerErrors, RetryError } from '../../src/index';
import { restoreError, takeSnapshot } from '../../src/steps/failures/snapshot';

class HttpError extends RetryError {
  readonly #status = 404;
  get status(): number {
    return this.#status;
  }
  isMissing(): boolean {
    return this.status === 404;
  }
}
const namesake = Object.defineProperty(class extends Error {}, 'name', { value: 'HttpError' });
function OldStyle(): void {}
inherits(OldStyle, Error);
const importLate = () => class Late extends Error {};

registerErrors(HttpError, OldStyle as never);

if (process.argv[2] === undefined) {
  const members = [new HttpError('gone'), Object.create(OldStyle.prototype), new (importLate())()];
  const { data, contentType } = takeSnapshot(new AggregateError(members), 50_000);
  console.log(JSON.stringify([String(data), contentType]));
} else {
  const [data, contentType] = JSON.parse(process.argv[2]);
  const error = restoreError({ result: { data: Buffer.from(data), contentType } });
  const [http, old, late] = (error as AggregateError).errors;
  const yes = [http.isMissing(), http instanceof RetryError, old instanceof OldStyle, late instanceof importLate()];
  console.log(JSON.stringify({ yes, no: [http instanceof namesake, late instanceof HttpError] }));
}
