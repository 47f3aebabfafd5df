/** Says what a restore does with leader keys, and warns of the other keys that return with a lease. Pure. */
import { count, plural } from '../../util/plural.ts';
import { hasLeaderName, LEADER_KEYS_ON_SCREEN, scopeOf } from '../build/database/leader-keys.ts';
import { KeySample } from '../build/key-sample.ts';
import type { Content } from '../build/types.ts';

const PATRONI = 'with Patroni, a former primary that finds its name there promotes itself, which can lose committed transactions';
/** It has no backticks, because such a command would get the endpoints of the old cluster. */
const REMEDY = 'To prevent that, delete the key with etcdctl del before clients return';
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

/** Collects the restored keys that have a lease, in bounded memory. */
export class LeasedKeys {
  readonly #leaders = new KeySample(LEADER_KEYS_ON_SCREEN);
  readonly #others = new KeySample(MAX_OTHER_KEYS);
  #scope: Buffer | undefined;

  /** Call it for every key with a lease, in key order. A leader key then precedes the members of its scope. */
  add(key: Buffer, { isRestored }: { readonly isRestored: boolean }): void {
    if (hasLeaderName(key)) {
      this.#scope = scopeOf(key);
      if (isRestored) this.#leaders.add(key);
      return;
    }
    const isInScope = this.#scope?.equals(key.subarray(0, this.#scope.length)) === true;
    if (isRestored && !isInScope) this.#others.add(key);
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
  const subject = 'any key that has a lease and ends with /leader';
  if (request.keepsLeaderKeys) return { leaderKeys: 'keep', notes: [keptNote(subject)], warnings };
  return { leaderKeys: 'omit', notes: [omittedNote(subject, request)], warnings };
}

function keptNote(subject: string): string {
  return `keeping ${subject}. If the data is older than a failover, keep the former holder stopped until its lease has expired: ${PATRONI}`;
}

function omittedNote(subject: string, { hasHistory }: LeaseRequest): string {
  const history = hasHistory ? ' That also drops the older revisions of all keys.' : '';
  return `omitting ${subject}, so that the clients hold a new election.${history} --keep-leader-keys prevents that, but ${PATRONI}`;
}
