// @programs etcd-3.6
/** Tests the preview of what a restore would undo, by comparing backups with real clusters and with the databases of stopped members. */
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { runCli } from '../../support/run-cli.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { recordChanges } from '../../support/backups/change-log.ts';
import { recordedOutput } from '../../support/recorded-output.ts';
import { runWarden } from '../../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const NO_MEMBER = 'http://127.0.0.1:1';

interface Previewed {
  readonly time: string | null;
  readonly ageMs: number;
  readonly revision: string;
  readonly compared: null | {
    readonly with: { readonly kind: string; readonly name: string; readonly quorum: boolean; readonly sameHistory: boolean };
    readonly complete: boolean;
    readonly groups: readonly {
      readonly kind: string | null;
      readonly namespace: string | null;
      readonly prefix: string | null;
      readonly names: Readonly<Record<'gone' | 'back' | 'changed', readonly string[]>>;
    }[];
    readonly restless: readonly { readonly what: string; readonly count: number }[];
  };
  readonly error?: { readonly code: string; readonly message: string };
  readonly newer: readonly { readonly kind: string; readonly revision: string; readonly command: string }[];
}

let directory: string;
let cluster: Cluster;
let store: string;
beforeEach(async () => {
  directory = temporaryDirectory('preview');
  store = join(directory, 'store');
  cluster = await startCluster({ minor: '3.6' });
});
afterEach(async () => {
  await cluster.stop();
  removeDirectory(directory);
});

async function put(...keys: readonly string[]): Promise<void> {
  for (const key of keys) await cluster.etcdctl(['put', key, `value ${Math.random()}`]);
}

async function backup(): Promise<void> {
  const result = await runWarden(['backup', '--endpoints', cluster.endpoints[0]!, '--to', store, '--state-dir', directory]);
  expect(result.code, result.stderr).toBe(0);
}

async function call(...args: string[]): Promise<{ readonly code: number; readonly text: string; readonly errLines: string }> {
  const output = recordedOutput();
  const code = await runCli(['restore', ...args, '--state-dir', directory], { env: {}, output });
  return { code, text: output.printed.join('\n'), errLines: output.errLines.join('\n') };
}

async function preview(expectedCode: number, ...args: string[]): Promise<Previewed> {
  const { code, text, errLines } = await call(...args, '--preview', '--json');
  expect({ code, errLines: code === expectedCode ? '' : errLines }).toEqual({ code: expectedCode, errLines: '' });
  return JSON.parse(text) as Previewed;
}

/** Returns one line for each name, in the order of the groups. */
function linesOf({ compared }: Previewed): string[] {
  return (compared?.groups ?? []).flatMap(({ kind, namespace, prefix, names }) =>
    (['gone', 'back', 'changed'] as const).flatMap((fate) =>
      names[fate].map((name) => `${fate} ${[kind ?? prefix, namespace, name].filter((word) => word !== null).join(' ')}`),
    ),
  );
}

async function backUpAndChange(): Promise<void> {
  await put('/registry/configmaps/shop/kept', '/registry/deployments/shop/web', '/registry/deployments/shop/old');
  await put('/registry/persistentvolumes/pv-old', '/registry/minions/n1', '/app/settings/a');
  await backup();
  await put('/registry/deployments/shop/web', '/registry/minions/n1', '/registry/minions/n2', '/registry/persistentvolumes/pv-new');
  await put('/registry/events/shop/started', '/registry/leases/kube-node-lease/n1', '/app/settings/b');
  await cluster.etcdctl(['del', '/registry/deployments/shop/old']);
  await cluster.etcdctl(['del', '/registry/persistentvolumes/pv-old']);
}

/** Volumes and nodes come first, then the largest groups. */
const UNDONE = [
  'gone PersistentVolume pv-new',
  'back PersistentVolume pv-old',
  'gone Node n2',
  'back Deployment shop old',
  'changed Deployment shop web',
  'gone /app/settings/ /app/settings/b',
];
const VOLATILE = ['events', 'leases', 'node-status'];

describe('with the running cluster', () => {
  test('objects that would disappear, reappear or change are listed; constantly changing objects are only counted', async () => {
    await backUpAndChange();
    const flags = ['--latest', '--from', store, '--endpoints', cluster.endpoints[0]!];
    const found = await preview(0, ...flags);
    expect(linesOf(found)).toEqual(UNDONE);
    expect(found.compared?.restless.map(({ what }) => what).toSorted()).toEqual(VOLATILE);
    expect(found.compared).toMatchObject({ complete: true, with: { kind: 'cluster', quorum: true, sameHistory: true } });
    expect(found.newer).toEqual([]);
    expect(Date.parse(found.time!) + found.ageMs).toBeLessThanOrEqual(Date.now());

    const { code, text } = await call(...flags, '--plan');
    expect(code).toBe(0);
    expect(text).toMatch(/would bring back\s+2\s+keys,\s+revert\s+1\s+key\s+and\s+remove\s+3\s+keys/);
    expect(text.indexOf('PersistentVolume')).toBeLessThan(text.indexOf('1. check'));
    // Excluded keys disappear too.
    expect(linesOf(await preview(0, ...flags, '--without', '/registry/configmaps/'))).toContain('gone ConfigMap shop kept');
    expect(linesOf(await preview(0, ...flags, '--limit', '0'))).toEqual([]);
  });

  test('newer backups and the change log are listed with commands that preview them', async () => {
    await put('/app/a');
    await backup();
    await put('/app/b');
    await backup();
    const listed = JSON.parse((await runWarden(['list', '--from', store, '--json'])).stdout) as {
      readonly backups: readonly { readonly id: string; readonly revision: string; readonly lineage: string }[];
    };
    const [first, second] = listed.backups as [(typeof listed.backups)[0], (typeof listed.backups)[0]];
    await put('/app/c');
    const written = await recordChanges(cluster.access(), { from: BigInt(second.revision), lineage: second.lineage });
    mkdirSync(join(store, dirname(written.key)), { recursive: true });
    writeFileSync(join(store, written.key), written.body);
    const flags = ['--from', store, '--endpoints', cluster.endpoints[0]!];
    const found = await preview(0, first.id, ...flags);
    expect(linesOf(found)).toEqual(['gone /app/ /app/b', 'gone /app/ /app/c']);
    expect(found.newer.map(({ kind, revision }) => ({ kind, revision }))).toEqual([
      { kind: 'changes', revision: String(written.last) },
      { kind: 'backup', revision: second.revision },
    ]);
    const args = found.newer[0]!.command.split(' ').slice(2);
    expect(args.at(-1)).toBe('--preview');
    // A point in time is compared in the same way.
    const pointInTime = await preview(0, ...args.slice(0, -1), '--endpoints', cluster.endpoints[0]!);
    expect(linesOf(pointInTime)).toEqual([]);
    expect(pointInTime).toMatchObject({ revision: String(written.last), newer: [], compared: { with: { sameHistory: true } } });
  });

  test('values are compared if the cluster has a different history', async () => {
    await cluster.etcdctl(['put', '/app/same', 'x']);
    await put('/app/changed', '/app/lost');
    await backup();
    await using other = await startCluster({ minor: '3.6' });
    await other.etcdctl(['put', '/app/changed', 'y']);
    await other.etcdctl(['put', '/app/same', 'x']);
    await other.etcdctl(['put', '/app/new', 'x']);
    const found = await preview(0, '--latest', '--from', store, '--endpoints', other.endpoints[0]!);
    expect(found.compared?.with.sameHistory).toBe(false);
    expect(linesOf(found)).toEqual(['gone /app/ /app/new', 'back /app/ /app/lost', 'changed /app/ /app/changed']);
  });

  test('one member is enough after quorum is lost', async () => {
    await cluster.stop();
    cluster = await startCluster({ minor: '3.6', members: 3 });
    await backUpAndChange();
    // A linearizable read ensures that the surviving member has applied every write.
    await cluster.etcdctl(['get', 'x'], { endpoints: [cluster.members[0]!.direct] });
    await Promise.all(cluster.members.slice(1).map((member) => member.kill()));
    const found = await preview(0, '--latest', '--from', store, '--endpoints', cluster.members[0]!.endpoint);
    expect(found.compared?.with).toMatchObject({ kind: 'cluster', quorum: false, sameHistory: true });
    expect(linesOf(found)).toEqual(UNDONE);
  });

  test('a comparison that times out is reported', async () => {
    await put('/app/a');
    await backup();
    const flags = ['--latest', '--from', store, '--endpoints', cluster.endpoints[0]!, '--timeout', '1ms'];
    const found = await preview(1, ...flags);
    expect(found).toMatchObject({ compared: null, error: { code: 'timeout', message: expect.stringContaining('within 1ms') } });
    expect(await call(...flags, '--plan')).toMatchObject({ code: 0, text: expect.stringContaining('Nothing could be compared') });
  });
});

describe('without a running cluster', () => {
  test('a plan reports that nothing could be compared, and does not wait', async () => {
    await put('/app/a');
    await backup();
    // Without --data-dir, the plan would find the member's directory by its identity.
    const nowhere = ['--latest', '--from', store, '--endpoints', NO_MEMBER, '--data-dir', join(directory, 'empty')];
    const { code, text } = await call('--plan', ...nowhere, '--timeout', '1h');
    expect({ code, text: text.replaceAll(/\s+/g, ' ') }).toMatchObject({
      code: 0,
      text: expect.stringContaining('Nothing could be compared'),
    });
    expect(await preview(1, ...nowhere)).toMatchObject({ compared: null });
  });

  test('the database of a stopped member is compared instead, and is not modified', async () => {
    await backUpAndChange();
    const [member] = cluster.members;
    await member!.stop();
    const database = join(member!.dataDir, 'member/snap/db');
    const hash = (): string => createHash('sha256').update(readFileSync(database)).digest('hex');
    const before = hash();
    const found = await preview(0, '--latest', '--from', store, '--endpoints', NO_MEMBER, '--data-dir', member!.dataDir);
    expect(found.compared?.with).toMatchObject({ kind: 'database', name: database, sameHistory: true });
    expect(linesOf(found)).toEqual(UNDONE);
    expect(hash()).toBe(before);
    expect(existsSync(`${database}.lock`)).toBe(false);
  });

  test('an error names the side that is damaged, and does not blame the intact backup', async () => {
    await backUpAndChange();
    const [member] = cluster.members;
    await member!.stop();
    const database = join(member!.dataDir, 'member/snap/db');
    const intact = readFileSync(database);
    for (const damaged of [intact.subarray(0, 8192), Buffer.from(intact).fill(0, 8192)]) {
      writeFileSync(database, damaged);
      const { error } = await preview(1, '--latest', '--from', store, '--endpoints', NO_MEMBER, '--data-dir', member!.dataDir);
      expect(error).toMatchObject({ message: expect.stringContaining(database), hint: expect.stringContaining("in the member's data") });
    }
    expect((await runWarden(['diff', 'latest', database, '--from', store])).stderr).toContain(`error: ${database}: page`);
  });
});
