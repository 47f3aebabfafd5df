/** Extends a recovery to a kubeadm host that is new, or whose control plane no longer fits it. */
import { access, chmod, constants, mkdir, readFile } from 'node:fs/promises';
import { isIP } from 'node:net';
import { hostname, networkInterfaces } from 'node:os';
import { delimiter, join } from 'node:path';
import { createScratch } from '../archive/scratch.ts';
import { openBolt } from '../boltdb/bolt.ts';
import { scratchDirectory } from '../config/scratch-directory.ts';
import { hasData } from '../data-dir/data-dir.ts';
import { exists, writeEdit } from '../data-dir/files.ts';
import { refused } from '../errors.ts';
import { NeedsManualSteps } from '../platform/manual-steps.ts';
import { runHostCommand } from '../platform/start/tools.ts';
import type { Scratch, ScratchFile } from '../mvcc/scratch.ts';
import type { LocalConnection } from '../platform/instances/connection.ts';
import { isSameFile } from '../platform/instances/files.ts';
import { readIdentity } from '../platform/instances/list.ts';
import { readPodLaunches } from '../platform/instances/pods.ts';
import type { EtcdInstance } from '../platform/instances/types.ts';
import { readKubeletFacts } from '../platform/start/kubelet.ts';
import { CONTROL_PLANE, heldPathOf, manifestPathOf, MANIFESTS } from '../platform/static-pods.ts';
import type { DatabaseSink } from '../restore/build/types.ts';
import { type RecoverContext, withCluster } from './context.ts';
import { recordedIn } from './decide/progress.ts';
import { START_TIMEOUT_MS } from './host/service.ts';
import { controlKubelet, findPodsObstacle, listLeftovers, locateManifest } from '../platform/service/static-pods.ts';
import type { FixedSource } from '../restore/loss/stored.ts';
import type { LocalMember } from './host/types.ts';
import { copiesDirectoryOf, type Journal, keepOriginal, type NewControlPlane, type RebuildJournal } from './journal.ts';
import { hasLostAddress } from './kubeadm/addresses.ts';
import { urlOf } from './kubeadm/client.ts';
import { dataReaderOf } from './kubeadm/keys.ts';
import { storedFileSets } from './kubeadm/file-sets.ts';
import { installFiles, type PlannedFile, saveFiles, uninstallFiles } from './kubeadm/install.ts';
import { KUBELET_CONFIG, KUBELET_KUBECONFIG, readNodeName } from './kubeadm/kubeadm.ts';
import { describePod, PODS } from './kubeadm/manifests.ts';
import { checkKubelet } from './kubeadm/preflight.ts';
import { PKI, planRebuild } from './kubeadm/rebuild.ts';
import { registerControlPlane } from './kubeadm/adapt.ts';
import type { StepWork } from './run/runner.ts';

export interface ControlPlaneOptions {
  readonly newCa: boolean;
  readonly name: string | undefined;
  readonly address: string | undefined;
  /** A path or a `unix://` URL. */
  readonly criSocket: string | undefined;
}

export interface PlannedControlPlane {
  readonly controlPlane: NewControlPlane;
  /** The member as its new manifest describes it. */
  readonly member: LocalMember;
  /** They include keys, so they stay out of the journal. */
  readonly files: readonly PlannedFile[];
}

const DATA_DIR = '/var/lib/etcd';
const LOCAL_URL = 'https://127.0.0.1:2379';

/** Whether this host could become a control-plane node. */
export async function hasKubeadm(): Promise<boolean> {
  const directories = (process.env['PATH'] ?? '').split(delimiter).filter(Boolean);
  const found = await Promise.allSettled(directories.map((directory) => access(join(directory, 'kubeadm'), constants.X_OK)));
  return found.some(({ status }) => status === 'fulfilled');
}

/** Whether kubeadm's stacked etcd cannot start here: the host has another address, or lacks its certificates or its kubelet settings. */
export async function isControlPlaneUnusable(): Promise<boolean> {
  const [etcd, apiServer] = await Promise.all(['etcd', 'kube-apiserver'].map(locateManifest));
  if (etcd === undefined || apiServer === undefined || !(await hasKubeadm())) return false;
  const manifest = await readFile(etcd, 'utf8');
  const needed = [KUBELET_CONFIG, (await describePod(manifest)).inputs.get('trusted-ca-file') ?? KUBELET_CONFIG];
  return (await hasLostAddress(manifest)) || (await Promise.all(needed.map((path) => exists(path)))).includes(false);
}

/** Whether this is the process of kubeadm's etcd, whose manifest was deleted. */
export async function isLeftover({ platform, pid, effective }: EtcdInstance, signal: AbortSignal): Promise<boolean> {
  if (platform !== 'plain' || effective.dataDir !== DATA_DIR) return false;
  return (await listLeftovers(['etcd'], signal)).some((each) => each.pid === pid);
}

/** A kubelet that keeps its settings also keeps its container runtime. */
async function chooseCriSocket(given: string | undefined, signal: AbortSignal): Promise<string | undefined> {
  const path = given?.replace(/^unix:\/\//i, '');
  if (path?.startsWith('/') === false)
    throw refused(`${JSON.stringify(given)} is not a socket`, 'give --cri-socket a path, such as unix:///run/containerd/containerd.sock');
  const { socket, deadRuntime } = await readKubeletFacts(signal);
  const isKept = socket !== undefined && (await readNodeName('/')) !== undefined;
  if (isKept && path !== undefined && !(await isSameFile('/', socket, path)))
    throw refused(`the kubelet of this host uses ${socket}, not ${path}`, 'omit --cri-socket');
  const chosen = path ?? (isKept || deadRuntime === undefined ? socket : undefined);
  return chosen && `unix://${chosen}`;
}

/** The files may not exist yet. */
export function connectionIn(certificatesDir: string = PKI): LocalConnection {
  const directory = `${certificatesDir}/etcd`;
  return {
    endpoints: [LOCAL_URL],
    caFile: `${directory}/ca.crt`,
    certFile: `${directory}/healthcheck-client.crt`,
    keyFile: `${directory}/healthcheck-client.key`,
  };
}

/** Stands for the member of a new host until the data shows its settings. An old member with one of its addresses is gone. */
export async function readNewHostMember(): Promise<LocalMember> {
  const addresses = Object.values(networkInterfaces()).flatMap((each = []) =>
    each.filter(({ internal, scopeid }) => !internal && !scopeid),
  );
  const directories = { dataDir: DATA_DIR, walDir: undefined };
  return {
    platform: 'kubeadm',
    label: `the static pod ${manifestPathOf('etcd')}`,
    unit: 'etcd',
    name: hostname().toLowerCase(),
    ...directories,
    peerUrls: addresses.map(({ address }) => urlOf(address, 2380)),
    localUrl: LOCAL_URL,
    clientUrl: LOCAL_URL,
    hasData: await hasData(DATA_DIR),
    owner: undefined,
    identity: await readIdentity(directories),
    pods: CONTROL_PLANE,
    dependents: [],
  };
}

/** Receives the database of the source in a scratch file, and plans the control plane from it. */
export class ControlPlanePlanner {
  readonly #options: ControlPlaneOptions;
  readonly #context: RecoverContext;
  readonly #scratch: Scratch;
  #file: ScratchFile | undefined;

  constructor(options: ControlPlaneOptions, context: RecoverContext) {
    this.#options = options;
    this.#context = context;
    this.#scratch = createScratch(scratchDirectory(context.config), { encrypted: true });
  }

  readonly sink: DatabaseSink = {
    write: async (block) => {
      this.#file ??= await this.#scratch.create();
      return this.#file.append(block);
    },
    restart: () => this.close(),
  };

  async close(): Promise<void> {
    await this.#file?.close();
    this.#file = undefined;
  }

  /** @throws WardenError `refused` */
  async plan(member: LocalMember, source: FixedSource, lostHosts: readonly string[]): Promise<PlannedControlPlane> {
    const options = this.#options;
    const context = this.#context;
    const file = this.#file;
    if (file === undefined) throw new TypeError('the control plane is planned before its data was read');
    const { signal, inputs } = context;
    context.progress({ step: 'look', message: 'planning the control plane' });
    if (options.address !== undefined && isIP(options.address) === 0)
      throw refused(
        `${JSON.stringify(options.address)} is not an IP address`,
        'give --apiserver-advertise-address an address of this host',
      );
    const obstacle = await findPodsObstacle(PODS, signal);
    if (obstacle !== undefined) throw refused(obstacle, 'fix that, and run the same command. The package of the kubelet has its unit');
    const present = await Promise.all(PODS.map(locateManifest));
    const running = (await listLeftovers(PODS, signal)).map(({ pod }) => pod);
    const stopped = PODS.filter((pod, index) => present[index] !== undefined || running.includes(pod));
    const db = await openBolt({ size: file.size, read: (offset, length) => file.read(offset, length) }, signal);
    const timeMs = 'time' in source ? Date.parse(source.time) : context.now().getTime();
    const { facts, files, manifests } = await planRebuild(
      {
        ...options,
        criSocket: await chooseCriSocket(options.criSocket, signal),
        stopped,
        lostHosts,
        readData: dataReaderOf(db, this.#scratch, signal),
        stored: storedFileSets(inputs.catalog?.backups ?? [], timeMs, inputs, context),
        // This is in memory, so the keys reach no disk before the question.
        scratchDirectory: '/run',
      },
      signal,
    );
    const [launch] = await readPodLaunches(manifests.etcd, '/');
    if (launch?.dataDir === undefined) throw new NeedsManualSteps('the manifest of etcd has no data directory on the host');
    const { dataDir, walDir, peerUrls, clientUrls, listenClientUrls } = launch;
    const texts = files.flatMap((each): [string, string][] => ('content' in each ? [[each.path, each.content.toString()]] : []));
    const unchecked = await checkKubelet(Object.values(manifests), context, new Map(texts));
    const warnings = [...facts.warnings, ...unchecked];
    const isNewHost = (await locateManifest('etcd')) === undefined;
    return {
      controlPlane: { ...facts, warnings, manifests, isNewHost, leftovers: isNewHost ? stopped : [] },
      files,
      member: {
        ...member,
        name: facts.name,
        dataDir,
        walDir,
        peerUrls,
        localUrl: listenClientUrls.find((url) => /\/\/(?:127\.|\[::1\])/.test(url)) ?? clientUrls[0]!,
        clientUrl: clientUrls[0]!,
        hasData: await hasData(dataDir),
        pods: CONTROL_PLANE,
      },
    };
  }
}

function savedFilesOf(journal: Journal): string {
  return join(copiesDirectoryOf(journal), 'control-plane');
}

/** Call this before the journal is first saved, so that a rerun installs the same certificates. */
export function saveControlPlane(journal: Journal, { files }: PlannedControlPlane): Promise<void> {
  return saveFiles(files, savedFilesOf(journal));
}

/** Before the data was read, the connection was that of kubeadm's defaults. */
export function withControlPlane(context: RecoverContext, { member, rebuild }: RebuildJournal): RecoverContext {
  const { cluster } = context;
  if (rebuild.controlPlane === undefined) return context;
  const { endpoints: _endpoints, ...tls } = connectionIn(rebuild.controlPlane.certificatesDir);
  return withCluster(context, { ...cluster, endpoints: [member.localUrl], tls: { ...cluster.tls, ...tls } });
}

/** The manifests are written as those of stopped pods. That of etcd comes last, because it marks the host as set up. */
export const INSTALL_STEP: StepWork<RebuildJournal> = {
  title: 'write the certificates, kubeconfigs, manifests and kubelet settings, and restart the kubelet',
  async run(journal, { signal }) {
    const paths = await installFiles(savedFilesOf(journal));
    await mkdir(MANIFESTS, { recursive: true, mode: 0o755 });
    const { manifests } = recordedIn(journal.rebuild, 'controlPlane');
    for (const pod of PODS.toReversed()) {
      const path = heldPathOf(pod);
      await keepOriginal(journal, path);
      await writeEdit({ path, text: manifests[pod] }, signal);
      await chmod(path, 0o600);
    }
    await runHostCommand('systemctl', ['enable', 'kubelet'], signal);
    await controlKubelet('restart', signal);
    return [`wrote ${paths.length + PODS.length} files of the control plane; copies are in ${copiesDirectoryOf(journal)}`];
  },
};

export const REGISTER_STEP: StepWork<RebuildJournal> = {
  title: 'wait for the Node of this host, and mark it as a control-plane node',
  async run({ rebuild }, { signal }) {
    const controlPlane = recordedIn(rebuild, 'controlPlane');
    await registerControlPlane(controlPlane, { timeoutMs: START_TIMEOUT_MS, signal });
    return [`${controlPlane.name} is a control-plane node`];
  },
};

/** The pods must be stopped. */
export async function uninstallControlPlane(journal: Journal, signal: AbortSignal): Promise<void> {
  const isInstalled = journal.mode === 'rebuild' && journal.rebuild.controlPlane !== undefined;
  if (isInstalled) await uninstallFiles(savedFilesOf(journal));
  if (isInstalled || journal.files.some(({ path }) => path === KUBELET_KUBECONFIG)) await controlKubelet('restart', signal);
}
