/** Determines the members of a StatefulSet, and whether they would start on the restored data and keep it. Pure. */
import { isAbsolute, join } from 'node:path/posix';
import { refused, usageError } from '../../../errors.ts';
import { isObject, listOf, textOf } from '../../../kubernetes/json.ts';
import type { Probe } from '../../../kubernetes/objects.ts';
import { kubectlFor } from '../../../platform/statefulset/hosts.ts';
import {
  type EtcdPod,
  type EtcdStatefulSet,
  podOf,
  type PodVolumeMount,
  requireSetting,
  unitOf,
} from '../../../platform/statefulset/read.ts';
import { unknownIn } from '../../../platform/statefulset/unknown-values.ts';
import { isWithin } from '../../../util/mounts.ts';
import { hostOf } from '../../../util/net/host.ts';
import { command } from '../../../util/quote.ts';
import { formatInitialCluster, type InitialCluster, parseInitialCluster } from '../../build/identity.ts';
import { PLACEHOLDER } from '../../build/targets.ts';
import type { PlanTarget } from '../types.ts';
import { ORDINAL, type PodMember } from './types.ts';

// Determines the members of a StatefulSet. Values from the user take precedence over the settings of the pods.

export interface MemberOverrides {
  readonly initialCluster: string | undefined;
  readonly dataDir: string | undefined;
  readonly walDir: string | undefined;
}

export interface FoundMembers {
  readonly members: readonly PodMember[];
  readonly pattern: PodMember | undefined;
  readonly initialCluster: string;
}

/** @throws WardenError `usage` if the manifest lacks a required value, `refused` if the data is not on a PVC */
export function membersOf(set: EtcdStatefulSet, given: MemberOverrides): FoundMembers {
  const named = given.initialCluster === undefined ? undefined : parseInitialCluster(given.initialCluster);
  const pods = podsOf(set, named);
  const members = pods.map((pod) => memberOf(set, pod, named, given));
  const initialCluster = formatInitialCluster(new Map(members.map(({ name, peerUrls }) => [name, peerUrls])));
  parseInitialCluster(initialCluster); // rejects two members with the same name or URL
  return { members, pattern: patternOf(set, members, given), initialCluster };
}

/** Returns the data locations in the form that a plan for hosts uses. The contents of the volumes are unknown. */
export function targetsOf(members: readonly PodMember[]): (PlanTarget & { readonly here: false })[] {
  return members.map(({ name, dataDir, walDir, clientUrls }) => ({
    member: name,
    dataDir,
    walDir,
    clientUrls,
    here: false,
    occupied: undefined,
  }));
}

function podsOf(set: EtcdStatefulSet, named: InitialCluster | undefined): EtcdPod[] {
  const pod = (index: number): EtcdPod => podOf(set, String(set.firstOrdinal + index));
  if (named !== undefined)
    return [...named].map(([name, urls]) => {
      const host = hostOf(urls[0] ?? '').split('.')[0] ?? '';
      const ordinal = [name, host]
        .map((text) => (text.startsWith(`${set.name}-`) ? text.slice(set.name.length + 1) : ''))
        .find((text) => /^\d+$/.test(text));
      if (ordinal !== undefined) return podOf(set, ordinal);
      throw usageError(
        `--initial-cluster lists member ${name}, which is not a pod of the StatefulSet ${set.name}`,
        `use the pod names as member names: ${exampleOf(set)}`,
      );
    });
  const configured = pod(0).setting('initial-cluster');
  const count =
    set.replicas > 0 || configured === undefined || unknownIn(configured) !== undefined
      ? set.replicas
      : parseInitialCluster(configured).size;
  if (count > 0) return Array.from({ length: count }, (_, index) => pod(index));
  throw usageError(`the StatefulSet ${set.name} has no replicas, so its members are unknown`, `list the members: ${exampleOf(set)}`);
}

function exampleOf(set: EtcdStatefulSet): string {
  const service = textOf(set.object.spec?.serviceName) || 'SERVICE';
  const urls = [0, 1, 2].map((index) => `${set.name}-${index}=http://${set.name}-${index}.${service}:2380`);
  return command('--initial-cluster', urls.join(','));
}

function memberOf(set: EtcdStatefulSet, pod: EtcdPod, named: InitialCluster | undefined, given: MemberOverrides): PodMember {
  const own = named && [...named].find(([name, urls]) => name === pod.name || hostOf(urls[0] ?? '').startsWith(`${pod.name}.`));
  const name = own?.[0] ?? requireSetting(pod, 'name', exampleOf(set));
  const dataDir = directoryOf(set, pod, name, 'data-dir', given.dataDir) ?? requireSetting(pod, 'data-dir', '--data-dir PATH');
  const walDir = directoryOf(set, pod, name, 'wal-dir', given.walDir);
  return {
    name,
    pod,
    peerUrls: own?.[1] ?? peerUrlsOf(set, pod, name),
    clientUrls: clientUrlsOf(pod),
    dataDir,
    walDir,
    mounts: [...new Set([dataDir, ...(walDir === undefined ? [] : [walDir])].map((path) => mountOf(pod, path)))],
  };
}

/** Either --initial-advertise-peer-urls or --initial-cluster provides the peer URLs. */
function peerUrlsOf(set: EtcdStatefulSet, pod: EtcdPod, name: string): readonly string[] {
  const advertised = pod.setting('initial-advertise-peer-urls');
  if (advertised !== undefined && unknownIn(advertised) === undefined) return urlsIn(advertised);
  const cluster = pod.setting('initial-cluster');
  const listed = cluster === undefined || unknownIn(cluster) !== undefined ? undefined : parseInitialCluster(cluster).get(name);
  return listed ?? urlsIn(requireSetting(pod, 'initial-advertise-peer-urls', exampleOf(set)));
}

/** Bitnami pods also advertise their Service, which may route to any member. */
function clientUrlsOf(pod: EtcdPod): readonly string[] {
  const configured = pod.setting('advertise-client-urls') ?? '';
  const urls = urlsIn(configured).filter((url) => unknownIn(url) === undefined);
  const own = urls.filter((url) => hostOf(url).split('.')[0] === pod.name);
  return own.length > 0 ? own : urls;
}

function urlsIn(text: string): string[] {
  return text.split(/[\s,]+/).filter((url) => url !== '');
}

function directoryOf(set: EtcdStatefulSet, pod: EtcdPod, member: string, flag: string, given: string | undefined): string | undefined {
  if (given !== undefined) return given.replaceAll(PLACEHOLDER, () => member);
  const configured = pod.setting(flag);
  if (configured === undefined || configured === '' || unknownIn(configured) !== undefined) return undefined;
  const directory = textOf(set.container.workingDir);
  if (isAbsolute(configured)) return join(configured, '.').replace(/(?<=.)\/$/, '');
  if (directory !== '') return join(directory, configured);
  throw usageError(
    `the ${flag} of ${pod.name} is the relative path ${configured}, and the manifest does not set a working directory`,
    `specify the absolute path: --${flag} PATH`,
  );
}

function mountOf(pod: EtcdPod, path: string): PodVolumeMount {
  const [mount] = pod.mounts.filter((each) => isWithin(path, each.path)).toSorted((a, b) => b.path.length - a.path.length);
  if (mount?.claim !== undefined) return mount;
  throw refused(
    `${path} of ${pod.name} is ${mount === undefined ? 'not in a volume' : `in the volume ${mount.volume}, which is of type ${mount.kind}, not a PVC`}: Kubernetes deletes it with the pod, so a restore there would be lost`,
    'if etcd uses a different directory, specify it with --data-dir; otherwise add a volumeClaimTemplate to the StatefulSet',
  );
}

/** One template can serve all pods only if everything follows from the ordinal. */
function patternOf(set: EtcdStatefulSet, members: readonly PodMember[], given: MemberOverrides): PodMember | undefined {
  const isRegular = members.every(({ name, pod }) => name === pod.name);
  if (members.length < 2 || !isRegular || JSON.stringify(set.object).includes(ORDINAL)) return undefined;
  const pod = podOf(set, ORDINAL);
  const named = new Map([[pod.name, [`http://${pod.name}.any:2380`]]]);
  return memberOf(set, pod, named, given);
}

// Detects configurations in which a restored StatefulSet would not start, or would lose the restored data.

/** @throws WardenError `refused` */
export function refuseUnstartable(set: EtcdStatefulSet, members: number): void {
  const { object, container, name } = set;
  const kubectl = (...args: readonly string[]): string => kubectlFor(unitOf(set), ...args);
  const probe = (['startupProbe', 'readinessProbe'] as const).find((each) => needsQuorum(container[each]));
  if (members > 1 && object.spec?.podManagementPolicy !== 'Parallel' && probe !== undefined)
    throw refused(
      `the StatefulSet ${name} would not start after a restore: with podManagementPolicy OrderedReady, Kubernetes starts ${name}-1 only when ${name}-0 is ready, and the ${probe} of ${name}-0 needs a quorum`,
      `set \`podManagementPolicy: Parallel\`. The field is immutable, so recreate the StatefulSet: run \`${kubectl('delete', 'statefulset', name, '--cascade=orphan')}\`, which keeps the pods and volumes, and apply the changed manifest`,
    );
  const recovery = podOf(set, '0').setting('disaster-recovery');
  if (set.isBitnami && /^(?:yes|true|1)$/i.test(recovery ?? ''))
    throw refused(
      `the chart's disasterRecovery is enabled: any pod that starts before the others would replace the restored data with one of the chart's snapshots`,
      `disable it with \`disasterRecovery.enabled=false\` in the values or \`${kubectl('set', 'env', `statefulset/${name}`, 'ETCD_DISASTER_RECOVERY=no')}\`, then create a new plan from the updated manifest`,
    );
}

/** /livez, /version and a serializable /health respond without the other members. */
function needsQuorum(probe: Probe | null | undefined): boolean {
  if (!isObject(probe)) return false;
  const target = [probe.httpGet?.path ?? '', ...listOf(probe.exec?.command)].map(textOf).join(' ').trim();
  // Commands such as wget request the same paths.
  if (/(?:^|\/)(?:health|readyz)(?![\w.-])/.test(target)) return !/serializable=true|exclude=linearizable_read/.test(target);
  return /healthcheck\.sh|etcdctl\b(?!.*\bendpoint\s+status\b)/s.test(target);
}
