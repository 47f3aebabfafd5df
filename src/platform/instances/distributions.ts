/** Finds the etcd that RKE2, k3s, k0s or OpenShift manages. They generate its settings at every start. */
import { join } from 'node:path';
import { K3S, type Rancher, RKE2 } from '../rancher.ts';
import { parseYaml } from '../settings.ts';
import { exists, listNames, readText, viewThrough, WHOLE_HOST } from './files.ts';
import { readLaunch } from './launch.ts';
import type { HostProcess } from './processes.ts';
import type { FoundDefinition, Launch } from './types.ts';
import { readUnitFiles } from './unit-files.ts';

export async function listDistributions(processes: readonly HostProcess[], root: string): Promise<FoundDefinition[]> {
  const found = await Promise.all([
    readRancher(RKE2, processes, root),
    readRancher(K3S, processes, root),
    readK0s(root),
    readOpenShift(root),
  ]);
  return found.filter((definition) => definition !== undefined);
}

/** Returns the command line of a server's unit, and its configuration files merged in the order in which it reads them. */
export async function readRancherSettings(
  { unit, config }: Rancher,
  root: string,
): Promise<{ readonly args: readonly string[]; readonly options: Readonly<Record<string, unknown>>; readonly hasUnit: boolean }> {
  const service = (await readUnitFiles(`${unit}.service`, root))?.service;
  const dropIns = (await listNames(join(root, `${config}.d`))).filter((file) => /\.ya?ml$/i.test(file));
  const texts = await Promise.all([config, ...dropIns.map((file) => `${config}.d/${file}`)].map((path) => readText(join(root, path))));
  const parsed = await Promise.all(texts.map(async (text) => text && parseYaml(text)));
  return {
    args: service?.argv ?? [],
    options: Object.fromEntries(parsed.flatMap((file) => Object.entries(file ?? {}))),
    hasUnit: service !== undefined,
  };
}

interface RancherDatastore {
  /** `unstarted`: a server is installed, but has no data yet, or this user cannot see it. `none`: nothing is installed. */
  readonly kind: 'etcd' | 'unstarted' | 'external' | 'sqlite' | 'agent' | 'none';
  /** The `server` directory in the data directory. */
  readonly server: string;
}

/** @param running the command line of the running server */
export async function readRancherDatastore(rancher: Rancher, running: readonly string[], root: string): Promise<RancherDatastore> {
  const { args, options, hasUnit } = await readRancherSettings(rancher, root);
  const argv = [...running, ...args].join(' ');
  const moved = / (?:--data-dir|-d)[= ](\/\S+)/.exec(argv)?.[1] ?? options['data-dir'];
  const server = typeof moved === 'string' ? join(moved, 'server') : rancher.server;
  const has = (path: string): Promise<boolean> => exists(join(root, server, path));
  if ((await has('db/etcd/config')) || (await has('db/etcd/member'))) return { kind: 'etcd', server };
  if (options['datastore-endpoint'] !== undefined || / --datastore-endpoint/.test(argv)) return { kind: 'external', server };
  if (await has('db/state.db')) return { kind: 'sqlite', server };
  if (await has('.')) return { kind: 'unstarted', server };
  // An agent has a configuration file too.
  if (await has('../agent')) return { kind: 'agent', server };
  const isInstalled = hasUnit || (await exists(join(root, rancher.config, '..')));
  return { kind: isInstalled ? 'unstarted' : 'none', server };
}

async function readRancher(rancher: Rancher, processes: readonly HostProcess[], root: string): Promise<FoundDefinition | undefined> {
  const { name, product, unit } = rancher;
  // These processes overwrite their command line, so its arguments may be joined by spaces.
  const process = processes.find(({ argv }) => new RegExp(`^(?:\\S*/)?${name}[ -]server\\b`).test(argv.join(' ')));
  const { kind, server } = await readRancherDatastore(rancher, process?.argv ?? [], root);
  const hasEtcd = kind === 'etcd';
  if (!hasEtcd && kind !== 'unstarted') return undefined;
  const dataDir = `${server}/db/etcd`;
  const pki = `${server}/tls/etcd`;
  const generated = await launchOf([`--config-file=${dataDir}/config`], root);
  const fixed = await launchOf(tlsArgs(dataDir, `${pki}/server-ca.crt`), root, `${product} has not written the settings of etcd`);
  const next = generated.complete ? { ...generated, certificates: [...generated.certificates, ...fixed.certificates] } : fixed;
  return {
    platform: name,
    label: `the etcd of ${product}`,
    unit,
    next,
    ...(name === 'k3s' && hasEtcd && process ? { pid: process.pid } : {}),
  };
}

async function readK0s(root: string): Promise<FoundDefinition | undefined> {
  const argv = (await readUnitFiles('k0scontroller.service', root))?.service.argv ?? [];
  const base = / --data-dir[= ](\/\S+)/.exec(argv.join(' '))?.[1] ?? '/var/lib/k0s';
  if (!(await exists(join(root, base, 'etcd')))) return undefined;
  const next = await launchOf(tlsArgs(`${base}/etcd`, `${base}/pki/etcd/ca.crt`), root, 'k0s generates the settings of etcd');
  return { platform: 'plain', label: 'the etcd of k0s', next };
}

async function readOpenShift(root: string): Promise<FoundDefinition | undefined> {
  if (!(await exists(join(root, 'etc/kubernetes/static-pod-resources')))) return undefined;
  const next = await launchOf(['--data-dir=/var/lib/etcd'], root, 'the etcd operator generates the settings of etcd');
  return { platform: 'openshift', label: 'the etcd of OpenShift', next };
}

function tlsArgs(dataDir: string, ca: string): string[] {
  return [`--data-dir=${dataDir}`, '--listen-client-urls=https://127.0.0.1:2379', `--trusted-ca-file=${ca}`];
}

function launchOf(args: readonly string[], root: string, gap?: string): Promise<Launch> {
  return readLaunch({ args, environment: new Map(), view: viewThrough([WHOLE_HOST], '/', root), gap });
}
