// Without an argument, prints the snapshot of an error. With one, restores it and prints what a catch block would see.
import { inherits } from 'node:util';
import { RetryError } from '../../src/index';
import { restoreFailure, takeSnapshot } from '../../src/steps/failures/snapshot';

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

if (process.argv[2] === undefined) {
  const members = [new HttpError('gone'), Object.create(OldStyle.prototype), new (importLate())()];
  const { data, contentType } = takeSnapshot(new AggregateError(members), 50_000);
  console.log(JSON.stringify([String(data), contentType]));
} else {
  const [data, contentType] = JSON.parse(process.argv[2]);
  void restoreFailure({ result: { data: Buffer.from(data), contentType } }).then(({ error }) => {
    const [http, old, late] = (error as AggregateError).errors;
    const yes = [
      http.isMissing(),
      http.constructor === HttpError,
      old instanceof OldStyle,
      late instanceof importLate(),
    ];
    console.log(JSON.stringify({ yes, no: [http instanceof namesake, late instanceof HttpError] }));
  });
}
