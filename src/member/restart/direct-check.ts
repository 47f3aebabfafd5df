/** Checks the restarted member and its peers at their own addresses, which the configured connection may not fit. */
import { readDatabaseFacts } from '../../data-dir/database-facts.ts';
import { asError, WardenError } from '../../errors.ts';
import { accessThrough, withoutLogin } from '../../etcd/client/access.ts';
import { credentialsOf } from '../../etcd/client/credentials.ts';
import { type MemberClient, withMember } from '../../etcd/client/member-client.ts';
import type { Identity } from '../../etcd/cluster/cluster-selection.ts';
import { MAX_LAG } from '../../etcd/cluster/voters.ts';
import { probeFailureOf } from '../../etcd/error-causes.ts';
import { hex } from '../../etcd/ids.ts';
import { dialRefusalReason } from '../../etcd/transport/endpoint.ts';
import type { ClusterAccess, MemberStatus } from '../../etcd/types.ts';
import type { StoredMember } from '../../mvcc/members.ts';
import { listClientUrls } from '../../platform/instances/connection.ts';
import { usualCertificatesOf } from '../../platform/instances/launch.ts';
import type { EtcdInstance, Launch } from '../../platform/instances/types.ts';
import { needsClientCertificate, rehearseHandshake } from '../../platform/start/handshake.ts';
import { orUndefined } from '../../util/values.ts';
import { succeeds } from '../../util/waiting.ts';

// Checks the restarted member at the addresses of its own settings, which the configured connection may not fit. It
// sends no password and no token, and recognizes the member by its IDs. It therefore needs no CA.

/** Best first. `behind`: it has a leader. `rejected`: waiting does not help. */
const STATES = ['caught-up', 'behind', 'absent', 'rejected'] as const;

export interface DirectResult {
  readonly state: (typeof STATES)[number];
  readonly message: string;
  /** Who has responded: the expected member, or another one of its cluster. */
  readonly responder?: 'member' | 'peer';
}

export interface ExpectedMember {
  readonly identity: EtcdInstance['identity'];
  /** The highest index that another member has reported. */
  readonly raftIndex: bigint;
}

/** @returns one access for each client URL of `launch` at which the TLS handshake may succeed */
export async function findDirectAccesses(
  instance: EtcdInstance,
  launch: Launch,
  configured: ClusterAccess,
  signal: AbortSignal,
): Promise<ClusterAccess[]> {
  return findAccessesAt(await listClientUrls({ ...instance, effective: launch }), launch, configured, signal);
}

/** Like {@link findDirectAccesses}, for the given URLs. */
export async function findAccessesAt(
  urls: readonly string[],
  launch: Launch,
  configured: ClusterAccess,
  signal: AbortSignal,
): Promise<ClusterAccess[]> {
  const own = { certFile: configured.tls?.certFile, keyFile: configured.tls?.keyFile };
  const usual = usualCertificatesOf((flag) => launch.tlsFiles?.[flag]);
  const local = [...usual, ...launch.certificates].map(({ cert, key }) => ({ certFile: cert, keyFile: key }));
  const candidates = (needsClientCertificate(launch) ? [own, ...local] : [{}]).map((files) => ({ ...files, insecureSkipVerify: true }));
  async function accessAt(url: string): Promise<ClusterAccess[]> {
    for (const tls of candidates)
      if (await succeeds(rehearseHandshake(launch, url, tls, signal)))
        return [{ ...withoutLogin(configured), endpoints: [url], tls, discover: false }];
    return [];
  }
  const found = await Promise.all(urls.map(accessAt));
  signal.throwIfAborted();
  return found.flat();
}

/** @returns the best result among the accesses */
export async function checkDirectly(
  accesses: readonly ClusterAccess[],
  expected: ExpectedMember,
  signal: AbortSignal,
): Promise<DirectResult> {
  const results = await Promise.all(
    accesses.map((access) => withMember(access, access.endpoints[0]!, (client) => checkMember(client, expected, signal)).catch(failureOf)),
  );
  signal.throwIfAborted();
  const [best] = results.toSorted((a, b) => STATES.indexOf(a.state) - STATES.indexOf(b.state));
  return best ?? { state: 'rejected', message: 'this host has no client URL or client certificate that its settings allow' };
}

/** A learner serves only its status. With authentication, a voter may serve all but its status. */
async function checkMember(client: MemberClient, expected: ExpectedMember, signal: AbortSignal): Promise<DirectResult> {
  const status = await client.status(signal).catch((error: unknown) => (isDenied(error) ? undefined : Promise.reject(asError(error))));
  const identity = status ?? (await client.identity(signal));
  if (isExpected(identity, expected)) return { ...(await checkProgress(client, status, expected, signal)), responder: 'member' };
  const isPeer = hex(identity.clusterId) === expected.identity?.clusterId;
  return { state: 'absent', message: `a different member responds at ${client.endpoint}`, ...(isPeer && { responder: 'peer' }) };
}

async function checkProgress(
  client: MemberClient,
  status: MemberStatus | undefined,
  expected: ExpectedMember,
  signal: AbortSignal,
): Promise<DirectResult> {
  const { endpoint } = client;
  if (status?.leader === 0n) return { state: 'absent', message: `the member at ${endpoint} has no leader yet` };
  if (status?.role === 'learner') {
    const lag = (status.raftIndex > expected.raftIndex ? status.raftIndex : expected.raftIndex) - status.raftAppliedIndex;
    return lag > MAX_LAG ? { state: 'behind', message: `the learner at ${endpoint} is ${lag} raft entries behind` } : CAUGHT_UP;
  }
  // etcd checks the permission only after the member has applied all committed entries.
  const read = await client.linearizableRead(signal).catch(asError);
  if (!(read instanceof Error) || isDenied(read)) return CAUGHT_UP;
  return { state: status === undefined ? 'absent' : 'behind', message: read.message };
}

const CAUGHT_UP: DirectResult = { state: 'caught-up', message: 'it has caught up' };

function isExpected({ clusterId, memberId }: Identity, { identity }: ExpectedMember): boolean {
  return hex(clusterId) === identity?.clusterId && hex(memberId) === identity.memberId;
}

function isDenied(error: unknown): boolean {
  return error instanceof WardenError && (error.code === 'login-failed' || error.code === 'permission-denied');
}

function failureOf(thrown: unknown): DirectResult {
  const error = asError(thrown);
  return { state: probeFailureOf(error) === 'rejected' ? 'rejected' : 'absent', message: error.message };
}

// Finds out whether the other members have a quorum, if the restarted member is the only endpoint and does not respond.

/** Queries the voters that the database of the member lists. It sends no password and no token. */
export async function peersHaveQuorum({ identity, effective }: EtcdInstance, access: ClusterAccess, signal: AbortSignal): Promise<boolean> {
  if (!access.discover || identity === undefined || effective.readAt === undefined) return false;
  const { clusterId, memberId } = identity;
  const credentials = credentialsOf(access);
  const mayDial = (url: string): boolean =>
    orUndefined(() => dialRefusalReason(credentials.parse(url), credentials.endpoints) === undefined) === true;
  async function servesReads({ id, clientUrls }: StoredMember): Promise<boolean> {
    const accesses = clientUrls.filter(mayDial).map((url) => accessThrough(withoutLogin(access), [url]));
    const { state } = await checkDirectly(accesses, { identity: { clusterId, memberId: hex(id) }, raftIndex: 0n }, signal);
    return state === 'caught-up';
  }
  const database = await readDatabaseFacts(effective.readAt.dataDir, signal);
  const peers = database?.members.filter(({ id, isLearner }) => !isLearner && hex(id) !== memberId) ?? [];
  const results = await Promise.all(peers.map(servesReads));
  return results.includes(true);
}
