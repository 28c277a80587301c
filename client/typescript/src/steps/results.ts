// Decodes the stored values of steps.
import type { StepValue } from '../gen/messages';
import { decodeValue, type AnyCodec } from '../payload';
import { unavailableType } from '../unavailable_result';
import { noBytes } from '../wire';
import { reportError } from '../worker/error_report';
import { mismatch, WorkflowStopped } from './errors';
import { ApplicationError } from './operation';

export function decodeResult(step: string, value: StepValue | undefined, codec?: AnyCodec): unknown {
  if (value?.contentType === unavailableType) {
    const remedy = `run the step again with \`penstock workflow retry ID --from ${step}\``;
    throw new WorkflowStopped('mismatch', step, `a child completed, but its result is unavailable; ${remedy}`);
  }
  try {
    return decodeValue(value?.data ?? noBytes, value?.contentType ?? '', codec, 'result');
  } catch (cause) {
    throw mismatch(step, `its stored result cannot be decoded: ${reportError(cause, 512).message}`, { cause });
  }
}

/** Anyone may have sent the value, so the handler can catch the error. */
export function decodeSignal(value: StepValue | undefined): unknown {
  try {
    return decodeValue(value?.data ?? noBytes, value?.contentType ?? '', undefined, 'signal');
  } catch (cause) {
    throw new ApplicationError(cause);
  }
}
