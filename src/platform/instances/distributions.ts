/** Recognizes the nodes of RKE2, k3s, k0s and OpenShift: the etcd that they manage, their roles, and those that run no etcd. */
import { join } from 'node:path';
import { K3S, type Rancher, RKE2 } from '../rancher.ts';
import { parseYaml } from '../settings.ts';
import { exists, isMissing, listNames, readText, viewThrough, WHOLE_HOST } from './files.ts';
import { readLaunch } from './launch.ts';
import type { HostProcess } from './processes.ts';
import type { FoundDefinition, Launch } from './types.ts';
import { readUnitFiles } from './unit-files.ts';

// Finds the etcd that RKE2, k3s, k0s or OpenShift manages. They generate its settings at every start.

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
async function readRancherSettings(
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
async function readRancherDatastore(rancher: Rancher, running: readonly string[], root: string): Promise<RancherDatastore> {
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

// Recognizes Kubernetes nodes that run no etcd by design. Where nothing listens on such a node, no quorum was lost.

export interface EtcdAbsence {
  /** Starts with "this host". */
  readonly message: string;
  readonly hint: string;
}

const ENABLED_UNITS = 'etc/systemd/system/multi-user.target.wants';
const ONLY_ETCD = 'etcd-warden backs up only etcd';
const OTHER_HOST = 'run etcd-warden on a host with etcd, or name its members with --endpoints';

/** Call it only if this host has no etcd instance. Returns undefined unless the files of the host show the reason. */
export async function explainAbsentEtcd(root = '/'): Promise<EtcdAbsence | undefined> {
  const found = await Promise.all([
    readRancherAbsence(K3S, root),
    readRancherAbsence(RKE2, root),
    readK0sAbsence(root),
    readMicroK8s(root),
    readKubeadmWorker(root),
  ]);
  return found.find((absence) => absence !== undefined);
}

async function readRancherAbsence(rancher: Rancher, root: string): Promise<EtcdAbsence | undefined> {
  const { name, product } = rancher;
  const { kind, server } = await readRancherDatastore(rancher, [], root);
  switch (kind) {
    case 'sqlite': {
      const migrate = rancher === K3S ? ', or switch k3s to etcd with `cluster-init: true`' : '';
      return absence(
        `${product} keeps its data in SQLite`,
        `back up ${server}/db and ${server}/token with another tool${migrate}; ${ONLY_ETCD}`,
      );
    }
    case 'external':
      return absence(
        `${product} keeps its data in the database of \`datastore-endpoint\``,
        `if that database is etcd, name its members with --endpoints; ${ONLY_ETCD}`,
      );
    case 'agent':
      // A server that has lost its directory looks the same, but has no such unit enabled.
      return (await exists(join(root, ENABLED_UNITS, `${name}-agent.service`)))
        ? absence(`it is an agent of ${product}`, OTHER_HOST)
        : undefined;
    default:
      return undefined;
  }
}

async function readK0sAbsence(root: string): Promise<EtcdAbsence | undefined> {
  if (!(await exists(join(root, 'var/lib/k0s/db/state.db')))) return undefined;
  return absence('k0s keeps its data in SQLite', `use \`k0s backup\`; ${ONLY_ETCD}`);
}

/** Kine translates etcd's API for another database. */
async function readMicroK8s(root: string): Promise<EtcdAbsence | undefined> {
  const args = await readText(join(root, 'var/snap/microk8s/current/args/kube-apiserver'));
  if (!/^--etcd-servers.*kine\.sock/m.test(args ?? '')) return undefined;
  return absence('MicroK8s keeps its data in dqlite', `use \`microk8s dbctl backup\`; ${ONLY_ETCD}`);
}

/** A damaged control-plane node still has some of its own files. */
async function readKubeadmWorker(root: string): Promise<EtcdAbsence | undefined> {
  const inKubernetes = (name: string): string => join(root, 'etc/kubernetes', name);
  const ofEveryNode = ['kubelet.conf', 'pki/ca.crt'].map(inKubernetes);
  const ofControlPlane = ['admin.conf', 'scheduler.conf', 'pki/sa.key', 'pki/etcd', 'manifests/kube-apiserver.yaml'].map(inKubernetes);
  const signs = await Promise.all([...ofEveryNode.map(exists), ...[...ofControlPlane, join(root, 'var/lib/etcd')].map(isMissing)]);
  return signs.every(Boolean) ? absence('it is a Kubernetes worker node', OTHER_HOST) : undefined;
}

function absence(reason: string, hint: string): EtcdAbsence {
  return { message: `this host has no etcd, because ${reason}`, hint };
}

// Reads how an RKE2 or k3s server is managed, and which roles it has. Both decide how its cluster is restored.

export interface RancherNode {
  /** The file which shows that Rancher provisioned this node. Undefined for a standalone or imported cluster. */
  readonly managedBy: string | undefined;
  /** This server runs either etcd or an API server, so the cluster has servers of both kinds. */
  readonly splitRoles: boolean;
}

const ROLE_SETTINGS = ['disable-apiserver', 'disable-etcd'];

export async function readRancherNode(rancher: Rancher, root = '/'): Promise<RancherNode> {
  // Rancher's system agent writes the first file, and is configured by the second.
  const markers = [`${rancher.config}.d/50-rancher.yaml`, '/etc/rancher/agent/config.yaml'];
  const found = await Promise.all(markers.map((path) => exists(join(root, path))));
  const { args, options } = await readRancherSettings(rancher, root);
  // Flags override the files. The k3s installer puts flags into the unit.
  const isSet = (name: string): boolean => {
    const flag = args.findLast((arg) => arg === `--${name}` || arg.startsWith(`--${name}=`));
    return /^(?:true|yes|on|t|1)$/i.test(flag === undefined ? String(options[name]) : (flag.split('=')[1] ?? 'true'));
  };
  return { managedBy: markers[found.indexOf(true)], splitRoles: ROLE_SETTINGS.some(isSet) };
}
