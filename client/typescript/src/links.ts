import type { Codecs } from './payload';
import type { CallOptions, Calls } from './rpc/calls';
import type { CallSettings } from './task_types';

/** What the parts of a client share. */
export interface Links {
  calls: Calls;
  codecs: Codecs | undefined;
  settings: (options: CallSettings | undefined) => CallOptions;
}
