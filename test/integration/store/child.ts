/**
 * Performs one write in a separate process, which can be killed or given its own disk. The only argument is an {@link
 * Order} as JSON. If the process survives, it prints a {@link Report} as JSON.
 */
import { mkdirSync, statfsSync, writeFileSync } from 'node:fs';
import { flushCompileCache } from 'node:module';
import { dirname, join } from 'node:path';
import type { StoreConfig } from '../../../src/config/types.ts';
import { WardenError } from '../../../src/errors.ts';
import { openStore } from '../../../src/store/stores.ts';
import { temporaryName } from '../../../src/disk/temporary-files.ts';
import { silentLogger } from '../../../src/telemetry/logger.ts';
import { seeded } from '../../support/random.ts';
import { completeSpool } from './test-spool.ts';

/** No state is kept between operations. */
const NO_STATE = '/dev/null/state';

export interface StoreOperation {
  /** The configuration has no secrets, because they cannot be serialized as JSON. */
  readonly store: StoreConfig;
  readonly accessKey?: string;
  readonly secretKey?: string;
  readonly how: 'check' | 'put' | 'upload';
  readonly key: string;
  readonly bytes: number;
  /** The spool directory defaults to that of the store. */
  readonly spoolDirectory?: string;
  /** Fills the disk first, until only this many bytes are free. */
  readonly leaveFree?: number;
  readonly umask?: number;
}

export type Report = { readonly ok: true } | { readonly ok: false; readonly code: string; readonly message: string };

/** Returns the content that an operation of this length writes. */
export function contentOf(bytes: number): Buffer {
  return seeded(bytes).fill(Buffer.alloc(bytes));
}

if (import.meta.main) {
  process.stdout.write(JSON.stringify(await runInProcess(JSON.parse(process.argv[2] ?? '') as StoreOperation)));
}

/** Runs the operation in the calling process. */
export function runInProcess(operation: StoreOperation): Promise<Report> {
  return perform(operation).then(
    (): Report => ({ ok: true }),
    (error: unknown): Report => ({ ok: false, code: error instanceof WardenError ? error.code : 'none', message: String(error) }),
  );
}

async function perform(operation: StoreOperation): Promise<void> {
  if (operation.umask !== undefined) process.umask(operation.umask);
  const { signal } = new AbortController();
  const store = await openStore(configOf(operation), { logger: silentLogger, stateDir: NO_STATE });
  // Node saves its compile cache on exit, which a killed process never reaches.
  flushCompileCache();
  if (operation.how === 'check') {
    await store.check(operation.bytes, { signal });
    return;
  }
  await store.check(0, { signal });
  const content = contentOf(operation.bytes);
  const spoolPath = join(operation.spoolDirectory ?? store.spoolDirectory ?? '/nowhere', temporaryName());
  const source = operation.how === 'upload' ? completeSpool(spoolPath, content) : undefined;
  if (operation.leaveFree !== undefined && operation.store.type === 'local') fillDisk(operation.store.path, operation.leaveFree);
  if (source === undefined) await store.put(operation.key, content, { signal });
  else await store.upload(operation.key, source, { signal });
  await store.close();
}

function configOf(operation: StoreOperation): StoreConfig {
  if (operation.store.type === 'local' || operation.store.type === 'gs') return operation.store;
  const { accessKey = '', secretKey = '' } = operation;
  if (operation.store.type === 'azure') return { ...operation.store, accountKey: { origin: 'test', read: () => secretKey } };
  return {
    ...operation.store,
    accessKeyId: { origin: 'test', read: () => accessKey },
    secretAccessKey: { origin: 'test', read: () => secretKey },
  };
}

function fillDisk(path: string, leave: number): void {
  mkdirSync(dirname(path), { recursive: true });
  const { bavail, bsize } = statfsSync(path);
  // tmpfs does not count the directory entry of the ballast file.
  writeFileSync(join(path, 'ballast'), Buffer.alloc(Math.max(0, bavail * bsize - leave)));
}
