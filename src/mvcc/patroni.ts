/**
 * Recognizes the keys of Patroni, and knows the marker that delays its election.
 *
 * Sources: is_healthiest_node() and is_lagging() in patroni/ha.py, and the key names in patroni/dcs/__init__.py, 3.0 to 5.0.
 */
import { compareBytes } from '../boltdb/page.ts';

export const INITIALIZE = Buffer.from('/initialize');
export const FAILOVER = Buffer.from('/failover');
export const STATUS = Buffer.from('/status');
/** These decide an election. With their old values, Patroni promotes a node although another is ahead. */
const LEADER_KEYS = [Buffer.from('/leader'), Buffer.from('/sync'), FAILOVER];

/** Tests the key in place, because a database has millions. */
export function endsWithName(name: Buffer, bytes: Buffer, from: number, to: number): boolean {
  const at = to - name.length;
  return at >= from && compareBytes(bytes, at, to, name, 0, name.length) === 0;
}

/** Returns what precedes the name, with one character for each byte. */
export function prefixBefore(name: Buffer, bytes: Buffer, from = 0, to = bytes.length): string | undefined {
  return endsWithName(name, bytes, from, to) ? bytes.toString('latin1', from, to - name.length) : undefined;
}

/**
 * A scope of Patroni is a prefix whose key `initialize` has PostgreSQL's system identifier. Its upper 32 bits are the Unix
 * time of initdb, so a flag or a counter of another application is shorter.
 */
export function isSystemIdentifier(value: Buffer): boolean {
  return /^\d{19,20}$/.test(value.toString('latin1'));
}

export function isLeaderKey(scopes: Pick<ReadonlySet<string>, 'has'>, bytes: Buffer, from = 0, to = bytes.length): boolean {
  return LEADER_KEYS.some((name) => {
    const prefix = prefixBefore(name, bytes, from, to);
    return prefix !== undefined && scopes.has(prefix);
  });
}

/** The largest integer that every JSON parser keeps exact. As `optime` in the key `status`, it makes each standby think that it lags. */
const WAIT_OPTIME = Number.MAX_SAFE_INTEGER;

/**
 * A marked key is attached to this lease, so that one request finds all of them in any keyspace. Patroni's next write
 * detaches the key. The ID has the prefix of etcd-warden's own leases.
 */
export const WAIT_LEASE = 0x3e77a5_0000000001n;
/** 100 years in seconds: only an operator or a writable primary ends the wait. */
export const WAIT_LEASE_TTL = 3_153_600_000n;

export interface WaitMarker {
  readonly key: Buffer;
  readonly value: Buffer;
}

type ValueName = 'config' | 'history' | 'status';

/** A key that decides about the marker of a scope. Its prefix has one character for each byte. */
export type ScopeKey = { readonly prefix: string } & ({ readonly name: ValueName } | { readonly name: 'member'; readonly member: string });

const SCOPE_KEY = /^(.*?)\/(?:members\/([^/]+)|(config|history|status))$/s;

export function scopeKeyOf(key: Buffer): ScopeKey | undefined {
  const [, prefix, member, name] = SCOPE_KEY.exec(key.toString('latin1')) ?? [];
  if (prefix === undefined) return undefined;
  if (member === undefined) return { prefix, name: name as ValueName };
  return { prefix, name: 'member', member: Buffer.from(member, 'latin1').toString() };
}

interface Scope extends Partial<Record<ValueName, string | undefined>> {
  readonly members: Set<string>;
}

/** Collects the keys of scopes, and decides which scopes wait. */
export class PatroniScopes {
  readonly #scopes = new Map<string, Scope>();

  constructor(prefixes: Iterable<string> = []) {
    for (const prefix of prefixes) this.add(prefix);
  }

  get size(): number {
    return this.#scopes.size;
  }

  add(prefix: string): void {
    this.#scopes.set(prefix, { members: new Set() });
  }

  has(prefix: string): boolean {
    return this.#scopes.has(prefix);
  }

  /**
   * Ignores a key outside the scopes.
   * @param value undefined if the key was deleted
   */
  update(key: ScopeKey, value: Buffer | undefined): void {
    const scope = this.#scopes.get(key.prefix);
    if (scope === undefined) return;
    if (key.name !== 'member') scope[key.name] = value?.toString();
    else if (value === undefined) scope.members.delete(key.member);
    else scope.members.add(key.member);
  }

  /** Returns the keys that have the marker of an earlier restore. */
  markedKeys(): Buffer[] {
    return [...this.#scopes].filter(([, scope]) => isMarked(scope)).map(([prefix]) => statusKeyOf(prefix));
  }

  /** Returns the new `status` of each scope that must wait, sorted by key. */
  markers(isRestored: (key: Buffer) => boolean): WaitMarker[] {
    return [...this.#scopes]
      .filter(([, scope]) => mustWait(scope))
      .map(([prefix, { status }]) => ({
        key: statusKeyOf(prefix),
        value: Buffer.from(JSON.stringify({ ...objectOf(status), optime: WAIT_OPTIME })),
      }))
      .filter(({ key }) => isRestored(key))
      .toSorted((a, b) => a.key.compare(b.key));
  }
}

/** A wait saves no row of a sole node, which has nobody to wait for, or of a standby cluster, which has no writes. */
function mustWait(scope: Scope): boolean {
  return isMarked(scope) || !(isSoleNode(scope) || isStandbyCluster(scope));
}

function isMarked({ status }: Scope): boolean {
  return objectOf(status)['optime'] === WAIT_OPTIME;
}

function statusKeyOf(prefix: string): Buffer {
  return Buffer.from(`${prefix}/status`, 'latin1');
}

/** A node that was down during the backup has no key, but may have a retained slot, or have been the primary. */
function isSoleNode({ members, history, status }: Scope): boolean {
  // A line of the history is [timeline, LSN, reason, time, new leader].
  const formerLeaders = listOf(parse(history)).map((line) => listOf(line)[4]);
  const hasOtherLeader = formerLeaders.some((name) => typeof name === 'string' && !members.has(name));
  return members.size === 1 && !hasOtherLeader && listOf(objectOf(status)['retain_slots']).length <= 1;
}

function isStandbyCluster({ config }: Scope): boolean {
  const source = objectOf(config)['standby_cluster'];
  return isObject(source) && ['host', 'port', 'restore_command'].some((field) => Boolean(source[field]));
}

/** Patroni also treats a value that it cannot parse as empty. */
function parse(text: string | undefined): unknown {
  try {
    return JSON.parse(text ?? 'null');
  } catch {
    return null;
  }
}

function objectOf(text: string | undefined): Readonly<Record<string, unknown>> {
  const value = parse(text);
  return isObject(value) ? value : {};
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function listOf(value: unknown): readonly unknown[] {
  return Array.isArray(value) ? value : [];
}
