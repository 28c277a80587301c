// Converts the response of GetWorkflow.
import { PenstockError } from '../errors';
import type * as api from '../gen/messages';
import { decodeValue, type Codec, type Codecs } from '../payload';
import type { WorkflowStatus } from './types';

export function toStatus(response: api.GetWorkflowResponse, codecs: Codecs | undefined): WorkflowStatus {
  const { steps, unreadSignals } = response;
  for (const { value, kind, type } of steps) addDecoder(value, kind === 'call' ? codecs?.[type]?.result : undefined);
  for (const { value } of unreadSignals) addDecoder(value, undefined);
  return response as unknown as WorkflowStatus;
}

/** The method is not enumerable, so that the status can be logged and cloned. */
function addDecoder(view: api.ValueView | undefined, codec: Codec | undefined): void {
  if (view !== undefined) Object.defineProperty(view, 'decode', { value: () => decode(view, codec) });
}

function decode({ extent, data, contentType }: api.ValueView, codec: Codec | undefined): unknown {
  if (extent === 'complete') return decodeValue(data, contentType, codec, 'result');
  if (extent === 'withheld')
    throw new PenstockError('PERMISSION_DENIED', 'the value requires the read-payloads permission');
  if (extent === 'preview')
    throw new PenstockError('FAILED_PRECONDITION', 'the value is only a preview; request its step to get all of it');
  throw new PenstockError('FAILED_PRECONDITION', 'the broker has not retained the whole value');
}
