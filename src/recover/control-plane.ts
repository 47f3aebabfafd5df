/** Plans the control plane for a kubeadm host that is new, or whose control plane no longer fits it. Changes nothing. */
import { isIP } from 'node:net';
import { createScratch } from '../archive/scratch.ts';
import { openBolt } from '../boltdb/bolt.ts';
import { scratchDirectory } from '../config/scratch-directory.ts';
import { hasData } from '../data-dir/data-dir.ts';
import { refused } from '../errors.ts';
import { NeedsManualSteps } from '../platform/manual-steps.ts';
import type { Scratch, ScratchFile } from '../mvcc/scratch.ts';
import { isSameFile } from '../platform/instances/files.ts';
import { readPodLaunches } from '../platform/instances/pods.ts';
import { readKubeletFacts } from '../platform/start/kubelet.ts';
import { CONTROL_PLANE } from '../platform/static-pods.ts';
import type { DatabaseSink } from '../restore/build/types.ts';
import type { RecoverContext } from './context.ts';
import { findPodsObstacle, listLeftovers, locateManifest } from '../platform/service/static-pods.ts';
import type { FixedSource } from '../restore/loss/stored.ts';
import type { LocalMember } from './host/types.ts';
import type { NewControlPlane } from './journal.ts';
import { dataReaderOf } from './kubeadm/keys.ts';
import { storedFileSets } from './kubeadm/file-sets.ts';
import type { PlannedFile } from './kubeadm/install.ts';
import { readNodeName } from './kubeadm/kubeadm.ts';
import { PODS } from './kubeadm/manifests.ts';
import { checkKubelet } from './host/local-member.ts';
import { planRebuild } from './kubeadm/rebuild.ts';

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
    const stopped = await findPodsToStop(signal);
    const db = await openBolt({ size: file.size, read: (offset, length) => file.read(offset, length) }, signal);
    const timeMs = 'time' in source ? Date.parse(source.time) : context.now().getTime();
    const request = {
      ...options,
      criSocket: await chooseCriSocket(options.criSocket, signal),
      stopped,
      lostHosts,
      readData: dataReaderOf(db, this.#scratch, signal),
      stored: storedFileSets(inputs.catalog?.backups ?? [], timeMs, inputs, context),
      // This is in memory, so the keys reach no disk before the question.
      scratchDirectory: '/run',
    };
    const { facts, files, manifests } = await planRebuild(request, signal);
    const settings = await readMemberSettings(manifests.etcd);
    const texts = files.flatMap((each): [string, string][] => ('content' in each ? [[each.path, each.content.toString()]] : []));
    const unchecked = await checkKubelet(Object.values(manifests), context, new Map(texts));
    const warnings = [...facts.warnings, ...unchecked];
    const isNewHost = (await locateManifest('etcd')) === undefined;
    return {
      controlPlane: { ...facts, warnings, manifests, isNewHost, leftovers: isNewHost ? stopped : [] },
      files,
      member: { ...member, ...settings, name: facts.name, hasData: await hasData(settings.dataDir), pods: CONTROL_PLANE },
    };
  }
}

/**
 * Returns the pods that have a manifest, or still run without one.
 * @throws WardenError `refused` if this host cannot stop them
 */
async function findPodsToStop(signal: AbortSignal): Promise<(typeof PODS)[number][]> {
  const obstacle = await findPodsObstacle(PODS, signal);
  if (obstacle !== undefined) throw refused(obstacle, 'fix that, and run the same command. The package of the kubelet has its unit');
  const present = await Promise.all(PODS.map(locateManifest));
  const running = (await listLeftovers(PODS, signal)).map(({ pod }) => pod);
  return PODS.filter((pod, index) => present[index] !== undefined || running.includes(pod));
}

async function readMemberSettings(
  manifest: string,
): Promise<Pick<LocalMember, 'dataDir' | 'walDir' | 'peerUrls' | 'localUrl' | 'clientUrl'>> {
  const [launch] = await readPodLaunches(manifest, '/');
  if (launch?.dataDir === undefined) throw new NeedsManualSteps('the manifest of etcd has no data directory on the host');
  const { dataDir, walDir, peerUrls, clientUrls, listenClientUrls } = launch;
  const clientUrl = clientUrls[0]!;
  const loopbackUrl = listenClientUrls.find((url) => /\/\/(?:127\.|\[::1\])/.test(url));
  return { dataDir, walDir, peerUrls, localUrl: loopbackUrl ?? clientUrl, clientUrl };
}
