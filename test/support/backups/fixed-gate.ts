import type { UploadOptions } from '../../../src/changes/recorder/uploads.ts';

/** The gate of a change log that encrypts for these recipients. Without any, every store gets plain data. */
export function fixedGate(recipients: readonly string[] = []): UploadOptions['gate'] {
  return { readRecipients: async () => recipients, admitPlainData: async () => {} };
}
