// The result of an `attach`, or of an `emit` that waits or fails. Handlers often call these from callbacks without
// awaiting them, so a rejection must neither end the process nor go unnoticed.
import { scopes } from '../steps/scope';

/** `await` calls the `then` of a subclass, unlike that of a native promise. */
class ObservedPromise<Value> extends Promise<Value> {
  static override readonly [Symbol.species] = Promise;
  onSubscribe: (() => void) | undefined;

  override then<Fulfilled = Value, Rejected = never>(
    onFulfilled?: ((value: Value) => Fulfilled | PromiseLike<Fulfilled>) | null,
    onRejected?: ((reason: unknown) => Rejected | PromiseLike<Rejected>) | null,
  ): Promise<Fulfilled | Rejected> {
    this.onSubscribe?.();
    return super.then(onFulfilled, onRejected);
  }
}

export class Receipt<Value = void> {
  readonly promise: Promise<Value>;
  resolve!: (value: Value) => void;
  private rejectPromise!: (error: Error) => void;
  private subscribed = false;
  private error: Error | undefined;

  /** `onSeen` is called when an error has reached the caller. */
  constructor(private readonly onSeen: (error: Error) => void) {
    this.promise = scopes.run({}, () => {
      const promise = new ObservedPromise<Value>((resolve, rejectPromise) =>
        Object.assign(this, { resolve, rejectPromise }),
      );
      promise.catch(() => undefined);
      promise.onSubscribe = () => {
        this.subscribed = true;
        if (this.error !== undefined) onSeen(this.error);
      };
      return promise;
    });
  }

  reject(error: Error): void {
    this.error = error;
    this.rejectPromise(error);
    if (this.subscribed) this.onSeen(error);
  }
}
