// @programs age etcd-3.6
/** Checks docs/reference/json.md against the output of the commands: every documented field is printed, and no other. */
import { mkdirSync, readdirSync, renameSync, rmSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { COMMANDS } from '../../../src/cli/commands.ts';
import type { Manifest } from '../../../src/format/types.ts';
import { program } from '../../../tools/programs.ts';
import { seedBackup } from '../../support/backups/backups.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { GENERATION_TWO } from '../../support/backups/manifests.ts';
import { covers, type Documented, documentedFields, isUndocumented, pathsOf } from '../../support/json-docs.ts';
import { freePorts, run, until } from '../../support/processes.ts';
import { product } from '../../support/product.ts';
import { startReceiver } from '../../support/network/receiver.ts';
import { recordChanges } from '../../support/backups/change-log.ts';
import { startDaemon, type Daemon } from '../../support/run-warden.ts';
import { seedDirectory } from '../../support/backups/seeded-directory.ts';
import { OPENSSH_KEY } from '../../support/backups/signing-keys.ts';
import { sidecarManifest } from '../../support/kubernetes/statefulsets.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

function documented(): Map<string, Documented[]> {
  return documentedFields(readFileSync(new URL('../../../docs/reference/json.md', import.meta.url), 'utf8'));
}

const seen = new Map<string, Set<string>>();

/** These headings cover several commands with the same output. */
const MAINTENANCE = 'compact, defrag, disarm';
const MEMBERSHIP = 'member add, promote, remove';

/** Runs the command in this process and records which fields it printed. */
async function call(heading: string, args: readonly string[], expectedCode: number): Promise<Record<string, unknown>> {
  const { code, stdout, stderr, json } = await runInProcess([...args, '--json']);
  if (code !== expectedCode) throw new Error(`${args.join(' ')} exited with ${code}: ${stderr}\n${stdout}`);
  const document = json();
  const paths = seen.get(heading) ?? seen.set(heading, new Set()).get(heading)!;
  for (const path of pathsOf(document)) paths.add(path);
  return document;
}

let cluster: Cluster;
let directory: string;
let config: string;
let disk: string;
let daemon: Daemon;
beforeAll(async () => {
  directory = temporaryDirectory('cli-json');
  cluster = await startCluster({ minor: '3.6', members: 1 });
  ({ configPath: config, disk } = product({
    directory,
    cluster,
    options: {
      stores: { disk: { type: 'local', path: join(directory, 'backups') }, second: { type: 'local', path: join(directory, 'second') } },
    },
  }));
  daemon = await startDaemon({
    // The daemon must neither hold the lock that the commands need, nor clear the alarm that a test raises.
    clusters: { main: { endpoints: cluster.endpoints, coordinate: false, maintenance: { enabled: false } } },
    stores: { disk: { type: 'local', path: join(directory, 'idle') } },
  });
});
afterAll(async () => {
  await daemon[Symbol.asyncDispose]();
  await cluster[Symbol.asyncDispose]();
  removeDirectory(directory);
});

/** Returns the data object of one backup, which is a compressed snapshot file. */
function dataFile(): string {
  return join(
    disk,
    'main',
    readdirSync(join(disk, 'main')).find((name) => name.endsWith('.db.zst'))!,
  );
}

// These tests run in order: each command needs what the earlier ones created.
describe('what --json prints', () => {
  const from = (): string[] => ['--config', config];

  test('backup: complete, pruned, and partial', async () => {
    await call('backup', ['backup', ...from(), '--label', 'first', '--prune'], 0);
    // A store whose path is a file accepts no writes.
    const blocked = join(directory, 'second');
    renameSync(blocked, join(directory, 'away'));
    writeFileSync(blocked, '');
    expect(await call('backup', ['backup', ...from()], 3)).toMatchObject({ outcome: 'partial' });
    await call('list', ['list', ...from()], 0);
    expect((await call('prune', ['prune', ...from()], 3))['skipped']).toHaveLength(1);
    rmSync(blocked);
    renameSync(join(directory, 'away'), blocked);
  });

  test('copy, list, show and verify', async () => {
    await call('copy', ['copy', '--missing', ...from()], 0);
    writeFileSync(join(disk, 'main', 'README.txt'), 'not ours');
    await call('verify', ['verify', '--all', ...from()], 0);
    await call('verify', ['verify', '--repair-index', ...from()], 0);
    const plain = join(directory, 'plain.db');
    await call('export', ['export', 'latest', plain, ...from()], 0);
    writeFileSync(join(directory, 'none.db'), 'no snapshot');
    const elsewhere = ['--to', join(directory, 'imported'), '--state-dir', join(directory, 'state')];
    await call('import', ['import', plain, join(directory, 'none.db'), ...elsewhere], 3);
    rmSync(join(directory, 'imported'), { recursive: true });
    await call('accept-store', ['accept-store', join(directory, 'imported'), '--state-dir', join(directory, 'state')], 0);
    await call('verify of a file', ['verify', dataFile(), ...from()], 0);
    await call('show', ['show', 'latest', ...from()], 0);
    await call('list', ['list', ...from()], 0);
    await call('status', ['status', ...from()], 0);
  });

  test('files stored with a backup', async () => {
    const identity = join(directory, 'identity.txt');
    await run(program('age-keygen'), ['-o', identity]);
    const recipient = /age1\w+/.exec(readFileSync(identity, 'utf8'))![0];
    const stored = ['--to', join(directory, 'with-files'), '--state-dir', join(directory, 'state')];
    const files = ['--backup-files', `${identity},/nowhere/at/all`, '--recipients', recipient];
    await call('backup', ['backup', '--endpoints', cluster.endpoints.join(','), ...stored, ...files], 3);
    await call('list', ['list', ...stored], 0);
    await call('show', ['show', 'latest', ...stored], 0);
    await call('verify', ['verify', '--level', 'stored', ...stored], 0);
    await call('export --files', ['export', 'latest', '--files', join(directory, 'machine'), '--identity-file', identity, ...stored], 0);
    const key = readdirSync(join(directory, 'with-files/default')).find((name) => name.includes('.files.'))!;
    writeFileSync(join(directory, 'with-files/default', key), 'x');
    await call('verify', ['verify', '--level', 'stored', ...stored], 13);
  });

  test('keys, get, history and diff', async () => {
    const to = ['--endpoints', cluster.endpoints.join(','), '--to', join(directory, 'looks'), '--cluster', 'main'];
    const object = (color: string): string => `{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"a"},"data":{"colour":"${color}"}}`;
    await cluster.etcdctl(['put', '/looks/a', 'x']);
    await cluster.etcdctl(['put', '/registry/configmaps/default/a', object('red')]);
    await call('backup', ['backup', ...to], 0);
    await cluster.etcdctl(['put', '/registry/configmaps/default/a', object('blue')]);
    await cluster.etcdctl(['put', '/looks/a', '{"apiVersion":"v1","kind":"Thing"}']);
    await cluster.etcdctl(['put', '/looks/b', 'y']);
    await call('backup', ['backup', ...to], 0);
    const inspectArgs = ['--from', join(directory, 'looks')];
    const [first] = (await call('list', ['list', ...inspectArgs], 0))['backups'] as [{ id: string }];
    await call('keys', ['keys', 'latest', ...inspectArgs], 0);
    await call('keys', ['keys', 'latest', '/looks/', ...inspectArgs], 0);
    await call('keys --summary', ['keys', 'latest', '--summary', ...inspectArgs], 0);
    await call('get', ['get', 'latest', '/looks/a', ...inspectArgs], 0);
    await call('get', ['get', 'latest', '/looks/b', ...inspectArgs], 0);
    await call('error', ['get', 'latest', '/looks/c', ...inspectArgs], 10);
    await call('history', ['history', 'latest', '/looks/a', '--all', '--values', ...inspectArgs], 0);
    await call('diff', ['diff', first.id, 'latest', ...inspectArgs], 0);
    await call('diff --summary', ['diff', first.id, 'latest', '--summary', ...inspectArgs], 0);
    await call('diff', ['diff', first.id, 'latest', 'configmaps', '-n', 'default', ...inspectArgs], 0);
    await call('diff', ['diff', 'latest', 'live', '/looks/', '--values', '--endpoints', cluster.endpoints.join(','), ...inspectArgs], 0);
  });

  test('restore: planned, built, and checked', async () => {
    const initial = ['--member', 'm1', '--initial-cluster', 'm1=http://127.0.0.1:1,m2=http://127.0.0.1:2'];
    const target = [...initial, '--data-dir', join(directory, 'restored'), '--without', '/k/'];
    await call('restore --plan', ['restore', 'latest', '--plan', ...target, ...from()], 0);
    const manifest = join(directory, 'etcd.yaml');
    // The pods mount the directory with the backups.
    writeFileSync(manifest, sidecarManifest().replace('mountPath: /tmp', `mountPath: ${directory}`));
    await call('restore --plan', ['restore', 'latest', '--plan', '--manifest', manifest, ...from()], 0);
    await call('restore', ['restore', 'latest', ...target, ...from()], 0);
    // The other forms change the host, so test/nodes checks them.
    await call('recover', ['recover', '--platform', 'plain', ...from()], 14);
    await call('recover --plan', ['recover', '--plan', ...from()], 0);
    await call('recover --plan', ['recover', 'latest', '--plan', ...from()], 0);
    await call('restore --plan', ['restore', 'latest', '--plan', ...target, ...from()], 0);
    const inspectArgs = ['--from', join(directory, 'looks')];
    const [oldest] = (await call('list', ['list', ...inspectArgs], 0))['backups'] as [{ id: string }];
    await cluster.etcdctl(['put', '/registry/events/default/started', 'x']);
    await call('restore --preview', ['restore', oldest.id, '--preview', '--endpoints', cluster.endpoints.join(','), ...inspectArgs], 0);
    await call('restore --from-data-dir --preview', ['restore', '--from-data-dir', join(directory, 'restored'), '--preview'], 1);
    const record = ['--record', join(directory, 'restored.restore.json'), '--timeout', '100ms'];
    await call('restore --check', ['restore', '--check', 'http://127.0.0.1:1', ...record, ...from()], 1);
  });

  test('drill', async () => {
    await call('drill', ['drill', '--store', 'disk', '--etcd', program('etcd', '3.6'), '--shared-disk', ...from()], 0);
  });

  test('report', async () => {
    const stored = ['--to', join(directory, 'reported'), '--state-dir', join(directory, 'state')];
    const backUp = (endpoints: string) => runInProcess(['backup', '--endpoints', endpoints, '--dial-timeout', '1s', ...stored]);
    await backUp(cluster.endpoints.join(','));
    await runInProcess(['verify', ...stored]);
    rmSync(join(directory, 'reported/_runs'), { recursive: true });
    await runInProcess(['backup', '--endpoints', cluster.endpoints.join(','), '--schedule', '0 3 * * *', ...stored]);
    await runInProcess([
      'backup',
      '--endpoints',
      `http://127.0.0.1:${(await freePorts(1))[0]}`,
      '--dial-timeout',
      '1s',
      '--schedule',
      '* * * * * *',
      ...stored,
    ]);
    mkdirSync(join(directory, 'reported/_runs/default/20260101'));
    writeFileSync(join(directory, 'reported/_runs/default/20260101/20260101T000000000Z-aaaaaa.json'), '');
    await call('report', ['report', '--from', join(directory, 'reported'), '--from', config, '--cluster', 'default'], 0);
    const overdue = () => call('report', ['report', '--from', join(directory, 'reported'), '--max-age', '1s'], 0);
    await until(async () => ((await overdue()) as { gaps: unknown[] }).gaps.length > 0, 'a gap');
    await call('report', ['report', ...from()], 0);
  });

  test('hold, prune, release, accept-cluster and delete', async () => {
    const { backups } = (await call('list', ['list', ...from()], 0)) as { backups: { id: string }[] };
    const first = backups[0]!.id;
    await call('hold, release', ['hold', first, '--reason', 'why', ...from()], 0);
    await call('error', ['delete', first, ...from()], 14);
    await call('prune', ['prune', '--dry-run', ...from()], 0);
    await call('hold, release', ['release', first, ...from()], 0);
    await call('accept-cluster', ['accept-cluster', ...from()], 0);
    const key = join(directory, 'signing-key');
    writeFileSync(key, OPENSSH_KEY, { mode: 0o600 });
    const direct = ['--signing-key-file', key, '--from', disk, '--cluster', 'main'];
    await call('sign', ['sign', '--dry-run', ...direct], 0);
    await call('sign', ['sign', '--yes', ...direct], 0);
    // The later backups have no signing key.
    await call('backup', ['backup', ...from(), '--accept-less-protection'], 0);
    await call('delete', ['delete', first, ...from()], 0);
  });

  test('a new generation, which is accepted', async () => {
    await using other = await startCluster({ minor: '3.6', members: 1 });
    const elsewhere = ['--endpoints', other.endpoints.join(','), '--to', join(directory, 'third')];
    const direct = ['--endpoints', cluster.endpoints.join(','), '--to', join(directory, 'third')];
    await call('backup', ['backup', ...direct], 0);
    await call('error', ['backup', ...elsewhere], 14);
    expect(await call('backup', ['backup', ...elsewhere, '--accept-cluster'], 0)).toHaveProperty('newGeneration.reason');
    await call('status', ['status', ...elsewhere], 0);
    const restored = join(directory, 'restored');
    seedDirectory(restored, (stores) => {
      seedBackup(stores, { time: '2026-11-01T10:00:00.000Z' });
      seedBackup(stores, { time: '2026-11-02T10:00:00.000Z', lineage: GENERATION_TWO });
    });
    expect((await call('accept-cluster', ['accept-cluster', '--from', restored], 0))['stores']).toEqual([{ store: 'local', error: null }]);
  });

  test('get --put: dry run and real run', async () => {
    await cluster.etcdctl(['put', '/k/1', 'one']);
    await cluster.etcdctl(['put', '/k/2', 'two']);
    await call('backup', ['backup', ...from()], 0);
    await cluster.etcdctl(['put', '/k/1', 'spoilt']);
    await cluster.etcdctl(['del', '/k/2']);
    await call('get --put', ['get', 'latest', '/k/', '--put-prefix', '--dry-run', ...from()], 0);
    await call('get --put', ['get', 'latest', '/k/', '--put-prefix', '--only-missing', '--dry-run', ...from()], 0);
    await call('get --put', ['get', 'latest', '/k/', '--put-prefix', '--yes', ...from()], 0);
    await call('get --put', ['get', 'latest', '/k/', '--put-prefix', ...from()], 0);
  });

  test('undelete: keys, and a Kubernetes object', async () => {
    for (const key of ['/k/1', '/k/2']) await cluster.etcdctl(['del', key]);
    await call('undelete', ['undelete', '/k/', '--prefix', '--yes', ...from()], 0);
    await call('undelete', ['undelete', '/k/1', '--yes', ...from()], 0);
    await call('undelete', ['undelete', '/k/1', ...from()], 0);
    const [namespace, object] = ['/registry/namespaces/lost', '/registry/configmaps/lost/app'];
    await cluster.etcdctl(['put', '/registry/namespaces/kept', '{"apiVersion":"v1","kind":"Namespace"}']);
    await cluster.etcdctl(['put', namespace, '{"apiVersion":"v1","kind":"Namespace"}']);
    await cluster.etcdctl(['put', object, '{"apiVersion":"v1","kind":"ConfigMap"}']);
    for (const key of [object, namespace]) await cluster.etcdctl(['del', key]);
    await call('undelete of Kubernetes objects', ['undelete', 'namespace/lost', ...from()], 0);
    await cluster.etcdctl(['del', '/registry/namespaces/kept']);
  });

  test('compact, defrag and disarm: dry run and real run', async () => {
    const direct = ['--endpoints', cluster.endpoints.join(','), '--state-dir', join(directory, 'state'), '--settle', '0s'];
    for (let count = 0; count < 5; count++) await cluster.etcdctl(['put', '/k/3', String(count)]);
    await call(MAINTENANCE, ['compact', '--keep', '2', '--dry-run', ...direct], 0);
    await call(MAINTENANCE, ['compact', '--keep', '2', '--yes', ...direct], 0);
    await call(MAINTENANCE, ['maintain', '--dry-run', ...direct], 0);
    await call(MAINTENANCE, ['maintain', ...direct], 0);
    await call(MAINTENANCE, ['defrag', '--dry-run', ...direct], 0);
    await call(MAINTENANCE, ['defrag', '--all', '--dry-run', ...direct], 0);
    await call('error', ['defrag', '--all', ...direct], 14);
    await call(MAINTENANCE, ['defrag', '--all', '--yes', ...direct], 0);
    await call(MAINTENANCE, ['disarm', '--dry-run', ...direct], 0);
    await call(MAINTENANCE, ['disarm', '--yes', ...direct], 0);
    await call('status', ['status', ...direct, '--from', join(directory, 'looks')], 0);
    const [member] = cluster.members;
    await cluster.raiseAlarm('NOSPACE', member!);
    await call('status', ['status', ...direct, '--from', join(directory, 'looks')], 1);
    await call('doctor', ['doctor', ...direct, '--from', join(directory, 'looks')], 15);
    await cluster.disarmAlarms();
  });

  test('member: listed, added, refused, removed and not replaced', async () => {
    const direct = ['--endpoints', cluster.endpoints.join(',')];
    const addition = ['member', 'add', 'm2', '--peer-urls', 'http://127.0.0.1:1', '--no-wait'];
    await call('member list', ['member', 'list', ...direct], 0);
    await call(MEMBERSHIP, [...addition, '--dry-run', ...direct], 0);
    const { member } = (await call(MEMBERSHIP, [...addition, ...direct], 0)) as { member: { id: string } };
    await call('member list', ['member', 'list', ...direct], 0);
    await call(MEMBERSHIP, ['member', 'promote', member.id, ...direct], 14);
    await call('error', ['member', 'remove', member.id, ...direct], 14);
    await call(MEMBERSHIP, ['member', 'remove', member.id, '--yes', ...direct], 0);
    await call(MEMBERSHIP, ['member', 'promote', 'm1', ...direct], 0);
    await call('member replace', ['member', 'replace', 'm1', '--dry-run', '--platform', 'plain', ...direct], 14);
    await call('member replace', ['member', 'replace', 'm1', '--platform', 'k3s', ...direct], 14);
    const { memberId } = await cluster.members[0]!.status();
    await call('member restart', ['member', 'restart', memberId.toString(16), '--dry-run', ...direct], 14);
    const learner = await cluster.addLearner();
    await learner.kill('SIGKILL');
    await call('member replace', ['member', 'replace', learner.name, '--dry-run', '--platform', 'plain', ...direct], 0);
    await call(MEMBERSHIP, ['member', 'remove', learner.name, '--yes', ...direct], 0);
  });

  test('the change log', async () => {
    await cluster.etcdctl(['put', '/k/1', 'one']);
    await call('backup', ['backup', ...from()], 0);
    const newest = readdirSync(join(disk, 'main'))
      .filter((name) => name.endsWith('.json'))
      .toSorted()
      .at(-1)!;
    const { revision, lineage } = JSON.parse(readFileSync(join(disk, 'main', newest), 'utf8')) as Manifest;
    const lease = /lease (\w+) granted/.exec(await cluster.etcdctl(['lease', 'grant', '600']))![1]!;
    await cluster.etcdctl(['put', '/k/4', 'new', `--lease=${lease}`]);
    await cluster.etcdctl(['del', '/k/1']);
    await call('changes --summary without a change log', ['changes', '/k/', '--summary', ...from()], 0);
    const { key, body } = await recordChanges(cluster.access(), { from: BigInt(revision), lineage });
    const path = join(disk, key.replace(/^default/, 'main'));
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, body);
    await call('changes', ['changes', '/k/', '--since', '1h', '--values', ...from()], 0);
    await call('changes --summary', ['changes', '/k/', '--summary', '--since', '1h', ...from()], 0);
    await call('list', ['list', ...from()], 0);
    await call('prune', ['prune', '--dry-run', ...from()], 0);
    await call('history', ['history', 'latest', '/k/1', '--all', ...from()], 0);
  });

  test('member logs', async () => {
    for (const name of ['elections-3.6', 'wal-damaged-3.6'])
      await call('doctor --log', ['doctor', '--log', join('test/fixtures/etcd-logs', `${name}.txt`)], name.startsWith('wal') ? 15 : 0);
  });

  test('the status of watched clusters, and dismiss', async () => {
    const store = join(directory, 'watched');
    await call('backup', ['backup', '--endpoints', cluster.endpoints.join(), '--to', store, '--cluster', 'team'], 0);
    const file = join(directory, 'watching.yaml');
    writeFileSync(
      file,
      JSON.stringify({ watch: true, stores: { disk: { type: 'local', path: store } }, stateDir: join(directory, 'watcher') }),
    );
    await call('status of watched clusters', ['status', '--config', file], 0);
    await call('dismiss', ['dismiss', 'team', '--config', file], 0);
    expect(await call('status of watched clusters', ['status', '--config', file], 0)).toMatchObject({ dismissed: ['team'] });
    expect(await call('dismiss', ['dismiss', 'team', '--config', file], 0)).toMatchObject({ stores: [] });
  });

  test('config, healthcheck and failures', async () => {
    await call('config check', ['config', 'check', ...from()], 0);
    await call('config check', ['config', 'check', '--to', directory, '--maintenance-window', '0 3 * * *'], 0);
    await call('config check', ['config', 'check', '--connect', ...from()], 0);
    await call('config print', ['config', 'print', ...from()], 0);
    await call('config docs', ['config', 'docs'], 0);
    await call('completion', ['completion', 'bash'], 0);
    const receiver = await startReceiver();
    const notify = { webhookUrl: receiver.url, slackUrl: 'http://127.0.0.1:1/' };
    const notifyConfig = join(directory, 'told.yaml');
    writeFileSync(
      notifyConfig,
      JSON.stringify({ clusters: { main: { endpoints: ['a:1'] } }, stores: { disk: { type: 'local', path: directory } }, notify }),
      {
        mode: 0o600,
      },
    );
    const newConfig = join(directory, 'new.yaml');
    await call(
      'init',
      ['init', '--dry-run', '--config', newConfig, '--endpoints', cluster.endpoints.join(','), '--to', join(directory, 'new')],
      0,
    );
    await call('notify', ['notify', 'test', '--config', notifyConfig], 1);
    await receiver.close();
    await call('healthcheck', ['healthcheck', '--http-listen', new URL(daemon.url).host], 0);
    writeFileSync(join(directory, 'broken.yaml'), 'clusters: {main: {endpints: [x], backup: {maxAge: 1D}}}\nstores: {}\n');
    await call('error', ['list', '--config', join(directory, 'broken.yaml')], 2);
    await call('error', ['list', '--from', 's3://', '--cluster', 'X Y'], 2);
  });

  test('every documented field was printed, except those documented as optional', () => {
    for (const [heading, fields] of documented()) {
      // The daemon prints its result only when it exits.
      if (heading === 'run') continue;
      const paths = [...(seen.get(heading === 'Errors' ? 'error' : heading) ?? [])];
      const missing = fields.filter(
        ({ path, optional, within }) =>
          !optional &&
          (within === undefined || paths.some((one) => one.startsWith(`${within}.`))) &&
          !paths.some((one) => covers(path, one)),
      );
      expect({ heading, missing: missing.map(({ path }) => path) }).toEqual({ heading, missing: [] });
    }
  });

  test('no undocumented field was printed', () => {
    for (const [heading, paths] of seen) {
      const fields = documented().get(heading === 'error' ? 'Errors' : heading) ?? [];
      const undocumented = [...paths].filter((path) => isUndocumented(path, fields));
      expect({ heading, strange: undocumented }).toEqual({ heading, strange: [] });
    }
  });

  test('every command has a section', () => {
    const headings = [...documented().keys()].flatMap((heading) => heading.split(', ').map((commandName) => commandName.split(' ')[0]));
    expect(COMMANDS.filter(({ name }) => !headings.includes(name)).map(({ name }) => name)).toEqual([]);
  });
});
