/** Says what a restore does with leader keys, and warns of the other keys that return with a lease. Pure. */
import { capitalize, count, plural } from '../../util/words.ts';
import {
  FAILOVER,
  INITIALIZE,
  isLeaderKey,
  isSystemIdentifier,
  KeySample,
  LEADER_KEYS_ON_SCREEN,
  prefixBefore,
} from '../build/database/omitted-keys.ts';
import type { Content } from '../build/types.ts';
import { KEEP_PATRONI_NOTE } from '../plan/step.ts';

const RISK = 'Patroni can promote a node that lacks committed transactions';
/** Deleting the key would give the lock two holders. Without backticks, the command gets no endpoints of the old cluster. */
const REMEDY = 'To prevent that, end its lease with etcdctl lease revoke before clients return';
const MAX_OTHER_KEYS = 3;

export interface LeaseAdvice {
  readonly leaderKeys: Content['leaderKeys'];
  /** What happens to the leader keys. */
  readonly notes: readonly string[];
  readonly warnings: readonly string[];
}

export interface LeaseRequest {
  readonly keepsLeaderKeys: boolean;
  /** The source is a member's data, so it names the current holders, unless it is an old copy. */
  readonly isMemberData: boolean;
  /** Without an omission, clients could read older revisions. */
  readonly hasHistory: boolean;
}

/** Collects the leader keys and the other keys with a lease that are restored. Add every key, in key order. */
export class FoundKeys {
  readonly #leaders = new KeySample(LEADER_KEYS_ON_SCREEN);
  readonly #others = new KeySample(MAX_OTHER_KEYS);
  readonly #scopes = new Set<string>();
  /** Only `failover` precedes the key that shows whether its prefix is a scope. */
  readonly #failovers = new Set<string>();
  readonly #isRestored: (key: Buffer) => boolean;

  constructor(isRestored: (key: Buffer) => boolean) {
    this.#isRestored = isRestored;
  }

  addInitialize(key: Buffer, value: Buffer): void {
    const prefix = prefixBefore(INITIALIZE, key);
    if (prefix === undefined || !isSystemIdentifier(value)) return;
    this.#scopes.add(prefix);
    if (this.#failovers.has(prefix)) this.#leaders.add(Buffer.concat([Buffer.from(prefix, 'latin1'), FAILOVER]));
  }

  add(key: Buffer, { isLeased }: { readonly isLeased: boolean }): void {
    if (!this.#isRestored(key)) return;
    const failoverPrefix = prefixBefore(FAILOVER, key);
    if (failoverPrefix !== undefined) this.#failovers.add(failoverPrefix);
    if (isLeaderKey(this.#scopes, key)) this.#leaders.add(key);
    else if (isLeased && !this.#isPatroniMember(key)) this.#others.add(key);
  }

  #isPatroniMember(key: Buffer): boolean {
    const at = key.lastIndexOf('/members/');
    return at >= 0 && this.#scopes.has(key.toString('latin1', 0, at));
  }

  advice(request: LeaseRequest): LeaseAdvice {
    const [leaders, others] = [this.#leaders, this.#others];
    const risk = `the data has ${count(others.size, 'key')} with a lease: ${others.text()}. Leases restart, so a former holder can regain a lock`;
    const warnings =
      others.size === 0 ? [] : [request.isMemberData ? `${risk} if this member has missed a handover` : `${risk}. ${REMEDY}`];
    const subject = `${plural(leaders.size, 'the leader key', 'the leader keys')} ${leaders.text()}`;

    if (request.keepsLeaderKeys) return { leaderKeys: 'keep', notes: leaders.size === 0 ? [] : [keptNote(subject)], warnings };
    if (leaders.size === 0) return { leaderKeys: undefined, notes: [], warnings };
    return { leaderKeys: 'omit', notes: [omittedNote(subject, request)], warnings };
  }
}

/** The build recognizes leader keys too, so a failed search stops nothing. */
export function adviceWithoutSearch(request: LeaseRequest): LeaseAdvice {
  const warnings = [
    `the data could not be searched for keys with a lease. Such keys return, so a former holder can regain a lock. \`etcd-warden keys\` shows the lease of each key`,
  ];
  const subject = 'any keys leader, sync and failover of Patroni';
  if (request.keepsLeaderKeys) return { leaderKeys: 'keep', notes: [keptNote(subject)], warnings };
  return { leaderKeys: 'omit', notes: [omittedNote(subject, request)], warnings };
}

function keptNote(subject: string): string {
  return `keeping ${subject}. If the data is older than a change of the primary or its standbys, ${RISK}: stop the other nodes until the last primary leads`;
}

function omittedNote(subject: string, { hasHistory }: LeaseRequest): string {
  const history = hasHistory ? ' That also drops the older revisions of all keys; --keep-leader-keys keeps everything.' : '';
  return `omitting ${subject}, so that Patroni elects the node with the newest data.${history} ${capitalize(KEEP_PATRONI_NOTE)}`;
}
