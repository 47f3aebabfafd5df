// @programs etcd-3.6 patroni
/** etcd is lost while a standby of Patroni lacks committed rows. After a restore, the node that has them must lead. */
import { mkdtempSync, readdirSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { isEveryVariantTested, patroniReleasesUnderTest, program } from '../../../tools/programs.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { createPatroniNode, type PatroniNode, unpackPatroni } from '../../support/restore/patroni.ts';
import { run } from '../../support/processes.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const ROWS = '20000';
const TOMORROW = new Date(Date.now() + 86_400_000).toISOString();

interface Situation {
  readonly settings?: { readonly synchronous_mode?: true; readonly failsafe_mode?: true };
  readonly switchover?: 'scheduled in the backup' | 'since the backup';
  /** It then knows the primary only from the restored keys. */
  readonly restartsStandby?: true;
  readonly logsIn?: true;
}

const SYNCHRONOUS: Situation = { settings: { synchronous_mode: true } };
const SITUATIONS = Object.entries<Situation>({
  'asynchronous replication': {},
  'synchronous mode': SYNCHRONOUS,
  'a scheduled switchover': { switchover: 'scheduled in the backup' },
  'failsafe mode': { settings: { failsafe_mode: true }, switchover: 'since the backup' },
  'a restarted standby': { restartsStandby: true },
  'a failover since the backup': { switchover: 'since the backup' },
  'a synchronous failover, and a restarted standby': { ...SYNCHRONOUS, switchover: 'since the backup', restartsStandby: true },
});

/** CI runs only the power cut. */
const isExtended = isEveryVariantTested();

describe.each(patroniReleasesUnderTest())('%s', (release) => {
  const orders = release === 'patroni-3' ? ['standby'] : ['standby', 'primary'];
  let root: string;
  let etcd: Cluster;
  let primary: PatroniNode;
  let standby: PatroniNode;
  let store: string;
  /** The flags of etcd-warden for a cluster with authentication. */
  let login: string[];

  beforeAll(async () => {
    root = temporaryDirectory('patroni', tmpdir());
    await unpackPatroni(program(release), root);
  });
  afterAll(() => removeDirectory(root));
  afterEach(async () => {
    for (const each of [primary, standby, etcd]) await each[Symbol.asyncDispose]();
    for (const name of readdirSync(join(root, 'tmp'))) removeDirectory(join(root, 'tmp', name));
  });

  const read = (key: string): Promise<string> =>
    etcd.etcdctl(['get', `/service/demo/${key}`, '--print-value-only', ...(login.length > 0 ? ['--user', 'root:secret'] : [])]);
  const untilKeyNames = (key: string, node: PatroniNode): Promise<void> =>
    node.until(`in the key ${key}`, async () => (await read(key)).includes(node.name));
  const untilReplicated = (): Promise<void> =>
    standby.until('streaming', async () => {
      const isStreaming = (await primary.sql('select state from pg_stat_replication')) === 'streaming';
      return isStreaming && (await read(`members/${standby.name}`)).includes('"running"');
    });

  async function enableAuthentication(): Promise<string[]> {
    for (const line of ['user add root:secret', 'user grant-role root root', 'auth enable']) await etcd.etcdctl(line.split(' '));
    const file = join(root, 'tmp', 'password');
    writeFileSync(file, 'secret', { mode: 0o600 });
    return ['--user', 'root', '--password-file', file];
  }

  async function startNodes({ settings = {}, logsIn }: Situation): Promise<void> {
    etcd = await startCluster({ minor: '3.6' });
    store = mkdtempSync(join(root, 'tmp', 'store'));
    login = logsIn ? await enableAuthentication() : [];
    const credentials = logsIn ? { username: 'root', password: 'secret' } : {};
    primary = await createPatroniNode(root, 'pg1', etcd.endpoints[0]!, settings, credentials);
    standby = await createPatroniNode(root, 'pg2', etcd.endpoints[0]!, settings, credentials);
    primary.start();
    await primary.until('the primary', async () => /^\d+\s*$/.test(await read('initialize')) && (await primary.isWritable()));
    await primary.sql('create table t (v text)');
    standby.start();
    await untilReplicated();
    if (settings.synchronous_mode) await untilKeyNames('sync', standby);
    if (settings.failsafe_mode) await untilKeyNames('failsafe', standby);
  }

  async function switchOver(...flags: string[]): Promise<void> {
    await primary.patronictl('switchover', '--leader', primary.name, '--candidate', standby.name, '--force', ...flags);
  }

  /** Takes a backup, lets the standby fall behind, and ends etcd. */
  async function loseEtcd(situation: Situation): Promise<void> {
    await startNodes(situation);
    if (situation.switchover === 'scheduled in the backup') {
      await switchOver('--scheduled', TOMORROW);
      await untilKeyNames('failover', standby);
    }
    const backup = await runInProcess(['backup', '--endpoints', etcd.endpoints[0]!, '--to', store, ...login]);
    expect(backup.code, backup.stderr).toBe(0);
    if (situation.switchover === 'since the backup') {
      await switchOver();
      [primary, standby] = [standby, primary];
      await primary.until('promoted', () => primary.isWritable());
      await untilReplicated();
    }

    await primary.sql('set synchronous_commit = local; alter role replicator nologin');
    await primary.sql('select pg_terminate_backend(pid) from pg_stat_replication');
    await primary.sql(`insert into t select repeat('x', 1000) from generate_series(1, ${ROWS})`);
    expect(await standby.sql('select count(*) from t')).toBe('0');

    for (const { link } of [primary, standby]) link.refuse();
    await etcd.members[0]!.kill('SIGKILL');
    if (situation.settings?.failsafe_mode)
      await primary.until('in failsafe mode', () => primary.log().includes('failsafe mode is enabled'));
    else await primary.until('demoted', async () => (await primary.sql('select pg_is_in_recovery()')) === 't');
  }

  /** @returns the printed command that ends the wait, if any */
  async function restore(...flags: string[]): Promise<string | undefined> {
    const [member] = etcd.members;
    const target = ['--platform', 'plain', '--data-dir', member!.dataDir, '--member', 'm1', '--initial-cluster', `m1=${member!.peer}`];
    const source = ['--latest', '--from', store, '--endpoints', member!.endpoint];
    const { code, stdout, stderr } = await runInProcess(['restore', ...source, ...target, '--replace', ...flags]);
    expect(code, stderr).toBe(0);
    await member!.restart();
    return /^ +etcdctl (.* del .*)$/m.exec(stdout)?.[1];
  }

  async function endWait(etcdctlArgs: string | undefined): Promise<void> {
    expect(etcdctlArgs).toBeDefined();
    await run('sh', ['-c', `"$0" ${etcdctlArgs}`, program('etcdctl', '3.6')]);
  }

  /** Lets a node reach etcd, starts it if needed, and waits until it leads, or has twice declined to. */
  async function connect(node: PatroniNode): Promise<void> {
    const refusals = (): number => node.log().match(/not the healthiest node|and following a leader/g)?.length ?? 0;
    const before = refusals();
    node.link.heal();
    node.start();
    await node.until('in the election', async () => (await read('leader')).includes(node.name) || refusals() >= before + 2);
  }

  async function readRowsOfLeader(): Promise<string> {
    await primary.until('led by any node', async () => (await read('leader')).trim() !== '');
    const leader = (await read('leader')).includes(primary.name) ? primary : standby;
    await leader.until('writable', () => leader.isWritable());
    return leader.sql('select count(*) from t');
  }

  describe.runIf(isExtended).each(orders)('if the %s returns first', (first) => {
    test.each(SITUATIONS)('no row is lost with %s', async (_name, situation) => {
      await loseEtcd(situation);
      if (situation.restartsStandby) await standby.kill();
      const deletion = await restore();
      for (const node of first === 'standby' ? [standby, primary] : [primary, standby]) await connect(node);
      // Only a primary that has stayed writable needs no operator.
      const isWritable = situation.settings?.failsafe_mode === true;
      expect((await read('leader')).trim()).toBe(isWritable ? primary.name : '');
      if (!isWritable) await endWait(deletion);
      expect(await readRowsOfLeader()).toBe(ROWS);
    });
  });

  test('after a power cut, a lagging standby waits for the primary', async () => {
    await loseEtcd(SYNCHRONOUS);
    for (const node of [primary, standby]) await node.kill();
    const deletion = await restore();
    for (const node of [standby, primary]) await connect(node);
    await endWait(deletion);
    expect(await readRowsOfLeader()).toBe(ROWS);
  });

  test.runIf(isExtended)('the marker is needed: without it, a standby does not wait for a primary that is down', async () => {
    await loseEtcd({});
    await primary.kill();
    await restore('--without', '/service/demo/status');
    await connect(standby);
    expect(await readRowsOfLeader()).toBe('0');
  });

  test.runIf(isExtended)('with a password, Patroni leads again without a restart', async () => {
    await loseEtcd({ logsIn: true });
    const deletion = await restore(...login);
    for (const node of [standby, primary]) await connect(node);
    await endWait(`${deletion} --password secret`);
    expect(await readRowsOfLeader()).toBe(ROWS);
  });

  test.runIf(isExtended)('with a password and no bump, Patroni leads again after the restart that the restore prints', async () => {
    await loseEtcd({ logsIn: true });
    const deletion = await restore('--no-bump', ...login);
    for (const node of [standby, primary]) {
      await node.kill();
      await connect(node);
    }
    await endWait(`${deletion} --password secret`);
    expect(await readRowsOfLeader()).toBe(ROWS);
  });

  test.runIf(isExtended)('with kept keys and a password, the primary leads again if it restarts while the standby is stopped', async () => {
    await loseEtcd({ ...SYNCHRONOUS, logsIn: true });
    expect(await restore('--keep-leader-keys', ...login)).toBeUndefined();
    for (const node of [standby, primary]) await node.kill();
    for (const node of [primary, standby]) await connect(node);
    expect(await readRowsOfLeader()).toBe(ROWS);
  });

  test.runIf(isExtended)('a manual failover elects a primary that the restored key failsafe does not list', async () => {
    await loseEtcd({ settings: { failsafe_mode: true } });
    await primary.kill();
    const deletion = await restore();
    const { [primary.name]: _joinedLater, ...others } = JSON.parse(await read('failsafe')) as Record<string, string>;
    await etcd.etcdctl(['put', '/service/demo/failsafe', JSON.stringify(others)]);
    for (const node of [standby, primary]) await connect(node);
    await endWait(deletion);
    await primary.patronictl('failover', '--candidate', primary.name, '--force');
    expect(await readRowsOfLeader()).toBe(ROWS);
  });

  test.runIf(isExtended)('the omission is needed: with the old key sync, the standby ignores that the primary is ahead', async () => {
    await loseEtcd(SYNCHRONOUS);
    await restore('--keep-leader-keys', '--without', '/service/demo/leader');
    await connect(standby);
    expect(await readRowsOfLeader()).toBe('0');
  });
});
