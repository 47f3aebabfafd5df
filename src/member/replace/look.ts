/** Probes the state that a replacement depends on. */
import { connect } from 'node:net';
import type { JobContext } from '../../context.ts';
import { credentialsOf } from '../../etcd/credentials.ts';
import { type Endpoint, parseEndpoint, whyNotDial } from '../../etcd/endpoint.ts';
import { compareHashes } from '../../etcd/hashes.ts';
import { lookAtCluster } from '../../etcd/look.ts';
import { withMember } from '../../etcd/member.ts';
import type { ClusterAccess, Stray } from '../../etcd/types.ts';
import { judgeData } from '../../etcd/wrong-data.ts';
import { lookAtData, type DataPlace, whyNotAnew } from '../../local-data/data-dir.ts';
import { symptomsOf, symptomsOfLog, type Evidence } from './diagnose.ts';
import type { Manager } from './local/manager.ts';
import { obstaclesTo } from './local/obstacles.ts';
import { subjectOf, validNote } from './subject.ts';
import type { StepContext } from './step-context.ts';
import type { ProcessState, ReplaceState } from './types.ts';

export interface LookOptions {
  readonly access: ClusterAccess;
  readonly manager: Manager | undefined;
  readonly memory: StepContext['memory'];
  readonly now: () => Date;
}

export async function lookAtMember(
  {
    member: name,
    peerUrls,
    place,
  }: { readonly member: string; readonly peerUrls: ReplaceState['peerUrls']; readonly place: DataPlace | undefined },
  { access, manager, memory, now }: LookOptions,
  signal: AbortSignal,
): Promise<ReplaceState> {
  const [seen, data, running] = await Promise.all([
    lookAtCluster(access, { signal, reads: true }),
    place === undefined ? undefined : lookAtData(place, signal),
    manager?.running(signal),
  ]);
  const note = validNote(memory.note, name, seen.clusterId, now().getTime());
  const strays = note === undefined ? [] : await straysAt(note.clientUrls, access, seen.clusterId, signal);
  const others = strays.filter(({ endpoint }) => !seen.strays.some((stray) => stray.endpoint === endpoint));
  const known = { name, view: { ...seen, strays: [...seen.strays, ...others] }, note, peerUrls };
  return {
    ...known,
    data,
    process: {
      peerPort: await probePeers(subjectOf(known).peerUrls ?? [], signal),
      managed: running === undefined ? undefined : running ? 'running' : 'stopped',
    },
    dataMoved: memory.dataMoved,
    checked: memory.checked,
  };
}

/**
 * After the removal, no other probe queries the old addresses. This requests only the status, and only from addresses
 * that may be dialed.
 */
async function straysAt(urls: readonly string[], access: ClusterAccess, clusterId: bigint, signal: AbortSignal): Promise<Stray[]> {
  const credentials = credentialsOf(access);
  const found = await Promise.all(
    urls.map(async (url): Promise<Stray[]> => {
      try {
        if (whyNotDial(credentials.parse(url), credentials.endpoints) !== undefined) return [];
        const { endpoint, clusterId: its, memberId, version } = await withMember(access, url, (client) => client.status(signal));
        return its === clusterId ? [] : [{ endpoint, clusterId: its, memberId, version, advertisedBy: undefined, removed: false }];
      } catch {
        return []; // Usually nothing is running there anymore.
      }
    }),
  );
  return found.flat();
}

const PORT_PATIENCE_MS = 2_000;

/** Connects without sending any data. */
export async function probePeers(urls: readonly string[], signal: AbortSignal): Promise<ProcessState['peerPort']> {
  const answers = await Promise.all(urls.map((url) => probe(parseEndpoint(url, false), signal)));
  signal.throwIfAborted();
  if (answers.includes('open')) return 'open';
  return answers.length === 0 || answers.includes('unknown') ? 'unknown' : 'silent';
}

function probe({ host, port }: Endpoint, signal: AbortSignal): Promise<ProcessState['peerPort']> {
  const { promise, resolve } = Promise.withResolvers<ProcessState['peerPort']>();
  const socket = connect({ host, port });
  const stop = (): void => resolve('unknown');
  const timer = setTimeout(stop, PORT_PATIENCE_MS);
  signal.addEventListener('abort', stop, { once: true });
  socket.once('connect', () => resolve('open'));
  // A powered-off host, or a firewall that drops packets, does not prove that no etcd is running there.
  socket.once('error', (error: NodeJS.ErrnoException) => resolve(error.code === 'ECONNREFUSED' ? 'silent' : 'unknown'));
  return promise.finally(() => {
    clearTimeout(timer);
    signal.removeEventListener('abort', stop);
    socket.destroy();
  });
}

/** Runs only once, because the log describes the past, and HashKV blocks writes on each member. */
export async function gatherEvidence(
  state: ReplaceState,
  access: ClusterAccess,
  { manager, place }: { readonly manager: Manager | undefined; readonly place: DataPlace | undefined },
  context: JobContext,
): Promise<Evidence> {
  const { view } = state;
  const { signal } = context;
  const log = symptomsOfLog(subjectOf(state).old === undefined ? [] : ((await manager?.log(signal)) ?? []));
  // An unreadable configuration is reported when the member is started.
  const managed = await manager?.config(signal).catch(() => undefined);
  const obstacles = manager === undefined || place === undefined ? [] : await obstaclesTo(place, manager, signal);
  const bytes = Math.max(0, ...view.members.map(({ status }) => status?.dbSize ?? 0));
  // For an unreadable disk, `obstacles` has more detail.
  const notAnew = place === undefined ? undefined : await whyNotAnew(place, bytes, signal).catch(() => undefined);
  const known = { log, managed, obstacles, notAnew };
  // Wrong data has no other symptom. But HashKV blocks writes on each member, so the comparison is skipped if the
  // member is broken anyway.
  const { old } = subjectOf(state);
  const seemsWell = old !== undefined && symptomsOf(old, state, { log, differing: undefined }).length === 0;
  if (!seemsWell && !view.alarms.some(({ type }) => type === 'CORRUPT')) return { ...known, differing: undefined };
  const { kind, wrong, evidence } = judgeData({ view, hashes: await compareHashes(view, { access, context }) });
  if (kind === 'unknown') return { ...known, differing: undefined, doubt: evidence[0] };
  return { ...known, differing: wrong.map(({ id }) => id) };
}
