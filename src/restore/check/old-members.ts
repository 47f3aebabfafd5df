/** Looks for members of the replaced cluster that still run. The restored members know nothing of them. */
import { type MemberAddresses, probeEndpoints, probePeers } from '../../etcd/cluster/address-probes.ts';
import { withoutLogin } from '../../etcd/client/access.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import type { RestoreRecord } from '../../format/types.ts';
import { listInstances } from '../../platform/instances/list.ts';
import { memberText } from '../../util/names.ts';
import { distinctMembers, isListed } from '../membership/decide.ts';
import { readDataVersions } from '../membership/on-disk.ts';
import { PROBE_TIMEOUT_MS } from '../running-members.ts';
import type { RestoredCheck } from './types.ts';

interface OldMemberSearch {
  readonly record: RestoreRecord;
  /** Has the endpoints that were checked. */
  readonly access: ClusterAccess;
  /** The endpoints of the configuration file, which may still list the old members. */
  readonly configured: readonly string[];
  /** The restored directory on this host. Default: that of the etcd that has the restored data. */
  readonly dataDir: string | undefined;
}

/** Clients may return only if they cannot reach the old cluster. A failed check keeps its own outcome. */
export function withOldMembers(check: RestoredCheck, serving: readonly string[]): RestoredCheck {
  const admitsClients = check.outcome === 'restored' || check.outcome === 'agreed';
  return admitsClients && serving.length > 0 ? { ...check, outcome: 'old-members' } : check;
}

/** @returns a sentence for each old member that responds */
export async function findServingOldMembers(search: OldMemberSearch, signal: AbortSignal): Promise<string[]> {
  const { record, access, configured } = search;
  const isRestored = (member: MemberAddresses): boolean =>
    isListed(member, record.members) || member.clientUrls.some((url) => access.endpoints.includes(url));
  // The original of a clone has no member at a restored address.
  const wasReplaced = (members: readonly MemberAddresses[]): boolean => members.some(isRestored);

  const dataDirs = await findDataDirs(search, signal);
  const versions = await readDataVersions(
    dataDirs.map((dataDir) => ({ dataDir, walDir: undefined })),
    signal,
  );
  const former = versions.flatMap(({ members, isSetAside }) => (isSetAside && wasReplaced(members) ? members : []));
  const omitted = distinctMembers(former.filter((member) => !isRestored(member)));

  // The peer port may need another certificate than the client port, so both are tried.
  const clientUrls = new Set([...configured, ...omitted.flatMap((member) => member.clientUrls)]);
  const endpoints = [...clientUrls].filter((url) => !access.endpoints.includes(url));
  const limits = { signal, timeoutMs: PROBE_TIMEOUT_MS };
  const [atEndpoints, atPeers] = await Promise.all([
    probeEndpoints({ ...withoutLogin(access), endpoints }, limits),
    probePeers(omitted, access.tls, limits),
  ]);
  signal.throwIfAborted();

  const responses = [
    ...atEndpoints.map((each) => ({ ...each, url: each.endpoint })),
    ...atPeers.map((each) => ({ ...each, peerUrls: [each.url] })),
  ];
  const serving = responses.flatMap((response) => {
    const { clusterId, url, members = [] } = response;
    if (clusterId === undefined || hex(clusterId) === record.clusterId) return [];
    // With authentication, etcd may not list its members.
    const isUnrelated = members.length > 0 && !wasReplaced(members);
    const member = [...members, ...omitted].find((each) => isListed(response, [each]) || each.clientUrls.includes(url));
    return isUnrelated || member === undefined ? [] : [{ ...member, url, clusterId }];
  });
  return distinctMembers(serving).map(
    ({ name, url, clusterId }) =>
      `${memberText(name)} STILL SERVES THE OLD CLUSTER ${hex(clusterId)} at ${url}. Stop it before clients return, and keep it stopped: what they write there does not reach the restored cluster`,
  );
}

async function findDataDirs({ record, dataDir }: OldMemberSearch, signal: AbortSignal): Promise<string[]> {
  if (dataDir !== undefined) return [dataDir];
  const instances = await listInstances(signal);
  return instances.filter(({ identity }) => identity?.clusterId === record.clusterId).flatMap(({ effective }) => effective.dataDir ?? []);
}
