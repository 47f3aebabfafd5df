import { WardenError, type ErrorCode } from '../../errors.ts';

/** A fault in the change log. The hint already says what can be restored, so no older backups are suggested. */
export class ChangesError extends WardenError {
  constructor(code: ErrorCode, message: string, hint: string, cause?: unknown) {
    super(code, message, { hint, cause });
  }
}
