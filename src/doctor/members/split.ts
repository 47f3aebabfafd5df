/** Judges a cluster by the settings of this host's member too: an etcd that has data ignores `initial-cluster`. */
import { dialable } from '../../backup/succession/member-responses.ts';
import { readDatabaseFacts } from '../../data-dir/database-facts.ts';
import { withoutLogin } from '../../etcd/client/access.ts';
import { type PeerObservation, probeEndpoints, probePeers } from '../../etcd/cluster/address-probes.ts';
import { describeSplit, howToEndSplit, isListed } from '../../etcd/cluster/split.ts';
import type { ClusterView } from '../../etcd/types.ts';
import type { EtcdInstance } from '../../platform/instances/types.ts';
import type { Step } from '../../step.ts';
import { memberArgument } from '../../util/names.ts';
import { command } from '../../util/quote.ts';
import { clientPortAtPeerHost, isHttp, type Voter, votersInSettings } from '../host/addresses.ts';
import { manualStep } from '../host/fixes.ts';
import { readPeerTls } from '../host/peers.ts';
import type { LocalMembers } from '../local-members.ts';
import type { CheckContext, Finding } from '../types.ts';

const PROBE_TIMEOUT_MS = 2_000;

/** What runs on a host. Both fields are undefined if only its peer port is known to be open. */
type Observed = Pick<PeerObservation, 'clusterId' | 'members'>;

/** `unrelated`: it is this cluster under another name or address, or its member was removed. */
type Standing = 'separate' | 'unknown' | 'absent' | 'unrelated';

interface SplitReport {
  readonly findings: readonly Finding[];
  readonly gaps: readonly string[];
  readonly notes: readonly string[];
}

const NOTHING: SplitReport = { findings: [], gaps: [], notes: [] };

/**
 * Contacts only the hosts that the settings name, and the member list lacks. A host that was started or restored on its own
 * is the only member. In a larger cluster, the setting is merely out of date.
 */
export async function checkForSplit(checkContext: CheckContext, { members: [local] }: LocalMembers): Promise<SplitReport> {
  const { view, context } = checkContext;
  if (local === undefined || view.listed === undefined || view.members.length > 1) return NOTHING;
  const { name, instance } = local;
  const unlisted = votersInSettings(instance).filter((host) => isHttp(host.peerUrls[0]) && !isListed(host, view.members));
  if (unlisted.length === 0) return NOTHING;

  const { readAt, dataDir = 'DATA_DIR' } = instance.effective;
  const [database, observed] = await Promise.all([
    readAt && readDatabaseFacts(readAt.dataDir, context.signal),
    Promise.all(unlisted.map((host) => probeHost(host, instance, checkContext))),
  ]);
  const standings = unlisted.map((host, index) => standingOf(host, observed[index], view, database?.hasRemovedMembers));
  const hostsThatAre = (standing: Standing): Voter[] => unlisted.filter((_, index) => standings[index] === standing);
  const separate = hostsThatAre('separate');
  const unlistedText = (host: Voter): string => `initial-cluster of ${name} names ${host.name} (${host.peerUrls[0]}), which is no member`;
  return {
    findings:
      separate.length === 0
        ? []
        : [{ code: 'cluster-split', subject: name, measured: describeSplit(separate, name), steps: splitSteps(name, dataDir) }],
    gaps: hostsThatAre('unknown').map((host) => `what runs on another host: ${unlistedText(host)}. Run \`doctor\` as root on both hosts`),
    notes: hostsThatAre('absent').map((host) => `${unlistedText(host)}, and does not respond. An etcd that has data ignores that setting`),
  };
}

/** @param hasRemovedMembers undefined if this user cannot read the database */
function standingOf(
  host: Voter,
  observed: Observed | undefined,
  view: Pick<ClusterView, 'clusterId' | 'members'>,
  hasRemovedMembers: boolean | undefined,
): Standing {
  if (observed === undefined) return hasRemovedMembers === false ? 'absent' : 'unrelated';
  const { clusterId, members = [] } = observed;
  // --force-new-cluster also removes members. It keeps the cluster ID.
  const isLeftBehind = clusterId === view.clusterId && isListed(host, members);
  if (isLeftBehind) return 'separate';
  if (hasRemovedMembers === true) return 'unrelated';

  // Every etcd that first started with default settings has the same IDs, so the member lists decide.
  const isOwn = ({ name, clientUrls }: Voter): boolean =>
    view.members.some((own) => own.name === name && String(own.clientUrls) === String(clientUrls));
  if (clusterId === view.clusterId && members.length > 0 && members.every(isOwn)) return 'unrelated';
  const isOtherCluster = clusterId !== undefined && (clusterId !== view.clusterId || members.length > 0);
  return isOtherCluster && hasRemovedMembers === false ? 'separate' : 'unknown';
}

/** Sends no password. @returns undefined if nothing listens there */
async function probeHost(host: Voter, instance: EtcdInstance, { access, context }: CheckContext): Promise<Observed | undefined> {
  const limits = { signal: context.signal, timeoutMs: PROBE_TIMEOUT_MS };
  const endpoint = dialable(access, clientPortAtPeerHost(instance, host) ?? '');
  const isElsewhere = endpoint !== undefined && !instance.effective.clientUrls.includes(endpoint);
  const [atPeerPort, atClientPort] = await Promise.all([
    probePeers([host], await readPeerTls(instance.effective), limits),
    isElsewhere ? probeEndpoints({ ...withoutLogin(access), endpoints: [endpoint] }, limits) : [],
  ]);
  const observed: readonly Observed[] = [...atPeerPort, ...atClientPort];
  return observed.find(({ clusterId }) => clusterId !== undefined) ?? observed[0];
}

function splitSteps(name: string, dataDir: string): Step[] {
  const replace = command('etcd-warden', 'member', 'replace', memberArgument(name));
  return [
    {
      title: howToEndSplit('recover the cluster'),
      commands: [command('etcd-warden', 'recover', '--from-data-dir', dataDir)],
      answer: 'what is lost, then a question. At the end, the command for each other host',
      notes: [`if the others are still one cluster, and are right, use \`${replace}\` with their --endpoints instead`],
      decision: true,
    },
    manualStep(`only if they are meant to be separate clusters: remove them from initial-cluster of ${name}, and restart etcd`),
  ];
}
