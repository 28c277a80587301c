// Finds the method of a generic call by its name.
import { invalidField } from '../errors';
import { schema } from '../gen/schema';
import type { Method } from '../wire';
import { decodeMessage, encodeMessage } from './messages';
import type { JsonObject, JsonRequest } from './types';

export function findUnaryMethod(name: string): Method<JsonRequest, JsonObject> & { idempotent: boolean } {
  const key = /^\/?(?:penstock\.v1\.)?(\w+[./]\w+)$/.exec(name)?.[1]?.replace('.', '/') ?? '';
  const method = schema.methods[key];
  if (method === undefined) {
    throw invalidField('method', `unknown method '${name}'; expected a name such as 'AdminService.ListQueues'`);
  }
  if (method === 'streaming') {
    throw invalidField('method', `'${name}' is a streaming method; only unary methods can be called`);
  }
  return {
    path: `/penstock.v1.${key}`,
    idempotent: method.idempotent,
    encode: (w, request) => encodeMessage(w, method.request, request, ''),
    decode: (r, end) => decodeMessage(r, method.response, end),
  };
}
