import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { silentLogger } from '../telemetry/logger.ts';
import { product } from '../../test/support/product.ts';
import { marksOf, readStoredTimes } from './revision-times.ts';

test('marks from backups and samples are sorted by time, and marks of other clusters are excluded', () => {
  const stored = [
    { clusterId: 'abcd', timeMs: 20, revision: 5n },
    { clusterId: 'beef', timeMs: 21, revision: 900n },
  ];
  const samples = (clusterId: string) => ({
    clusterId,
    marks: [
      { timeMs: 10, revision: 3n },
      { timeMs: 30, revision: 7n },
    ],
    sizes: [],
  });
  expect(marksOf('abcd', stored, samples('abcd')).map(({ timeMs }) => timeMs)).toEqual([10, 20, 30]);
  expect(marksOf('abcd', stored, samples('beef'))).toEqual([{ timeMs: 20, revision: 5n }]);
});

test('after a rollback, the times of the discarded revisions are ignored', () => {
  const stored = [10n, 50n, 30n, 60n].map((revision, index) => ({ clusterId: 'abcd', timeMs: index, revision }));
  const none = { clusterId: 'abcd', marks: [], sizes: [] };
  expect(marksOf('abcd', stored, none).map(({ revision }) => revision)).toEqual([10n, 30n, 60n]);
});

test('maintenance continues with a warning if the stores cannot be opened', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'warden-told-'));
  const subject = product({ directory, cluster: { endpoints: ['http://127.0.0.1:1'] } });
  const context = subject.context({ logger: silentLogger, config: { ...subject.config, stores: {} } });
  const times = await readStoredTimes(subject.config.clusters['main']!, context);
  expect(times).toEqual({ marks: [], disagreement: 'unknown', notes: [expect.stringContaining('whether a proof found different data')] });
  const stopped = AbortSignal.abort(new Error('enough'));
  await expect(readStoredTimes(subject.config.clusters['main']!, { ...context, signal: stopped })).rejects.toThrow('enough');
  rmSync(directory, { recursive: true });
});
