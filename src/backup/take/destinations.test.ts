import { beforeEach, expect, test, vi } from 'vitest';
import { memoryStore } from '../../../test/support/stores/memory-store.ts';
import type { Config } from '../../config/types.ts';
import { type ErrorCode, errorDetails, WardenError } from '../../errors.ts';
import type { GrowingFile } from '../../store/types.ts';
import { currentWorkingStores } from '../../disk/disk-timeout.ts';
import { silentLogger } from '../../telemetry/logger.ts';
import { AllStoresFailed, Destinations, retryAfterSpoolFailure } from './destinations.ts';
import { upload } from './uploads.ts';

const { signal } = new AbortController();
const context = { config: {} as Config, signal };
const STALE = new WardenError('disk-failed', 'stale file handle');
const FULL = new WardenError('disk-full', 'no headroom');
const freeUpSpace = vi.fn<() => Promise<boolean>>();

beforeEach(() => void freeUpSpace.mockReset().mockResolvedValue(true));

function destinationsOf(...names: readonly string[]): Destinations {
  return new Destinations(
    names.map((name) => ({ ...memoryStore(name), spoolDirectory: `/${name}` })),
    silentLogger,
  );
}

/** Each attempt throws the next error. */
async function backUp(destinations: Destinations, ...errors: Error[]): Promise<{ spools: string[]; error: unknown }> {
  const spools: string[] = [];
  const error = await retryAfterSpoolFailure({ destinations, signal, freeUpSpace }, async () => {
    spools.push(await destinations.prepareSpool(context));
    const next = errors.shift();
    if (next !== undefined) throw next;
  }).catch((thrown: unknown) => thrown);
  return { spools, error };
}

function allFailed(codes: Readonly<Record<string, ErrorCode>>): Error {
  const errorOf = (store: string, code: ErrorCode) => errorDetails(new WardenError(code, `${store} is broken`));
  return new AllStoresFailed(Object.entries(codes).map(([store, code]) => ({ store, outcome: 'failed', error: errorOf(store, code) })));
}

test('after the spool has failed, its store is dropped with that error, and the next one holds the spool', async () => {
  const destinations = destinationsOf('nas', 'disk');
  expect(await backUp(destinations, STALE)).toEqual({ spools: ['/nas', '/disk'], error: undefined });
  expect(destinations.unavailable).toMatchObject([{ store: { name: 'nas' }, error: STALE }]);
});

test('a store that was skipped because it is slow gets the second attempt', async () => {
  const destinations = destinationsOf('nas', 'slow');
  destinations.dropSlow(['slow']);
  expect(await backUp(destinations, STALE)).toEqual({ spools: ['/nas', '/slow'], error: undefined });
});

test('there is a second attempt if the other stores could not read the finished spool', async () => {
  const destinations = destinationsOf('nas', 'disk');
  expect((await backUp(destinations, allFailed({ nas: 'store-denied', disk: 'disk-failed' }))).spools).toEqual(['/nas', '/disk']);
  expect(destinations.unavailable).toMatchObject([{ error: { code: 'store-denied', message: 'nas is broken' } }]);
});

test.each([
  ['for the only store', ['nas'], STALE],
  ['after a failure of etcd', ['nas', 'disk'], new WardenError('permission-denied', 'no role')],
  ['if the other store has its own fault', ['nas', 'disk'], allFailed({ nas: 'disk-failed', disk: 'store-denied' })],
])('there is no second attempt %s', async (_, names, error) => {
  expect(await backUp(destinationsOf(...names), error)).toEqual({ spools: ['/nas'], error });
});

test('a full store is freed up once, and then dropped', async () => {
  expect(await backUp(destinationsOf('nas', 'disk'), FULL, FULL)).toEqual({ spools: ['/nas', '/nas', '/disk'], error: undefined });
  expect(freeUpSpace).toHaveBeenCalledOnce();
});

test('a full store that cannot be freed up costs no further snapshot', async () => {
  freeUpSpace.mockResolvedValue(false);
  expect((await backUp(destinationsOf('nas', 'disk'), FULL)).spools).toEqual(['/nas', '/disk']);
});

test('there is no fourth attempt, whatever the failures were, and the error names each failed store', async () => {
  const { spools, error } = await backUp(destinationsOf('nas', 'disk', 'usb'), STALE, FULL, FULL);
  expect(spools).toEqual(['/nas', '/disk', '/disk']);
  expect(error).toMatchObject({ code: 'disk-full', message: 'no headroom; before that, the store nas failed: stale file handle' });
});

test('a store is the last working one once the upload to the other has failed', async () => {
  const bucket = { ...memoryStore('bucket'), upload: () => Promise.reject(new WardenError('store-denied', 'no key')) };
  await retryAfterSpoolFailure({ destinations: destinationsOf('nas', 'bucket'), signal }, async () => {
    expect(currentWorkingStores()?.isLast('nas')).toBe(false);
    await upload(bucket, { key: 'main/a', logger: silentLogger }, {} as GrowingFile, { signal });
    expect(currentWorkingStores()?.isLast('nas')).toBe(true);
  });
});
