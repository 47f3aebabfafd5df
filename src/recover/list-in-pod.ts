/** Runs `list` in a temporary pod with the image, the configuration and the credentials of a workload. etcd need not run. */
import { randomBytes } from 'node:crypto';
import { text } from 'node:stream/consumers';
import type { JobContext } from '../context.ts';
import { asError, refused, usageError, WardenError } from '../errors.ts';
import { Kubectl, type Permission } from '../platform/statefulset/kubectl.ts';
import { fetchCpuShare, fetchNeighbors, fetchWorkload, type WorkloadReference } from '../platform/statefulset/workload.ts';
import { findWardenContainer, flagValuesOf, NODE } from '../restore/plan/statefulset/jobs.ts';
import type { WardenContainer } from '../restore/plan/statefulset/types.ts';
import { abortAfter } from '../util/timeouts.ts';
import { LIFETIME_MS, type ListingParts, listingPodOf, storeFlagsOf } from './listing-pod.ts';
import { UnfitImage, waitUntilRunning, withinQuota } from './statefulset/helper-pod.ts';
import { requirePermissions } from './statefulset/session.ts';

export interface ListRequest {
  readonly kubeContext: string | undefined;
  readonly workload: WorkloadReference;
  readonly cluster: string | undefined;
  /** Further flags of `list`. */
  readonly flags: readonly string[];
  /** Infinity without a terminal. */
  readonly width: number;
  readonly warn: (message: string) => void;
}

export interface Listing {
  readonly exitCode: number;
  readonly stdout: string;
  readonly stderr: string;
}

const PERMISSIONS: readonly Permission[] = [
  ['get', 'pods'],
  ['create', 'pods'],
  ['delete', 'pods'],
  ['create', 'pods/exec'],
];
const CLEAN_UP_TIMEOUT_MS = 20_000;
const DIRECT_HINT = 'to read the store from this host, name it with --from instead';

export async function listInPod(request: ListRequest, { signal, progress }: Pick<JobContext, 'signal' | 'progress'>): Promise<Listing> {
  const { workload } = request;
  const kubectl = await Kubectl.open(request.kubeContext, workload.namespace, signal);
  const warden = await fetchWardenContainer(kubectl, workload, signal);
  await requirePermissions(kubectl, PERMISSIONS, signal);
  const cpuShare = await fetchCpuShare(kubectl, 1, signal);
  const name = `${workload.name}-list-${randomBytes(3).toString('hex')}`;
  progress({ step: 'list', message: `starting a pod that reads the stores of ${warden.workload}` });
  try {
    await startPod(kubectl, warden, { name, width: request.width, cpuShare }, signal);
    return await runList(kubectl, name, flagsOf(request, warden), signal);
  } finally {
    const removal = ['delete', 'pod', name, '--ignore-not-found', '--wait=false'];
    const failure = await kubectl.run(removal, { signal: abortAfter(CLEAN_UP_TIMEOUT_MS) }).catch(asError);
    if (failure instanceof Error) request.warn(`${failure.message}; run \`${kubectl.line(...removal)}\``);
  }
}

async function fetchWardenContainer(kubectl: Kubectl, { type, name }: WorkloadReference, signal: AbortSignal): Promise<WardenContainer> {
  const { namespace } = kubectl;
  const object = await fetchWorkload(kubectl, type, name, signal);
  const neighbors = type === 'statefulset' ? await fetchNeighbors(kubectl, signal) : [];
  const warden = findWardenContainer(neighbors, { object, namespace });
  if (warden !== undefined) return warden;
  throw usageError(
    `the stores of ${type}/${name} in the namespace ${namespace} are unknown, because no etcd-warden container was found`,
    `name the CronJob that takes the backups with --cronjob NAMESPACE/NAME; ${DIRECT_HINT}`,
  );
}

function flagsOf({ workload, cluster, flags }: ListRequest, warden: WardenContainer): string[] {
  // Each cluster has its own CronJob, so one that was only found nearby may be that of another cluster.
  const isNamed = warden.workload === `${workload.type}/${workload.name}`;
  const [own] = isNamed ? flagValuesOf(warden.container, '--cluster') : [];
  const chosen = cluster ?? own;
  return [...storeFlagsOf(warden), ...(chosen === undefined ? [] : [`--cluster=${chosen}`]), ...flags];
}

async function startPod(
  kubectl: Kubectl,
  warden: WardenContainer,
  parts: Omit<ListingParts, 'reservesResources'>,
  signal: AbortSignal,
): Promise<void> {
  const create = (reservesResources: boolean): Promise<string> =>
    kubectl.run(['create', '--validate=false', '-f', '-'], { signal, input: listingPodOf(warden, { ...parts, reservesResources }) });
  // A LimitRange or a policy may reject a pod without requests.
  await withinQuota(() => create(false).catch(() => create(true)), signal);
  try {
    await waitUntilRunning(kubectl, parts.name, signal);
  } catch (error) {
    if (!(error instanceof UnfitImage)) throw error;
    throw refused(`a pod cannot run the image ${warden.image} of ${warden.workload}: ${error.message}`, DIRECT_HINT);
  }
}

async function runList(kubectl: Kubectl, pod: string, flags: readonly string[], signal: AbortSignal): Promise<Listing> {
  const argv = ['exec', pod, '-c', 'etcd-warden', '--', NODE, 'bin/etcd-warden', 'list', '--quiet', ...flags];
  const { child, failure, errorOutput } = kubectl.spawn(argv, abortAfter(LIFETIME_MS, signal));
  child.stdin.end();
  const [stdout, stderr, error] = await Promise.all([text(child.stdout).catch(() => ''), errorOutput, failure]);
  signal.throwIfAborted();
  if (error === undefined) return { exitCode: 0, stdout, stderr };
  // Without this line, kubectl itself has failed.
  const exit = /^command terminated with exit code (\d+)\n?$/m.exec(stderr);
  if (exit === null) throw error;
  const listing = { exitCode: Number(exit[1]), stdout, stderr: stderr.slice(0, exit.index) };
  const wasKilled = listing.exitCode > 128;
  if (wasKilled)
    throw new WardenError('job-crashed', `\`list\` was killed in the pod ${pod}, with exit code ${listing.exitCode}`, {
      hint: DIRECT_HINT,
    });
  return listing;
}
