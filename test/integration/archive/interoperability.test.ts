// @programs age zstd pigz zip
import { createHash } from 'node:crypto';
import { createReadStream, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { decodeBytes, hashContent } from '../../../src/archive/decode.ts';
import { openPath } from '../../../src/archive/open.ts';
import { createArchiveWriter } from '../../../src/archive/archive-writer.ts';
import { parseIdentities } from '../../../src/archive/age/age.ts';
import { openSnapshotFile } from '../../../src/inspect/snapshot-file.ts';
import { streamSnapshot } from '../../../src/inspect/key-directory.ts';
import { requireWindow } from '../../../src/archive/zstd/long-frame.ts';
import { program } from '../../../tools/programs.ts';
import { boltFile } from '../../support/database/bolt-file.ts';
import { memoryStore } from '../../support/stores/memory-store.ts';
import { run } from '../../support/processes.ts';
import { seeded } from '../../support/random.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const { signal } = new AbortController();
const age = program('age');
const zstd = program('zstd');
let directory: string;
let keyFile: string;
let recipient: string;
let identities: string[];
let plainFile: string;
let plain: Buffer;

beforeAll(async () => {
  directory = temporaryDirectory('archive');
  keyFile = join(directory, 'key.txt');
  await run(program('age-keygen'), ['-o', keyFile]);
  identities = await parseIdentities(readFileSync(keyFile, 'utf8'), keyFile);
  recipient = (await run(program('age-keygen'), ['-y', keyFile])).trim();
  plain = seeded(8).fill(Buffer.alloc(5 * 2 ** 20 + 777));
  for (let at = 0; at < plain.length; at += 4096) plain.fill('json', at, Math.min(plain.length, at + 3400));
  plainFile = join(directory, 'plain');
  writeFileSync(plainFile, plain);
});
afterAll(() => removeDirectory(directory));

async function writeArchive(name: string, recipients: readonly string[]): Promise<string> {
  const path = join(directory, name);
  const writer = await createArchiveWriter({ spoolPath: path, maxPlainBytes: plain.length, recipients, signal });
  await writer.write(plain);
  await writer.finish();
  return path;
}

async function decode(path: string): Promise<Buffer> {
  const parts: Buffer[] = [];
  async function* once(): AsyncGenerator<Buffer> {
    yield readFileSync(path);
  }
  for await (const part of decodeBytes(once(), path, { signal, identities, mayBeForeign: true })) parts.push(part);
  return Buffer.concat(parts);
}

describe('interoperability with the age and zstd tools', () => {
  test('there is no lock-in: age -d and zstd -d recover the plain file without errors', async () => {
    const archive = await writeArchive('ours.db.zst.age', [recipient]);
    await run(age, ['-d', '-i', keyFile, '-o', join(directory, 'ours.db.zst'), archive]);
    await run(zstd, ['-q', '-t', join(directory, 'ours.db.zst')]);
    await run(zstd, ['-q', '-d', join(directory, 'ours.db.zst')]);
    expect(readFileSync(join(directory, 'ours.db')).equals(plain)).toBe(true);
  });

  test('zstd lists the frames with their sizes and checksums, and the seek table as a skippable frame', async () => {
    const archive = await writeArchive('listed.db.zst', []);
    expect(await run(zstd, ['-l', '-v', archive])).toMatch(
      /Skippable Frames: 1[\s\S]*Decompressed Size: .*\(5243657 B\)[\s\S]*Check: XXH64/,
    );
  });

  test('files encrypted by age are decrypted, including those with several recipients', async () => {
    const otherKey = join(directory, 'other.txt');
    await run(program('age-keygen'), ['-o', otherKey]);
    const other = (await run(program('age-keygen'), ['-y', otherKey])).trim();
    await run(age, ['-r', other, '-r', recipient, '-o', join(directory, 'theirs.age'), plainFile]);
    expect((await decode(join(directory, 'theirs.age'))).equals(plain)).toBe(true);
    const open = await openPath(join(directory, 'theirs.age'), { signal, identities });
    expect((await open.read(1_000_000, 200_000)).equals(plain.subarray(1_000_000, 1_200_000))).toBe(true);
    await open.close();
    writeFileSync(join(directory, 'empty'), '');
    await run(age, ['-r', recipient, '-o', join(directory, 'empty.age'), join(directory, 'empty')]);
    expect((await decode(join(directory, 'empty.age'))).length).toBe(0);
  });

  test('an archive that is read through a store yields the hash of the plain file', async () => {
    const store = memoryStore('copy');
    await store.put('x.db.zst.age', readFileSync(await writeArchive('stored.db.zst.age', [recipient])), { signal });
    expect((await hashContent(store, 'x.db.zst.age', { signal, identities })).plainSha256).toBe(
      createHash('sha256').update(plain).digest('hex'),
    );
  });

  test('files written by zstd are decoded: one frame, many frames, long windows and piped output', async () => {
    for (const [name, flags] of Object.entries({
      one: ['-3'],
      threads: ['-T2', '-B1M', '-1'],
      long: ['--long=27', '-1'],
      raw: ['--no-check', '--fast=5'],
    })) {
      const path = join(directory, `${name}.zst`);
      await run(zstd, ['-q', ...flags, '-o', path, plainFile]);
      expect((await decode(path)).equals(plain), name).toBe(true);
    }
    await run('/bin/sh', [
      '-c',
      `${zstd} -q -c < ${plainFile} > ${directory}/piped.zst; ${zstd} -q -c < ${plainFile} >> ${directory}/piped.zst`,
    ]);
    expect((await decode(join(directory, 'piped.zst'))).equals(Buffer.concat([plain, plain]))).toBe(true);
  });

  test('a frame above 128 MiB is decoded in small pieces, with or without its length in the header', async () => {
    const length = 130 * 2 ** 20;
    for (const flags of ['', `--stream-size=${length}`, `--long=28 --stream-size=${length}`]) {
      const path = join(directory, 'large.zst');
      await run('/bin/sh', ['-c', `head -c ${length} /dev/zero | ${zstd} -q -1 ${flags} -c > ${path}`]);
      const lengths: number[] = [];
      for await (const part of decodeBytes(createReadStream(path), path, { signal, mayBeForeign: true })) lengths.push(part.length);
      expect(lengths.reduce((sum, each) => sum + each)).toBe(length);
      expect(Math.max(...lengths)).toBeLessThanOrEqual(2 ** 20);
    }
  });

  test('a long frame that is truncated, changed or followed by other bytes is damaged', async () => {
    const path = join(directory, 'spoilt.zst');
    await run(zstd, ['-q', '-o', path, plainFile]);
    const intact = readFileSync(path);
    const flipped = (at: number): Buffer => Buffer.from(intact).fill(intact[at]! ^ 1, at, at + 1);
    const cut = [intact.length >> 1, intact.length - 4, intact.length - 1].map((end) => intact.subarray(0, end));
    for (const bytes of [...cut, flipped(intact.length >> 1), flipped(intact.length - 1), Buffer.concat([intact, Buffer.from('more')])]) {
      writeFileSync(path, bytes);
      await expect(decode(path)).rejects.toMatchObject({ code: 'verification-failed' });
    }
  });

  test('a window that would take most of the available memory is refused, and not called damaged', () => {
    expect(() => requireWindow({ windowLength: 2 ** 31 }, 'frame 0', 2 ** 31)).toThrow(expect.objectContaining({ code: 'refused' }));
    expect(() => requireWindow({ windowLength: 2 ** 27 }, 'frame 0', 2 ** 27)).not.toThrow();
  });
});

describe('a snapshot that another tool has compressed', () => {
  const [pigz, zip] = [program('pigz'), program('zip')];
  let database: Buffer;
  beforeAll(() => {
    database = Buffer.concat([boltFile({ key: [] }).bytes, plain.subarray(0, 2 ** 21)]);
    writeFileSync(join(directory, 'snapshot.db'), database);
  });

  test.each([
    ...['', '-19', '-T0 --rsyncable', '--long', '--long=31', '--no-check', '--no-content-size'].map(
      (flags) => `zstd ${flags} -c snapshot.db > OUT`,
    ),
    ...['', '-T0 --adapt', '--long=28', '--ultra -20'].map((flags) => `cat snapshot.db | zstd ${flags} > OUT`),
    ...['', '-1', '-9 -n', '--rsyncable'].map((flags) => `gzip ${flags} -c snapshot.db > OUT`),
    '(head -c 5000 snapshot.db | gzip; tail -c +5001 snapshot.db | gzip) > OUT',
    ...['', '-p 4 -i -b 32', '--rsyncable', '-0', '--zlib', '--zlib -1', '--zlib -9', '--zip'].map(
      (flags) => `pigz ${flags} -c snapshot.db > OUT`,
    ),
    'cat snapshot.db | pigz --zip > OUT',
    ...['', '-0', '-9 -j -X', '-fz', '-fd'].map((flags) => `zip -q ${flags} OUT snapshot.db`),
    'zip -q - snapshot.db | cat > OUT',
    'cat snapshot.db | zip -q OUT -',
    'cat snapshot.db | zip -q | cat > OUT',
  ])('is read: %s', async (line) => {
    const path = join(directory, 'packed.out');
    rmSync(path, { force: true });
    const script = line.replaceAll(/\b(zstd|pigz|(?<!-)zip)\b/g, (name) => ({ zstd, pigz, zip })[name]!).replace('OUT', path);
    await run('/bin/sh', ['-c', `cd ${directory} && ${script}`]);
    const snapshot = await openSnapshotFile(path, { signal, identities, scratchDirectory: directory });
    try {
      expect((await snapshot.file.read(0, snapshot.file.size)).equals(database)).toBe(true);
      const streamed = createHash('sha256');
      for await (const bytes of streamSnapshot(snapshot, { signal })) streamed.update(bytes);
      expect(streamed.digest('hex')).toBe(createHash('sha256').update(database).digest('hex'));
    } finally {
      await snapshot.close();
    }
  });
});
