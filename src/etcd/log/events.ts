/** Maps etcd log messages to events. The texts are those of etcd 3.4 to 3.7 and its raft library. */
import type { Entry } from './entry.ts';
import { faultOf, type Fault } from './faults.ts';
import { goDuration } from './values.ts';

/** IDs are hex, as in the log. `self` is the member that wrote the log, if the line names it. */
export type LogEvent = { readonly self?: string } &
  /** `boot`: raft starts in a new process. */
  (
    | { readonly kind: 'boot' | 'serving' | 'stopping' | 'stepped-down' | 'read-index' }
    | ({ readonly kind: 'settings' } & Settings)
    | { readonly kind: 'cluster'; readonly cluster: string }
    | { readonly kind: 'member'; readonly id: string; readonly name: string; readonly urls: readonly string[] }
    /** This member had no leader for an election timeout, or rejected a request because it has none. */
    | { readonly kind: 'campaign' | 'no-leader' }
    /** The leader asked this member to take over leadership. */
    | { readonly kind: 'ordered' }
    | { readonly kind: 'transfer'; readonly to: string }
    /** `pre` marks a pre-vote. A leadership transfer skips the pre-vote. */
    | { readonly kind: 'vote'; readonly by: string; readonly pre: boolean; readonly refused: boolean }
    | { readonly kind: 'leader'; readonly from: string; readonly to: string; readonly term: number }
    | { readonly kind: 'late-heartbeat' | 'slow-sync' | 'slow-request'; readonly ms: number }
    | { readonly kind: 'peer-lost'; readonly peer: string; readonly reason: string }
    /** A TLS handshake failed at a port of this member, or with a peer that it has no ID for. */
    | { readonly kind: 'handshake-failed'; readonly reason: string }
    | { readonly kind: 'peer-back'; readonly peer: string }
    | { readonly kind: 'clocks'; readonly peer: string; readonly ms: number }
    | ({ readonly kind: 'other-cluster' } & OtherCluster)
    | { readonly kind: 'fault'; readonly fault: Fault }
  );

/** Members of two different clusters contacted each other. */
export interface OtherCluster {
  /** The member of this cluster at whose address the other cluster responds. Empty if a foreign member was the caller. */
  readonly peer: string;
  /** The foreign member that called. Empty if the log does not name it. */
  readonly caller: string;
  readonly theirs: string;
  readonly ours: string;
}

export interface Settings {
  readonly version?: string | undefined;
  readonly name?: string | undefined;
  readonly electionMs?: number | undefined;
  readonly dataDir?: string | undefined;
  readonly walDir?: string | undefined;
  /** As in --initial-cluster. */
  readonly initialCluster?: string | undefined;
}

type Rule = (entry: Entry) => LogEvent | undefined;

/** zap messages are constant, with their values in fields. */
const EXACT: ReadonlyMap<string, Rule> = new Map(
  Object.entries<Rule>({
    'starting an etcd server': (entry) => ({
      kind: 'settings',
      version: entry.field('etcd-version'),
      name: entry.field('name'),
      electionMs: goDuration(entry.field('election-timeout')),
      dataDir: entry.field('data-dir'),
      walDir: entry.field('wal-dir-dedicated'),
      initialCluster: entry.field('initial-cluster'),
    }),
    'starting local member': cluster,
    'restarting local member': cluster,
    'added member': (entry) => member(entry.field('added-peer-id'), '', entry.field('added-peer-peer-urls')),
    'recovered/added member from store': (entry) =>
      member(entry.field('recovered-remote-peer-id'), '', entry.field('recovered-remote-peer-urls')),
    'Detected member only in v3store but missing in v2store': (entry) => parseMemberStruct(entry.field('member')),
    'published local member to cluster through raft': (entry) => ({
      ...member(entry.field('local-member-id'), /Name:(\S+)/.exec(entry.field('local-member-attributes'))?.[1] ?? '', ''),
      self: entry.field('local-member-id'),
    }),
    'serving /health false; no leader': () => ({ kind: 'no-leader' }),
    'ready to serve client requests': () => ({ kind: 'serving' }),
    'received signal; shutting down': () => ({ kind: 'stopping' }),
    'leader failed to send out heartbeat on time; took too long, leader is overloaded likely from slow disk': (entry) =>
      lateHeartbeat(entry.field('exceeded-duration')),
    'slow fdatasync': (entry) => ({ kind: 'slow-sync', ms: goDuration(entry.field('took')) }),
    'apply request took too long': (entry) => slowRequest(entry.field('took')),
    'waiting for ReadIndex response took too long, retrying': () => ({ kind: 'read-index' }),
    'lost TCP streaming connection with remote peer': (entry) =>
      peerLost(entry.field('remote-peer-id'), entry.field('error'), entry.field('local-member-id')),
    'peer became inactive (message send to peer failed)': (entry) => peerLost(entry.field('peer-id'), entry.field('error')),
    'peer became active': (entry) => ({ kind: 'peer-back', peer: entry.field('peer-id') }),
    'prober detected unhealthy status': (entry) => peerLost(entry.field('remote-peer-id'), entry.field('error')),
    'rejected connection on peer endpoint': handshakeFailed,
    'rejected connection': handshakeFailed,
    'failed to get cluster response': handshakeFailed,
    'prober found high clock drift': (entry) => ({
      kind: 'clocks',
      peer: entry.field('remote-peer-id'),
      ms: goDuration(entry.field('clock-drift')),
    }),
    'request cluster ID mismatch': (entry) => otherCluster(entry, { caller: entry.field('remote-peer-server-name') }),
    'request sent was ignored by remote peer due to cluster ID mismatch': ignored,
    'request sent was ignored due to cluster ID mismatch': ignored,
  }),
);

/** The messages of etcd 3.4. */
const TEXTS: readonly (readonly [RegExp, (match: RegExpExecArray) => LogEvent | undefined])[] = [
  [/^etcd Version: (\S+)/, ([, version = '']) => ({ kind: 'settings', version })],
  [/^name = (.+)/, ([, name = '']) => ({ kind: 'settings', name })],
  [/^data dir = (.+)/, ([, dataDir = '']) => ({ kind: 'settings', dataDir })],
  [/^dedicated WAL dir = (.+)/, ([, walDir = '']) => ({ kind: 'settings', walDir })],
  [/^election = (\S+)/, ([, time = '']) => ({ kind: 'settings', electionMs: goDuration(time) })],
  [/^initial cluster = (.+)/, ([, initialCluster = '']) => ({ kind: 'settings', initialCluster })],
  [/^(?:re)?starting member (\w+) in cluster (\w+)/, ([, self = '', id = '']) => ({ kind: 'cluster', cluster: id, self })],
  [/^added member (\w+) (\[.*\]) to cluster/, ([, id = '', urls = '']) => member(id, '', urls)],
  [/^published \{Name:(\S+) /, ([, name = '']) => ({ kind: 'settings', name })],
  [/^ready to serve client requests/, () => ({ kind: 'serving' })],
  [/^received \w+ signal, shutting down/, () => ({ kind: 'stopping' })],
  [/^failed to send out heartbeat on time \(exceeded the \S+ timeout for ([^\s,]+)/, ([, time = '']) => lateHeartbeat(time)],
  [/^sync duration of (\S+), expected/, ([, time = '']) => ({ kind: 'slow-sync', ms: goDuration(time) })],
  [/ took too long \((\S+)\) to execute$/, ([, time = '']) => slowRequest(time)],
  [/^waiting for ReadIndex response took too long/, () => ({ kind: 'read-index' })],
  [/^lost the TCP streaming connection with peer (\w+)/, ([, peer = '']) => peerLost(peer, '')],
  [/^peer (\w+) became active/, ([, peer = '']) => ({ kind: 'peer-back', peer })],
  [/^failed to (?:read|dial|write) (\w+) on [^(]*\((.*)\)$/, ([, peer = '', reason = '']) => peerLost(peer, reason)],
  [/^health check for peer (\w+) could not connect: (.*)/, ([, peer = '', reason = '']) => peerLost(peer, reason)],
  [
    /^the clock difference against peer (\w+) is too high \[(\S+) >/,
    ([, peer = '', time = '']) => ({ kind: 'clocks', peer, ms: goDuration(time) }),
  ],
  [
    /^request cluster ID mismatch \(got (\w+) want (\w+)/,
    ([, theirs = '', ours = '']) => ({ kind: 'other-cluster', peer: '', caller: '', theirs, ours }),
  ],
  [
    /^request sent was ignored \(cluster ID mismatch: (?:remote|peer)\[(\w+)\]=(\w+), local=(\w+)/,
    ([, peer = '', theirs = '', ours = '']) => ({ kind: 'other-cluster', peer, caller: '', theirs, ours }),
  ],
  [/^rejected connection from \S+ \(error "(.*)", ServerName/, ([, reason = '']) => ({ kind: 'handshake-failed', reason })],
  [/^could not get cluster response from \S+ (.*)/, ([, reason = '']) => ({ kind: 'handshake-failed', reason })],
  [/^\/health error; no leader/, () => ({ kind: 'no-leader' })],
];

const RAFT = /^(?:raft\.node: )?([\da-f]{9,16}) (?:\[[^\]]*\] )?(.*)$/;
const BOOT = /^newRaft ([\da-f]+) \[/;
/** The messages of the raft library, which are the same with every logger. */
const RAFT_TEXTS: readonly (readonly [RegExp, (match: RegExpExecArray) => LogEvent])[] = [
  [/^elected leader (\w+) at term (\d+)/, ([, to = '', term]) => ({ kind: 'leader', from: '', to, term: Number(term) })],
  [
    /^changed leader from (\w+) to (\w+) at term (\d+)/,
    ([, from = '', to = '', term]) => ({ kind: 'leader', from, to, term: Number(term) }),
  ],
  [/^lost leader (\w+) at term (\d+)/, ([, from = '', term]) => ({ kind: 'leader', from, to: '', term: Number(term) })],
  [/^is starting a new election/, () => ({ kind: 'campaign' })],
  [/^received MsgTimeoutNow from/, () => ({ kind: 'ordered' })],
  [/^starts to transfer leadership to (\w+)/, ([, to = '']) => ({ kind: 'transfer', to })],
  [/^stepped down to follower since quorum is not active/, () => ({ kind: 'stepped-down' })],
  [/^cast Msg(Pre)?Vote for (\w+)/, ([, pre, by = '']) => ({ kind: 'vote', by, pre: pre !== undefined, refused: false })],
  [/^(?:ignored|rejected) Msg(Pre)?Vote from (\w+)/, ([, pre, by = '']) => ({ kind: 'vote', by, pre: pre !== undefined, refused: true })],
];

export function eventOf(entry: Entry): LogEvent | undefined {
  const { message } = entry;
  const exact = EXACT.get(message);
  if (exact !== undefined) return exact(entry);
  const raft = RAFT.exec(message);
  if (raft !== null) {
    const event = firstMatch(RAFT_TEXTS, raft[2]!);
    if (event !== undefined) return { ...event, self: raft[1]! };
  }
  const boot = BOOT.exec(message);
  if (boot !== null) return { kind: 'boot', self: boot[1]! };
  const fault = faultOf(entry);
  if (fault !== undefined) return { kind: 'fault', fault };
  return entry.structured ? undefined : firstMatch(TEXTS, message);
}

/** The duration is 0 if the line was cut in it: `450m` is no Go duration, but the start of `450ms`. */
function slowRequest(took: string): LogEvent {
  return { kind: 'slow-request', ms: took.endsWith('s') ? goDuration(took) : 0 };
}

function firstMatch<Event>(rules: readonly (readonly [RegExp, (match: RegExpExecArray) => Event])[], text: string): Event | undefined {
  for (const [pattern, make] of rules) {
    const match = pattern.exec(text);
    if (match !== null) return make(match);
  }
  return undefined;
}

function cluster(entry: Entry): LogEvent {
  return { kind: 'cluster', cluster: entry.field('cluster-id'), self: entry.field('local-member-id') };
}

/** @param urls a JSON list like `["http://a:2380"]`, or a Go slice like `[http://a:2380 http://b:2380]` */
function member(id: string, name: string, urls: string): LogEvent {
  return { kind: 'member', id, name, urls: urls.match(/\w+:\/\/[^\s",\]]+/g) ?? [] };
}

/** `{ID:8e RaftAttributes:{PeerURLs:[http://a:2380] IsLearner:false} Attributes:{Name:m1 ClientURLs:[]}}` */
function parseMemberStruct(text: string): LogEvent {
  return member(/ID:(\w+)/.exec(text)?.[1] ?? '', /Name:(\S+) /.exec(text)?.[1] ?? '', /PeerURLs:(\[[^\]]*\])/.exec(text)?.[1] ?? '');
}

function lateHeartbeat(time: string): LogEvent {
  return { kind: 'late-heartbeat', ms: goDuration(time) };
}

function peerLost(peer: string, reason: string, self = ''): LogEvent {
  return { kind: 'peer-lost', peer, reason, ...selfField(self) };
}

function handshakeFailed(entry: Entry): LogEvent {
  return { kind: 'handshake-failed', reason: entry.field('error') };
}

function otherCluster(entry: Entry, { peer = '', caller = '' }: { readonly peer?: string; readonly caller?: string }): LogEvent {
  const [theirs, ours] = [entry.field('remote-peer-cluster-id'), entry.field('local-member-cluster-id')];
  return { kind: 'other-cluster', peer, caller, theirs, ours, ...selfField(entry.field('local-member-id')) };
}

function ignored(entry: Entry): LogEvent {
  return otherCluster(entry, { peer: entry.field('remote-peer-id') });
}

function selfField(self: string): { self?: string } {
  return self === '' ? {} : { self };
}
