import { tmpdir } from 'node:os';
import { createScratch } from '../archive/scratch.ts';
import { WardenError } from '../errors.ts';
import type { Scratch } from '../mvcc/scratch.ts';

/** Falls back to the system's temporary directory if the configured directory is not writable. */
export function inspectScratch(directory: string | undefined, options: { readonly encrypted: boolean }): Scratch {
  const fallback = createScratch(tmpdir(), options);
  if (directory === undefined) return fallback;
  const preferred = createScratch(directory, options);
  return {
    create: () =>
      preferred.create().catch((error: unknown) => {
        if (error instanceof WardenError && error.code === 'disk-failed') return fallback.create();
        throw error;
      }),
  };
}
