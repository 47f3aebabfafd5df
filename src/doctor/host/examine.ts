/** Finds the members of a cluster that belong on this host, and examines them for `doctor`, `status` and the daemon. */
import { newestFor } from '../../catalog/choice.ts';
import { successionsOf } from '../../catalog/generations/successions.ts';
import type { Catalog } from '../../catalog/types.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { areLocal } from '../../etcd/cluster/peer-urls.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterView, Member } from '../../etcd/types.ts';
import { exists } from '../../platform/instances/files.ts';
import { isAnyOnThisHost } from '../../platform/instances/match.ts';
import type { EtcdInstance } from '../../platform/instances/types.ts';
import { explainAbsentEtcd } from '../../platform/instances/distributions.ts';
import { readOpenJournals } from '../../platform/attempts/journals.ts';
import { listMaskedUnits } from '../../platform/start/facts.ts';
import { statefulSetOfUrls } from '../../platform/statefulset/pod-urls.ts';
import { MANIFESTS } from '../../platform/static-pods.ts';
import type { Step } from '../../step.ts';
import { command } from '../../util/quote.ts';
import { raceTimeout } from '../../util/timeouts.ts';
import { findLocalMembers } from '../local-members.ts';
import { PEER_CODES } from '../members/peer-steps.ts';
import { isExcluded } from '../members/presence.ts';
import type { Finding } from '../types.ts';
import type { Diagnosis } from './diagnose.ts';
import { manualStep, RUN_AGAIN } from './fixes.ts';
import type { PeerOptions } from './peers.ts';
import { findInJournal, findSuspendedPolicy, findTrace } from './recoveries.ts';

export interface HostReport {
  readonly causes: readonly Finding[];
  /** What this user or pod cannot see. */
  readonly gaps: readonly string[];
  /** What the peers of the first member have shown. */
  readonly others?: Diagnosis['others'] | undefined;
}

interface Subject extends Pick<ClusterConfig, 'endpoints'> {
  /** Undefined if no member responds. */
  readonly view: ClusterView | undefined;
}

type ListBackups = () => Promise<Catalog | undefined> | undefined;

const LISTING_TIMEOUT_MS = 4_000;
const NO_MEMBERS = { instances: [], members: [] };
const POD_GAP = "this pod cannot see the node's processes, units and logs: run `etcd-warden doctor` as root on the node";

/**
 * While all members work, this only looks for the directory of the recovery journals.
 * @param view undefined if no member responds
 * @throws only when the signal aborts
 */
export async function examineHost(
  { endpoints, keyPrefix, user }: Pick<ClusterConfig, 'endpoints' | 'keyPrefix' | 'user'>,
  view: ClusterView | undefined,
  listBackups: ListBackups,
  signal: AbortSignal,
): Promise<HostReport> {
  const subject = { endpoints, view };
  const { open, unreadable, hasHolds = false } = await readOpenJournals();
  const isComplete =
    view !== undefined && view.silent.length === 0 && view.members.every((member) => member.reachable && !isExcluded(member));
  const { instances: all, members: matched } =
    isComplete && unreadable.length === 0 && !hasHolds ? NO_MEMBERS : await findLocalMembers(subject, view, signal);
  const members = matched.length > 0 ? matched.map(({ instance }) => instance) : await findMisconfigured(all, subject, signal);
  const recoveries = await Promise.all([
    // A host that gets a new control plane has a journal before it has an etcd.
    ...open.map(async (journal) => {
      const { peerUrls, localUrl, clientUrl } = journal.member;
      return (await isOfCluster({ peerUrls, clientUrls: [localUrl, clientUrl] }, subject, signal)) ? findInJournal(journal) : undefined;
    }),
    ...unreadable.slice(0, 1).flatMap((path) => members.map((instance) => findTrace(instance, path, signal))),
  ]);
  if (recoveries.some(Boolean)) return reportOf(recoveries);
  if (isComplete) return reportOf(await Promise.all(members.map((instance) => findSuspendedPolicy(instance))));
  const absent = view?.members.filter(({ reachable }) => !reachable).flatMap(({ peerUrls }) => peerUrls);
  const isPod = process.env['KUBERNETES_SERVICE_HOST'] !== undefined;
  if (members.every(({ pid }) => pid === undefined) && (isPod || members.length === 0)) {
    const urls = absent ?? endpoints;
    if (statefulSetOfUrls(urls) !== undefined || !(await isAnyOnThisHost(urls, signal))) return reportOf([]);
    if (isPod) return { causes: [], gaps: [POD_GAP] };
    if (all.length > 0) return reportOf([]);
    return reportOf([(await findUndefined(signal)) ?? (await findNoEtcd(subject, listBackups, signal))]);
  }
  const readSuccessions = async () => {
    const catalog = await listBackups();
    return catalog && successionsOf(catalog);
  };
  const options = { keyPrefix, user, readSuccessions, view };
  const examined = await Promise.all(members.map((instance) => examineMember(instance, options, listBackups, signal)));
  const reports = examined.filter((report) => report !== undefined);
  return { causes: reports.flatMap(({ causes }) => causes), gaps: reports.flatMap(({ gaps }) => gaps), others: reports[0]?.others };
}

/** @returns undefined if the member works, or if the findings about the cluster explain why it does not */
async function examineMember(
  instance: EtcdInstance,
  options: PeerOptions,
  listBackups: ListBackups,
  signal: AbortSignal,
): Promise<HostReport | undefined> {
  const state = await findMemberState(instance, options.view, signal);
  if (state === 'responds') return undefined;
  const { diagnoseHost } = await import('./diagnose.ts');
  const { cause, gaps, others } = await diagnoseHost(instance, signal, options);
  if (state === 'cut-off' && !PEER_CODES.has(cause?.code ?? '')) return undefined;
  const subject = instance.effective.name;
  // With a quorum, the other members have newer data than any directory.
  const first = cause?.code === 'data-missing' && !others.haveQuorum ? await findStepsToFormerData(listBackups, signal) : [];
  const finding = cause && {
    code: cause.code,
    subject,
    measured: cause.message,
    evidence: cause.evidence,
    steps: [...first, ...cause.steps],
  };
  return { ...reportOf([finding]), gaps, others };
}

async function findStepsToFormerData(listBackups: ListBackups, signal: AbortSignal): Promise<Step[]> {
  const catalog = await raceTimeout(LISTING_TIMEOUT_MS, signal, async () => listBackups()).catch(() => undefined);
  const backup = newestFor('restore', catalog?.backups ?? []);
  return backup === undefined ? [] : (await import('./former-data.ts')).findFormerDataSteps(backup, signal);
}

/** `cut-off`: it responds without a quorum, and stopped peers are not the obvious reason. */
async function findMemberState(
  { effective, identity }: EtcdInstance,
  view: ClusterView | undefined,
  signal: AbortSignal,
): Promise<'down' | 'cut-off' | 'responds'> {
  // A learner cannot tell whether the voters are there, but their peer ports can.
  const serving = view?.members.filter(({ reachable, learner }) => reachable && (view.quorum || !learner)) ?? [];
  const own = serving.find(
    ({ id, name, peerUrls }) =>
      peerUrls.some((url) => effective.peerUrls.includes(url)) || (hex(id) === identity?.memberId && name === effective.name),
  );
  if (own === undefined) return 'down';
  if (!isExcluded(own)) return 'responds';
  const isAnotherHostUp = view?.members.some((other) => other !== own && other.started && !isAbsent(other)) === true;
  return isAnotherHostUp || !(await isAnyOnThisHost(own.peerUrls, signal)) ? 'cut-off' : 'responds';
}

function isAbsent({ error }: Member): boolean {
  return error?.connection === 'refused' || error?.connection === 'dropped';
}

function reportOf(found: readonly (Finding | undefined)[]): HostReport {
  return { causes: found.filter((finding) => finding !== undefined).map((finding) => ({ ...finding, role: 'cause' })), gaps: [] };
}

/** A masked unit and a manifest that was taken away define no instance. */
async function findUndefined(signal: AbortSignal): Promise<Finding | undefined> {
  const manifest = `${MANIFESTS}/etcd.yaml`;
  // With an external etcd, kubeadm creates no peer certificate.
  if (await exists('/etc/kubernetes/pki/etcd/peer.crt')) {
    const lost = { title: 'only if it is lost: rebuild the control plane', commands: ['etcd-warden recover'], decision: true };
    const steps = [manualStep(`put ${manifest} back`), lost];
    return { code: 'manifest-missing', measured: `${manifest} is missing, so the kubelet starts no etcd`, steps };
  }
  const [unit] = await listMaskedUnits(signal);
  if (unit === undefined) return undefined;
  const unmask = { title: `unmask ${unit}, unless it was masked to keep old data off`, commands: [command('systemctl', 'unmask', unit)] };
  return { code: 'unit-masked', measured: `${unit} is masked, so systemd does not start it`, steps: [unmask, RUN_AGAIN] };
}

/** A cluster that has backups, or endpoints on other hosts, does have an etcd. Its outage must not be explained away. */
async function findNoEtcd({ endpoints, view }: Subject, listBackups: ListBackups, signal: AbortSignal): Promise<Finding | undefined> {
  const absence = view === undefined ? await explainAbsentEtcd() : undefined;
  if (absence === undefined) return undefined;
  const areHere = await Promise.all(endpoints.map((endpoint) => isAnyOnThisHost([endpoint], signal)));
  if (areHere.includes(false)) return undefined;
  const catalog = await listBackups()?.catch(() => undefined);
  if (catalog !== undefined && catalog.backups.length > 0) return undefined;
  return { code: 'no-etcd', measured: absence.message, steps: [manualStep(absence.hint)] };
}

/** A member that listens at the wrong address, or whose settings are unknown, is behind no endpoint. */
async function findMisconfigured(instances: readonly EtcdInstance[], subject: Subject, signal: AbortSignal): Promise<EtcdInstance[]> {
  const fits = await Promise.all(
    instances.map(({ effective: { peerUrls, clientUrls, listenClientUrls } }) => {
      const urls = [...clientUrls, ...listenClientUrls];
      const addresses = { peerUrls, clientUrls: urls.length === 0 && instances.length === 1 ? ['127.0.0.1:2379'] : urls };
      return isOfCluster(addresses, subject, signal);
    }),
  );
  return instances.filter((_, index) => fits[index]);
}

async function isOfCluster(
  own: Readonly<Record<'peerUrls' | 'clientUrls', readonly string[]>>,
  { endpoints, view }: Subject,
  signal: AbortSignal,
): Promise<boolean> {
  if (view?.listed !== undefined) {
    const isListed = view.members.some(({ peerUrls }) => peerUrls.some((url) => own.peerUrls.includes(url)));
    return isListed && (!areLocal(own.peerUrls) || isAnyOnThisHost(endpoints, signal));
  }
  const withoutScheme = (url: string): string => url.replace(/^\w+:\/\//, '');
  const portOf = (url: string): string | undefined => /:\d+$/.exec(url)?.[0];
  const onItsPorts = endpoints.filter((endpoint) => own.clientUrls.some((url) => portOf(url) === portOf(endpoint)));
  const isNamed = onItsPorts.some((endpoint) => own.clientUrls.map(withoutScheme).includes(withoutScheme(endpoint)));
  return isNamed || isAnyOnThisHost(onItsPorts, signal);
}
