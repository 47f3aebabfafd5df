/** Says what a restore does with leader keys, and warns of the other keys that return with a lease. Pure. */
import {
  FAILOVER,
  INITIALIZE,
  isLeaderKey,
  isSystemIdentifier,
  PatroniScopes,
  prefixBefore,
  type ScopeKey,
  scopeKeyOf,
  type WaitMarker,
} from '../../mvcc/patroni.ts';
import { command, operands } from '../../util/quote.ts';
import { count, plural } from '../../util/words.ts';
import { KeySample, keysText, LEADER_KEYS_ON_SCREEN } from '../build/database/omitted-keys.ts';
import type { Content } from '../build/types.ts';

const RISK = 'Patroni can promote a node that lacks committed transactions';
/** Deleting the key would give the lock two holders. Without backticks, the command gets no endpoints of the old cluster. */
const REMEDY = 'To prevent that, end its lease with etcdctl lease revoke before clients return';
const MAX_OTHER_KEYS = 3;
const OMISSION_REASON = 'so that Patroni elects the node with the newest data';
const READ_ONLY_NOTE = 'PostgreSQL STAYS READ-ONLY until you end the wait, unless failsafe_mode has kept its primary writable';
const NO_WAIT_NOTE =
  'Patroni will not wait for all nodes: the data shows a single node or a standby cluster, or a prefix leaves out its key status. If its primary has standbys, stop them until that primary leads';

export interface LeaseAdvice {
  readonly leaderKeys: Content['leaderKeys'];
  /** Set if the search has found what `omit` changes. */
  readonly patroni?: PatroniChanges;
  /** Set if `keep` also keeps the markers of an earlier restore. */
  readonly keptMarkers?: readonly Buffer[];
  /** What happens to the leader keys. */
  readonly notes: readonly string[];
  readonly warnings: readonly string[];
}

export interface PatroniChanges {
  readonly scopes: PatroniScopes;
  readonly markers: readonly WaitMarker[];
}

/** Returns the keys that an operator has to delete after the restore, or undefined if the search has failed. */
export function waitingKeysOf({ leaderKeys, patroni, keptMarkers = [] }: LeaseAdvice): string[] | undefined {
  return leaderKeys === 'omit' ? patroni?.markers.map(({ key }) => String(key)) : keptMarkers.map(String);
}

export interface LeaseRequest {
  readonly keepsLeaderKeys: boolean;
  /** The source is a member's data, so it names the current holders, unless it is an old copy. */
  readonly isMemberData: boolean;
  /** Without an omission, clients could read older revisions. */
  readonly hasHistory: boolean;
}

type ReadValue = () => Promise<Buffer>;

/** Collects the keys of Patroni and the other keys with a lease that are restored. Add every key, in key order. */
export class FoundKeys {
  readonly #leaders = new KeySample(LEADER_KEYS_ON_SCREEN);
  readonly #others = new KeySample(MAX_OTHER_KEYS);
  readonly #scopes = new PatroniScopes();
  /** `failover`, `config` and `history` precede the key that shows whether their prefix is a scope. */
  readonly #failovers = new Set<string>();
  /** Only the last key of each name is kept, unread, because another application may have millions. */
  readonly #unread = new Map<ScopeKey['name'], readonly [ScopeKey, ReadValue]>();
  readonly #isRestored: (key: Buffer) => boolean;

  constructor(isRestored: (key: Buffer) => boolean) {
    this.#isRestored = isRestored;
  }

  async add(key: Buffer, { isLeased, read }: { readonly isLeased: boolean; readonly read: ReadValue }): Promise<void> {
    const initialized = prefixBefore(INITIALIZE, key);
    if (initialized !== undefined && isSystemIdentifier(await read())) await this.#addScope(initialized);
    const scopeKey = scopeKeyOf(key);
    const isInScope = scopeKey !== undefined && this.#scopes.has(scopeKey.prefix);
    if (isInScope) this.#scopes.update(scopeKey, await read());
    else if (scopeKey !== undefined) this.#unread.set(scopeKey.name, [scopeKey, read]);

    if (!this.#isRestored(key)) return;
    const failoverPrefix = prefixBefore(FAILOVER, key);
    if (failoverPrefix !== undefined) this.#failovers.add(failoverPrefix);
    if (isLeaderKey(this.#scopes, key)) this.#leaders.add(key);
    else if (isLeased && !isInScope) this.#others.add(key);
  }

  async #addScope(prefix: string): Promise<void> {
    this.#scopes.add(prefix);
    for (const [key, read] of this.#unread.values()) if (key.prefix === prefix) this.#scopes.update(key, await read());
    if (this.#failovers.has(prefix)) this.#leaders.add(Buffer.concat([Buffer.from(prefix, 'latin1'), FAILOVER]));
  }

  advice(request: LeaseRequest): LeaseAdvice {
    const advice = this.#adviceOnLeaders(request);
    const keptMarkers = advice.leaderKeys === 'omit' ? [] : this.#scopes.markedKeys().filter(this.#isRestored);
    return keptMarkers.length === 0 ? advice : { ...advice, keptMarkers };
  }

  #adviceOnLeaders(request: LeaseRequest): LeaseAdvice {
    const [leaders, others] = [this.#leaders, this.#others];
    const risk = `the data has ${count(others.size, 'key')} with a lease: ${others.text()}. Leases restart, so a former holder can regain a lock`;
    const warnings =
      others.size === 0 ? [] : [request.isMemberData ? `${risk} if this member has missed a handover` : `${risk}. ${REMEDY}`];
    const subject = `${plural(leaders.size, 'the leader key', 'the leader keys')} ${leaders.text()}`;

    if (request.keepsLeaderKeys) return { leaderKeys: 'keep', notes: leaders.size === 0 ? [] : [keptNote(subject)], warnings };
    const markers = this.#scopes.markers(this.#isRestored);
    if (leaders.size === 0 && markers.length === 0) return { leaderKeys: undefined, notes: [], warnings };
    const notes = [
      ...(leaders.size === 0 ? [] : [`omitting ${subject}, ${OMISSION_REASON}`]),
      markers.length === 0 ? NO_WAIT_NOTE : waitNote(markers.map(({ key }) => key)),
      ...historyNotes(request),
    ];
    return { leaderKeys: 'omit', patroni: { scopes: this.#scopes, markers }, notes, warnings };
  }
}

/** The build recognizes leader keys too, so a failed search stops nothing. */
export function adviceWithoutSearch(request: LeaseRequest): LeaseAdvice {
  const warnings = [
    `the data could not be searched for keys with a lease. Such keys return, so a former holder can regain a lock. \`etcd-warden keys\` shows the lease of each key`,
  ];
  const subject = 'any keys leader, sync and failover of Patroni';
  if (request.keepsLeaderKeys) return { leaderKeys: 'keep', notes: [keptNote(subject)], warnings };
  const wait = `if the data has Patroni, ${READ_ONLY_NOTE}. \`etcd-warden status\` then prints the command`;
  return { leaderKeys: 'omit', notes: [`omitting ${subject}, ${OMISSION_REASON}`, wait, ...historyNotes(request)], warnings };
}

function keptNote(subject: string): string {
  return `keeping ${subject}. If the data is older than a change of the primary or its standbys, ${RISK}: stop the other nodes until the last primary leads`;
}

/** Without backticks, the command gets no endpoints of the old cluster, which may be the original of a clone. */
function waitNote(keys: readonly Buffer[]): string {
  const deletion = command('etcdctl', 'del', ...operands(String(keys[0])));
  const action = keys.length === 1 ? 'run' : 'delete each key, as in';
  return `marking ${keysText(keys)}, so that no node is promoted before all are back. ${READ_ONLY_NOTE}. Once \`patronictl list\` shows every node running, ${action}: ${deletion}`;
}

function historyNotes({ hasHistory }: LeaseRequest): string[] {
  return hasHistory ? ["changing Patroni's keys also drops the older revisions of all keys; --keep-leader-keys keeps everything"] : [];
}
