// @programs bbolt etcd
/** Compares the result of `bbolt check` on a file with the result of our own check. */
import { execFile } from 'node:child_process';
import { copyFileSync, readFileSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, describe, expect, test } from 'vitest';
import { openFile } from '../../../src/archive/file-access.ts';
import { openBolt } from '../../../src/boltdb/bolt.ts';
import { type CheckOptions, findDamage } from '../../../src/boltdb/check.ts';
import type { BoltFinding } from '../../../src/boltdb/errors.ts';
import { minorsUnderTest, program } from '../../../tools/programs.ts';
import { fileToDamage, PLANTED } from '../../support/database/bolt-damage.ts';
import { boltFile, type BoltFileOptions } from '../../support/database/bolt-file.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { run } from '../../support/processes.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const directory = temporaryDirectory('boltdb');
afterAll(() => removeDirectory(directory));

interface Verdict {
  readonly intact: boolean;
  readonly output: string;
}

/**
 * Any result other than OK counts as damage. On some damage, bbolt panics in a goroutine whose channel the panic
 * closes, and occasionally its main function prints OK before the panic terminates the process (cmd/bbolt, 1.4.3). So
 * for a damaged file, an OK is retried before it is trusted.
 */
async function bboltOnDamage(path: string): Promise<Verdict> {
  let verdict = await bboltCheck(path);
  for (let i = 0; i < 9 && verdict.intact; i += 1) verdict = await bboltCheck(path);
  return verdict;
}

async function bboltCheck(path: string): Promise<Verdict> {
  return await new Promise((resolve) => {
    execFile(program('bbolt'), ['check', path], { timeout: 20_000, maxBuffer: 2 ** 26 }, (error, stdout, stderr) =>
      resolve({ intact: error === null && stdout.trim() === 'OK' && stderr === '', output: `${stdout}${stderr}`.slice(0, 500) }),
    );
  });
}

async function ourCheck(path: string, options?: CheckOptions): Promise<BoltFinding[]> {
  const file = await openFile(path);
  try {
    return await Array.fromAsync(findDamage(file, options), ({ finding }) => finding);
  } finally {
    await file.close();
  }
}

function writeTestFile(name: string, bytes: Buffer): string {
  const path = join(directory, name);
  writeFileSync(path, bytes, { mode: 0o600 });
  return path;
}

describe('damage of every kind', () => {
  test('the undamaged base file passes both checks', async () => {
    const path = writeTestFile('sound.db', fileToDamage().bytes);
    expect(await bboltCheck(path)).toMatchObject({ intact: true });
    expect(await ourCheck(path)).toEqual([]);
  });

  test.each(PLANTED.filter((each) => each.bbolt !== undefined).map((each) => [each.what, each] as const))(
    '%s: damage that bbolt detects is detected',
    async (_, { plant, bbolt }) => {
      const file = fileToDamage();
      plant(file);
      const path = writeTestFile('damaged.db', file.bytes);
      const { intact, output } = await bboltOnDamage(path);
      expect(intact ? 'overlooks' : 'finds', output).toBe(bbolt);
      expect(await ourCheck(path)).not.toEqual([]);
    },
  );
});

describe('bbolt accepts files from our builder', () => {
  const numbered = Array.from({ length: 500 }, (_, i): [string, string] => [
    `key-${String(i).padStart(4, '0')}`,
    'x'.repeat((i * 37) % 900),
  ]);

  test.each<[string, BoltFileOptions]>([
    ['1 KiB pages, deep trees, no freelist', { fanout: 3, gap: () => 1 }],
    ['4 KiB pages, a stored freelist', { pageSize: 4096, freelist: 'stored', gap: () => 2 }],
    ['16 KiB pages, a stored freelist in its large form', { pageSize: 16_384, freelist: 'large', gap: () => 1 }],
    ['64 KiB pages, no inline buckets', { pageSize: 65_536, fanout: 100, inlineBytes: 0 }],
  ])('%s', async (name, options) => {
    const buckets = {
      alarm: [],
      key: numbered,
      outer: { entries: [['a', 'b']] as const, buckets: { inner: { entries: numbered, buckets: { innermost: numbered } } } },
    };
    const path = writeTestFile('built.db', boltFile(buckets, options).bytes);
    expect(await bboltCheck(path), name).toMatchObject({ intact: true });
    expect(await ourCheck(path)).toEqual([]);
    expect((await run(program('bbolt'), ['keys', path, 'outer', 'inner', 'innermost'])).trim().split('\n')).toEqual(
      numbered.map(([key]) => key),
    );
  });

  test('a freelist of 70,000 pages, which needs the large form', async () => {
    let turn = 0;
    const file = boltFile({ key: numbered }, { freelist: 'large', gap: () => (turn++ === 5 ? 70_000 : 0) });
    const path = writeTestFile('free.db', file.bytes);
    expect(await bboltCheck(path)).toMatchObject({ intact: true });
    expect(await ourCheck(path)).toEqual([]);
    file.bytes.copyWithin(file.freelist! * 1024 + 24 + 65_000 * 8, file.freelist! * 1024 + 24, file.freelist! * 1024 + 32);
    const damaged = writeTestFile('free.db', file.bytes);
    expect(await bboltOnDamage(damaged)).toMatchObject({ intact: false });
    expect((await ourCheck(damaged)).map(({ reason }) => reason)).toEqual([
      expect.stringMatching(/as free twice/),
      expect.stringMatching(/neither in use nor listed/),
    ]);
  });
});

describe('files written by bbolt', () => {
  test.each(['seq', 'rnd', 'seq-nest', 'rnd-nest'])(
    'in mode %s, with a stored freelist that is then abandoned and rebuilt',
    async (mode) => {
      const path = join(directory, `${mode}.db`);
      const size = ['-count', '6000', '-batch-size', '500', '-value-size', '150', '-key-size', '16'];
      await run(program('bbolt'), ['bench', '-work', '-no-sync', '-profile-mode', 'w', '-write-mode', mode, '-path', path, ...size]);
      const before = await readContents(path);
      expect(before.freelist).toBeDefined();
      expect(before.problems).toEqual([]);
      expect(before.entries).toBeGreaterThanOrEqual(6000);
      const [without, rebuilt] = [`${path}.without`, `${path}.rebuilt`];
      await run(program('bbolt'), ['surgery', 'freelist', 'abandon', path, '--output', without]);
      await run(program('bbolt'), ['surgery', 'freelist', 'rebuild', without, '--output', rebuilt]);
      expect(await readContents(without)).toEqual({ ...before, freelist: undefined });
      expect(await readContents(rebuilt)).toMatchObject({ problems: [], entries: before.entries });
    },
  );

  async function readContents(path: string): Promise<{ freelist: bigint | undefined; entries: number; problems: BoltFinding[] }> {
    let entries = 0;
    const problems = await ourCheck(path, { visitor: () => ({ leaf: (page) => void (entries += page.count) }) });
    const file = await openFile(path);
    const { meta } = await openBolt(file);
    await file.close();
    return { freelist: meta.freelist, entries, problems };
  }
});

describe.each(minorsUnderTest())('snapshots of etcd %s', (minor) => {
  test('pass both checks before and after compaction, and their buckets and keys match what bbolt lists', async () => {
    await using cluster = await startCluster({ minor });
    const path = join(directory, `${minor}.db`);
    for (const round of [1, 2]) {
      await cluster.fill({ keys: 1500, valueBytes: 700 });
      await cluster.fill({ keys: 2, valueBytes: 1_000_000 });
      await cluster.etcdctl(['snapshot', 'save', path]);
      expect(await ourCheck(path)).toEqual([]);
      const copy = `${path}.copy`;
      copyFileSync(path, copy);
      truncateSync(copy, readFileSync(path).length - 32);
      expect(await bboltCheck(copy)).toMatchObject({ intact: true });
      const file = await openFile(path);
      const db = await openBolt(file);
      const names = await db.bucketNames();
      expect(names).toEqual((await run(program('bbolt'), ['buckets', copy])).trim().split('\n'));
      const keys: string[] = [];
      for await (const batch of (await db.bucket('key'))!.batches()) for (const { key } of batch) keys.push(key.toString('hex'));
      expect(keys).toEqual((await run(program('bbolt'), ['keys', '--format', 'hex', copy, 'key'])).trim().split('\n'));
      await file.close();
      if (round === 1) await cluster.etcdctl(['compact', String((await (await cluster.leader()).status()).revision)]);
    }
  });
});
