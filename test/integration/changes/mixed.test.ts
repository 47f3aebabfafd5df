// @programs etcd-3.6
/** Tests change logs that mix two histories under one generation, as older releases wrote them, and conflicting or damaged segments. */
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { runCli } from '../../support/run-cli.ts';
import type { Manifest } from '../../../src/format/types.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { freePorts } from '../../support/network/ports.ts';
import { recordChanges, type WrittenSegment } from '../../support/backups/change-log.ts';
import { recordedOutput } from '../../support/recorded-output.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { encode } from '../../support/etcd/protobuf.ts';

const directory = temporaryDirectory('mixed');
const store = join(directory, 'store');
const [unused] = await freePorts(1);
type Recorded = WrittenSegment & { readonly last: bigint };
let [early, late]: Manifest[] = [];
/** The histories diverge after revision 10. The lost history ends at revision 50, and its replacement at 79. */
let old: Recorded, rest: Recorded, joined: Recorded;

async function warden(...args: string[]): Promise<{ readonly code: number; readonly stdout: string; readonly stderr: string }> {
  const output = recordedOutput();
  const endpointFlags = args.includes('--endpoints') ? [] : ['--endpoints', `http://127.0.0.1:${unused}`];
  const code = await runCli([...args, ...endpointFlags, '--state-dir', join(directory, 'state')], {
    env: { PATH: process.env['PATH'] },
    output,
  });
  return { code, stdout: output.printed.join('\n'), stderr: output.errLines.join('\n') };
}

function put({ key, body }: WrittenSegment): void {
  mkdirSync(dirname(join(store, key)), { recursive: true });
  writeFileSync(join(store, key), body);
}

beforeAll(async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 1 });
  const member = cluster.members[0]!;
  const write = async (name: string, last: number): Promise<void> => {
    for (let at = Number(await cluster.revision()) + 1; at <= last; at += 1)
      await member.rpc.call('etcdserverpb.KV/Put', encode([1, `${name}/${at}`], [2, `${name} ${at}`]));
  };
  const backup = async (): Promise<Manifest> => {
    const { code, stderr } = await warden('backup', '--endpoints', cluster.endpoints[0]!, '--to', store);
    expect({ code, stderr }).toMatchObject({ code: 0 });
    const manifests = readdirSync(join(store, 'default')).filter((name) => name.endsWith('.json'));
    return JSON.parse(readFileSync(join(store, 'default', manifests.toSorted().at(-1)!), 'utf8')) as Manifest;
  };
  await write('both', 10);
  early = await backup();
  await member.stop();
  cpSync(member.dataDir, join(directory, 'saved'), { recursive: true });
  await member.restart();
  await write('old', 50);
  const { lineage } = early;
  old = await recordChanges(cluster.access(), { from: 10n, lineage });
  await member.stop();
  rmSync(member.dataDir, { recursive: true });
  cpSync(join(directory, 'saved'), member.dataDir, { recursive: true });
  await member.restart();
  await write('new', 66);
  late = await backup();
  await write('new', 79);
  rest = await recordChanges(cluster.access(), { from: 50n, lineage });
  joined = await recordChanges(cluster.access(), { from: 10n, lineage });
  await backup();
});

afterEach(() => rmSync(join(store, 'default', 'changes'), { recursive: true, force: true }));
afterAll(() => removeDirectory(directory));

const exportAt = (backup: Manifest, revision: number): ReturnType<typeof warden> =>
  warden('export', backup.id, join(directory, `${revision}.db`), '--revision', String(revision), '--from', store, '--force');

test('a change log that mixes two histories is refused, and the error names the backup that has the revision', async () => {
  put(old);
  put(rest);
  const { code, stderr } = await exportAt(early!, 65);
  expect(code).toBe(13);
  expect(stderr).toMatch(/mix two histories of the cluster: the records of revision \d+ are not the same/);
  expect(stderr).toContain(`backup ${late!.id} has revision 65 in its own history`);
});

test('the lost history can still be restored, with a note that a later backup has a different history', async () => {
  put(old);
  const { code, stderr } = await exportAt(early!, 45);
  expect({ code, stderr }).toMatchObject({ code: 0 });
  expect(stderr).toContain(`backup ${late!.id} has a different history`);
});

test('if two segments conflict for the same revisions, the one that a later member hash proves is used', async () => {
  put(old);
  put(joined);
  expect(await exportAt(early!, 60)).toMatchObject({ code: 0 });
  expect((await warden('get', join(directory, '60.db'), 'new/20')).stdout).toContain('new 20');
  expect((await warden('get', join(directory, '60.db'), 'old/20')).code).toBe(10);
});

test('if hashes prove both of two conflicting segments, neither is used and the error names both', async () => {
  put(old);
  put(joined);
  const { code, stderr } = await exportAt(early!, 50);
  expect(code).toBe(13);
  expect(stderr).toMatch(/revision \d+ is stored with two different contents/);
  expect(stderr).toContain(old.key);
  expect(stderr).toContain(joined.key);
  expect(stderr).toContain(early!.id);
});

test('if a joined segment is damaged, the small segments are used; without them, the error names the newest backup before the damage', async () => {
  put({ key: joined.key, body: joined.body.subarray(0, joined.body.length - 9) });
  put(rest);
  expect(await exportAt(late!, 78)).toMatchObject({ code: 0 });
  rmSync(join(store, rest.key));
  const target = ['--data-dir', join(directory, 'never'), '--initial-cluster', `m1=http://127.0.0.1:${unused}`];
  const { code, stderr } = await warden('restore', '--revision', '78', '--from', store, ...target);
  expect(code).toBe(13);
  expect(stderr).toContain(`the newest data before the damage is backup ${late!.id}, at revision ${late!.revision}`);
  expect(stderr).not.toContain(early!.id);
});
