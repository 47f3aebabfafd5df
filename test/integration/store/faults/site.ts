/**
 * An installation with two stores: `disk` is healthy, and `other` has a fault. Each site is a copy of one template,
 * which its own mount namespace shows at the template's path, so that the state directory fits.
 */
import { cpSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseKey } from '../../../../src/format/object-keys.ts';
import { program } from '../../../../tools/programs.ts';
import type { Cluster } from '../../../support/etcd/cluster.ts';
import { freePorts, run, until } from '../../../support/processes.ts';
import { type RunningWarden, runWarden, startDaemon, startWarden, WARDEN } from '../../../support/run-warden.ts';
import { type MountNamespace, startMountNamespace } from '../../../support/stores/share.ts';
import { removeDirectory, temporaryDirectory } from '../../../support/watchdog.ts';

/** Longer than any wait of the product with one broken store, also on a busy host. */
export const DEADLINE_MS = 8 * 60_000;

type Options = Readonly<Record<string, unknown>>;

export interface Template {
  readonly directory: string;
  readonly cluster: Cluster;
  /** The IDs of its two backups, oldest first. Both stores have them, and a change log that follows them. */
  readonly ids: readonly string[];
  /** A reserved address for a restored member. */
  readonly peerUrl: string;
}

export interface Setup {
  readonly position: 'first' | 'last';
  /** Replaces the share. */
  readonly other?: Options | undefined;
  readonly clusterName?: string | undefined;
  readonly clusterOptions?: Options | undefined;
}

export interface Site extends Template, AsyncDisposable {
  readonly namespace: MountNamespace;
  readonly mountPoint: string;
  /** The directory of the store `other`. */
  readonly share: string;
  /** Adds `--config`. The process is killed after {@link DEADLINE_MS}. */
  start(args: readonly string[]): RunningWarden;
  /** Returns the path under which the test sees a file of this site. */
  pathOf(name: string): string;
  /** Lists the IDs of the backups in the store `disk`, oldest first. */
  listBackups(): string[];
}

function configOf(
  { directory, cluster }: Pick<Template, 'directory' | 'cluster'>,
  { position, other: replacement, clusterName = 'main', clusterOptions }: Setup,
): Options {
  const disk = { type: 'local', path: join(directory, 'disk') };
  const other = replacement ?? { type: 'local', path: join(directory, 'mount/etcd') };
  return {
    stateDir: join(directory, 'state'),
    http: { listen: 'off' },
    // All sites share the cluster.
    clusters: { [clusterName]: { endpoints: cluster.endpoints, coordinate: false, ...clusterOptions } },
    stores: position === 'first' ? { other, disk } : { disk, other },
  };
}

/** Also leaves `snapshot.db` in the directory. */
export async function createTemplate(cluster: Cluster): Promise<Template> {
  const directory = temporaryDirectory('faults');
  const configFile = join(directory, 'config.yaml');
  writeFileSync(configFile, JSON.stringify(configOf({ directory, cluster }, { position: 'last' })), { mode: 0o600 });
  const ids: string[] = [];
  await cluster.etcdctl(['put', '/app/gone', 'last']);
  await cluster.etcdctl(['del', '/app/gone']);
  for (const value of ['old', 'new']) {
    await cluster.etcdctl(['put', '/app/key', value]);
    ids.push((await runWarden(['backup', '--config', configFile, '--json'])).json<{ id: string }>().id);
  }
  await cluster.etcdctl(['snapshot', 'save', join(directory, 'snapshot.db')], { endpoints: cluster.endpoints.slice(0, 1) });
  const [port] = await freePorts(1);
  return { directory, cluster, ids, peerUrl: `http://127.0.0.1:${port}` };
}

/** Adds what only a few commands need. */
export async function completeTemplate(template: Template): Promise<void> {
  const { directory, cluster } = template;
  await run(program('ssh-keygen'), ['-q', '-t', 'ed25519', '-N', '', '-f', join(directory, 'signing-key')]);
  const clusterOptions = { backup: { schedule: 'off' }, changes: { keep: '1d', every: '1s', folder: join(directory, 'changes') } };
  const { http: _, ...config } = configOf(template, { position: 'last', clusterOptions });
  await using daemon = await startDaemon(config);
  const hasSegment = (store: string): boolean =>
    readdirSync(join(directory, store), { recursive: true, encoding: 'utf8' }).some((key) => parseKey(key)?.type === 'changes');
  await until(
    async () => {
      await cluster.etcdctl(['put', '/app/later', 'recorded']);
      return hasSegment('disk') && hasSegment('mount/etcd');
    },
    () => `no change log:\n${daemon.output()}`,
    { everyMs: 1000 },
  );
  await daemon.stop();
}

export async function openSite(template: Template, setup: Setup): Promise<Site> {
  const { directory } = template;
  const own = temporaryDirectory('site');
  cpSync(directory, own, { recursive: true, preserveTimestamps: true });
  writeFileSync(join(own, 'config.yaml'), JSON.stringify(configOf(template, setup)));
  const mountPoint = join(directory, 'mount');
  const namespace = await startMountNamespace();
  await namespace.run('mount', '--bind', own, directory);
  await namespace.run('mv', mountPoint, join(directory, 'exported'));
  mkdirSync(join(own, 'mount'));
  await namespace.run('mount', '-t', 'tmpfs', '-o', 'size=64m,mode=700', 'share', mountPoint);
  await namespace.run('cp', '-a', join(directory, 'exported/etcd'), mountPoint);
  return {
    ...template,
    namespace,
    mountPoint,
    share: join(mountPoint, 'etcd'),
    start(args) {
      const config = ['--config', join(directory, 'config.yaml')];
      const line = [...namespace.enterArgs, process.execPath, WARDEN, ...args, ...config];
      return startWarden(line, { program: 'nsenter', timeoutMs: DEADLINE_MS });
    },
    pathOf: (name) => join(own, name),
    listBackups() {
      const keys = readdirSync(join(own, 'disk/main')).map((name) => parseKey(`main/${name}`));
      return keys.flatMap((key) => (key?.type === 'manifest' ? [key.id] : [])).toSorted();
    },
    async [Symbol.asyncDispose]() {
      await namespace[Symbol.asyncDispose]();
      removeDirectory(own);
    },
  };
}
