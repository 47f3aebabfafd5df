// @programs etcd-3.6 versitygw openssh
/** Whatever happens to one store, each command does its job with the other, says which store has failed, and exits. */
import { readdirSync, writeFileSync } from 'node:fs';
import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, test, vi } from 'vitest';
import { isEveryVariantTested, variants } from '../../../tools/programs.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { freePorts, startProcess, until } from '../../support/processes.ts';
import { type RunningWarden, startDaemon } from '../../support/run-warden.ts';
import { type Gateway, startGateway } from '../../support/stores/s3-gateway.ts';
import { canHangShare } from '../../support/stores/share.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';
import { type Command, COMMANDS } from './faults/commands.ts';
import { type Fault, type FaultName, FAULTS } from './faults/faults.ts';
import { completeTemplate, createTemplate, DEADLINE_MS, openSite, type Setup, type Site, type Template } from './faults/site.ts';

// Most rows wait for a timeout of the product.
vi.setConfig({ maxConcurrency: 12, testTimeout: 2 * DEADLINE_MS });

type Row = readonly [command: keyof typeof COMMANDS, fault: FaultName, position: Setup['position']];

const USUAL_ROWS: readonly Row[] = [
  ['list', 'hung', 'last'],
  ['backup', 'withdrawn during a write', 'first'],
  ['import', 'out of inodes', 'first'],
];
const ALL_ROWS = keysOf(FAULTS).flatMap((fault) =>
  keysOf(COMMANDS)
    .filter((command) => appliesTo(FAULTS[fault], COMMANDS[command]))
    .flatMap((command) => (['first', 'last'] as const).map((position): Row => [command, fault, position])),
);
const OTHER_ROWS = ALL_ROWS.filter((row) => !USUAL_ROWS.some((usual) => usual.join() === row.join()));
const USUAL_FROM_ROWS = [['restore', 'hung']] as const;
const OTHER_FROM_ROWS = keysOf(COMMANDS)
  .filter((command) => 'codeWithFrom' in COMMANDS[command])
  .flatMap((command) => (['hung', 'a bucket that hangs'] as const).map((fault) => [command, fault] as const))
  .filter((row) => row.join() !== USUAL_FROM_ROWS[0].join());
/** The stream then lasts for several seconds. */
const SLOW_STREAM = { backup: { maxRate: '100kB/s' } };
/** The name of the store, or its location, outside the progress line. */
const NAMES_STORE = /^(?!waiting for).*(?:\bother\b(?! (?:cluster|member|store|host))|\/mount\/etcd|s3:\/\/broken)/m;

let cluster: Cluster;
let gateway: Gateway | undefined;
let template: Template;

function keysOf<Table extends object>(table: Table): (keyof Table)[] {
  return Object.keys(table) as (keyof Table)[];
}

function appliesTo({ isDuringWrite }: Fault, { streamsSnapshot }: Command): boolean {
  return isDuringWrite !== true || streamsSnapshot === true;
}

/** Accepts connections, and never responds. */
async function startSilentServer(): Promise<Disposable & { readonly url: string; readonly sockets: readonly Socket[] }> {
  const sockets: Socket[] = [];
  const server = createServer((socket) => void sockets.push(socket.on('error', () => {}))).listen(0, '127.0.0.1');
  await once(server, 'listening');
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    sockets,
    [Symbol.dispose]() {
      for (const socket of sockets) socket.destroy();
      server.close();
    },
  };
}

function bucketOf({ bucket }: Fault, silentUrl: string): Setup['other'] {
  if (bucket === undefined) return undefined;
  const endpoint = bucket === 'refuses' ? gateway!.endpoint : silentUrl;
  const login = { accessKeyId: gateway!.accessKey, secretAccessKey: 'a-revoked-secret' };
  return { type: 's3', bucket: 'broken', endpoint, region: gateway!.region, pathStyle: true, ...login, retries: 1, requestTimeout: '5s' };
}

/** The requests to this bucket never time out. */
function endlessBucketOf(
  endpoint: string,
  login: object = { accessKeyId: 'dummy', secretAccessKey: 'dummy' },
): NonNullable<Setup['other']> {
  return { type: 's3', bucket: 'broken', endpoint, pathStyle: true, ...login, requestTimeout: '1d' };
}

function setupOf(command: Command, fault: Fault, position: Setup['position'], silentUrl: string): Setup {
  const own = command.clusterOptions?.(template.directory) ?? {};
  const slowed = { ...own, backup: { ...(own['backup'] as object), ...SLOW_STREAM.backup } };
  const clusterOptions = fault.isDuringWrite === true ? slowed : own;
  return { position, other: bucketOf(fault, silentUrl), clusterName: command.clusterName, clusterOptions };
}

async function waitForSpool({ namespace, share, directory }: Site, position: Setup['position']): Promise<void> {
  const spoolDirectory = join(position === 'first' ? share : join(directory, 'disk'), '.tmp');
  let before: readonly string[] = [];
  // The files that probe a store are gone within one poll.
  const hasLastingFile = (): boolean => {
    const names = namespace.list(spoolDirectory);
    const isLasting = names.some((name) => before.includes(name));
    before = names;
    return isLasting;
  };
  await until(hasLastingFile, 'no spool appears', { everyMs: 500, timeoutMs: DEADLINE_MS });
}

const outputOf = (running: RunningWarden): string => running.stdout() + running.stderr();

describe.runIf(canHangShare).concurrent('with one broken store of two', () => {
  beforeAll(async () => {
    const isComplete = isEveryVariantTested();
    cluster = await startCluster({ minor: '3.6', members: isComplete ? 3 : 1 });
    await cluster.fill({ keys: 100, valueBytes: 3000, seed: 1 });
    template = await createTemplate(cluster);
    if (!isComplete) return;
    await completeTemplate(template);
    gateway = await startGateway();
    await gateway.createBucket('broken');
  });
  afterAll(async () => {
    await Promise.all([cluster?.stop(), gateway?.stop()]);
  });

  test.for(variants(USUAL_ROWS, OTHER_ROWS))(
    '%s does its job and exits: %s, %s',
    async ([commandName, faultName, position], { expect }) => {
      const command: Command = COMMANDS[commandName];
      const fault: Fault = FAULTS[faultName];
      using silent = await startSilentServer();
      await using site = await openSite(template, setupOf(command, fault, position, silent.url));
      if (fault.isDuringWrite !== true) await fault.inject?.(site);
      const running = site.start(command.args(site));
      if (fault.isDuringWrite === true) {
        await waitForSpool(site, position);
        await fault.inject?.(site);
      }
      if (command.isDaemon === true) {
        const isDone = (): boolean => command.hasSucceeded(site, '') && outputOf(running).includes('backup partial');
        await until(isDone, () => outputOf(running), { timeoutMs: DEADLINE_MS, everyMs: 500 });
        running.kill('SIGTERM');
      }

      const { code } = await running.done;
      const output = outputOf(running);
      const mustRefuse = command.needsEveryListing === true && fault.effect === 'away';
      const mustName = command.names.includes(fault.effect);
      const outcome = { code, hasSucceeded: command.hasSucceeded(site, output), namesStore: mustName && NAMES_STORE.test(output) };
      expect(outcome, output).toEqual({
        code: command.codes[faultName] ?? command.codes[fault.effect],
        hasSucceeded: !mustRefuse,
        namesStore: mustName,
      });
      const belowMountPoint = readdirSync(site.pathOf('mount'));
      expect(belowMountPoint).toEqual([]);
    },
  );

  test.for(variants(USUAL_FROM_ROWS, OTHER_FROM_ROWS))(
    '%s --from does not wait for another store: %s',
    async ([commandName, faultName], { expect }) => {
      const command: Command = COMMANDS[commandName];
      const fault: Fault = FAULTS[faultName];
      using silent = await startSilentServer();
      await using site = await openSite(template, setupOf(command, fault, 'first', silent.url));
      await fault.inject?.(site);
      const running = site.start([...command.args(site), '--from', 'disk']);
      const { code } = await running.done;
      const output = outputOf(running);
      expect({ code, hasSucceeded: command.hasSucceeded(site, output) }, output).toEqual({
        code: command.codeWithFrom,
        hasSucceeded: true,
      });
      expect(output).not.toContain('waiting for the store other');
      expect(silent.sockets).toHaveLength(0);
    },
  );

  test.for(variants(['linked'], ['mounted']))(
    'restore --from keeps a hung store that is %s in the data directory',
    async (how, { expect }) => {
      const dataDir = join(template.directory, 'restored');
      const entry = join(dataDir, 'nas');
      await using site = await openSite(template, { position: 'first', other: { type: 'local', path: join(entry, 'etcd') } });
      const args = [...COMMANDS.restore.args(site), '--from', 'disk', '--replace'];
      await site.start(args).done;
      await (how === 'linked' ? site.namespace.run('ln', '-s', site.mountPoint, entry) : site.namespace.run('mkdir', entry));
      await site.namespace.hang(how === 'linked' ? site.mountPoint : entry);
      const { code, stderr } = await site.start(args).done;
      expect(code, stderr).toBe(0);
      expect(readdirSync(site.pathOf('restored'))).toEqual(
        expect.arrayContaining(['member', 'nas', expect.stringContaining('before-restore')]),
      );
    },
  );

  test.for(['doctor', 'status'])('%s reports on etcd although its only store never responds', async (command, { expect }) => {
    using silent = await startSilentServer();
    const clusterOptions = { backup: { stores: ['other'] } };
    await using site = await openSite(template, { position: 'last', other: endlessBucketOf(silent.url), clusterOptions });
    const { code, stdout } = await site.start([command, '--json']).done;
    expect(code, stdout).toBe(command === 'doctor' ? 15 : 1);
    expect(stdout).toContain('"backups-unknown"');
    expect(stdout).toContain(cluster.members[0]!.name);
  });

  test('the daemon backs up a cluster while the backup of another one waits for its bucket', async ({ expect }) => {
    using silent = await startSilentServer();
    const settings = { endpoints: cluster.endpoints, coordinate: false, maintenance: { enabled: false } };
    const clusterOf = (store: string): object => ({ ...settings, backup: { schedule: 'off', stores: [store] } });
    const directory = temporaryDirectory('two-clusters');
    const token = 'a-long-and-random-token-of-this-test';
    const tokenFile = join(directory, 'token');
    writeFileSync(tokenFile, token, { mode: 0o600 });
    const [port] = await freePorts(1);
    await using daemon = await startDaemon({
      api: { listen: `127.0.0.1:${port}`, tokenFile },
      stores: {
        disk: { type: 'local', path: join(directory, 'disk') },
        other: endlessBucketOf(silent.url, { accessKeyIdFile: tokenFile, secretAccessKeyFile: tokenFile }),
      },
      clusters: { stuck: clusterOf('other'), healthy: clusterOf('disk') },
    });
    const request = { method: 'POST', headers: { authorization: `Bearer ${token}` } };
    const startBackup = async (name: string): Promise<boolean> =>
      (await fetch(`http://127.0.0.1:${port}/api/v1/clusters/${name}/backup`, request)).ok;
    for (const name of ['stuck', 'healthy']) await until(() => startBackup(name), 'the API starts no backup');
    const isBackedUp = (): boolean => daemon.output().includes('backup complete');
    await until(isBackedUp, () => daemon.output(), { timeoutMs: DEADLINE_MS, everyMs: 500 });
    expect(await daemon.metric('etcd_warden_backup_consecutive_failures', { cluster: 'stuck' })).toBe(0);
    // A stop would wait for the stuck backup.
    daemon.kill('SIGKILL');
  });

  test('delete reports the code and the hint of the store that has failed', async ({ expect }) => {
    await using site = await openSite(template, { position: 'last' });
    await FAULTS['read-only'].inject(site);
    const { stdout } = await site.start(['delete', site.ids[0]!, '--json']).done;
    const error = { code: 'store-unavailable', hint: expect.stringContaining('read-write') };
    expect(JSON.parse(stdout)).toMatchObject({ results: [{ outcome: 'removed' }, { store: 'other', outcome: 'failed', error }] });
  });

  test('copy latest reports the ID of the backup also for a destination that is away', async ({ expect }) => {
    await using site = await openSite(template, { position: 'last' });
    await FAULTS.unmounted.inject(site);
    const { stdout } = await site.start(['copy', 'latest', '--from', 'disk', '--to', 'other', '--to', site.pathOf('copy'), '--json']).done;
    const id = site.ids[1];
    expect(JSON.parse(stdout)).toMatchObject({
      results: [
        { id, outcome: 'copied' },
        { id, outcome: 'failed' },
      ],
    });
  });

  test('a command exits although another process is blocked on the same path', async ({ expect }) => {
    await using site = await openSite(template, { position: 'last' });
    await FAULTS.hung.inject(site);
    // As the daemon's probe does, it holds the lookup of the store's directory.
    const probe = startProcess('nsenter', [...site.namespace.enterArgs, 'stat', site.share]);
    const running = site.start(['get', 'latest', '/app/key']);
    await until(
      () => running.stderr().includes('waiting for the store other; '),
      () => outputOf(running),
    );
    running.kill('SIGINT');
    expect(await running.done).toMatchObject({ code: 130 });
    process.kill(probe.pid, 'SIGKILL');
  });

  test.for([
    ['one signal', ['SIGINT']],
    ['two signals', ['SIGINT', 'SIGTERM']],
  ] as const)('a backup that is blocked on its spool names the store, and exits after %s', async ([, signals], { expect }) => {
    await using site = await openSite(template, { position: 'first', clusterOptions: SLOW_STREAM });
    const running = site.start(['backup']);
    await waitForSpool(site, 'first');
    await FAULTS.hung.inject(site);
    await until(
      () => running.stderr().includes('waiting for the store other; '),
      () => outputOf(running),
    );
    for (const signal of signals) running.kill(signal);
    // The disk timeout, which is two minutes, would end it too.
    await until(() => running.child.exitCode !== null, 'the command does not exit');
    expect(await running.done).toMatchObject({ code: 130 });
  });
});
