import { WardenError } from '../errors.ts';

/** Refuses a host whose etcd only an operator can stop, configure or start. `recover` adds where the manual way is. */
export class NeedsManualSteps extends WardenError {
  /** @param hint the fix that lets the command go on, if there is one */
  constructor(message: string, hint?: string) {
    super('refused', message, { hint });
  }
}
