import type { AnyShape } from './options';
import type { Codecs } from './payload';
import type { CallOptions, Calls } from './rpc/calls';
import type { CallSettings } from './task_types';

/** What the parts of a client share. */
export interface Links {
  calls: Calls;
  codecs: Codecs | undefined;
  /** Rejects options that `known` lacks; by default all but `timeout` and `signal`. */
  settings: (options: CallSettings | undefined, known?: AnyShape) => CallOptions;
}
