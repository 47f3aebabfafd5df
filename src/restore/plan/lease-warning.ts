/** Warns that a restore brings back locks and leader keys. This module is pure. */
import { displayKey } from '../../inspect/display/text.ts';
import { count, plural } from '../../util/plural.ts';
import { command } from '../../util/quote.ts';

const PATRONI = 'with Patroni, a former primary then promotes itself without a check of its lag, which can lose committed transactions';

export const UNKNOWN_LEASES_WARNING = `the data could not be searched for keys with a lease. Such keys return, so a former holder can regain a lock: ${PATRONI}. \`etcd-warden keys\` shows the lease of each key, and --without PREFIX leaves keys out`;

/** Patroni names its leader key NAMESPACE/SCOPE/leader. The other keys of that scope only describe its nodes. */
const LEADER = Buffer.from('/leader');
const MAX_LEADER_KEYS = 20;
const MAX_OTHER_KEYS = 3;

/** Collects the keys that have a lease, in bounded memory. */
export class LeasedKeys {
  readonly #leaders = new KeySample(MAX_LEADER_KEYS);
  readonly #others = new KeySample(MAX_OTHER_KEYS);
  #scope: Buffer | undefined;

  /** Call it in key order, in which the leader key of a scope precedes its members. */
  add(key: Buffer, isRestored: boolean): void {
    if (key.subarray(-LEADER.length).equals(LEADER)) {
      this.#scope = Buffer.from(key.subarray(0, key.length - LEADER.length + 1));
      if (isRestored) this.#leaders.add(key);
      return;
    }
    const isInScope = this.#scope?.equals(key.subarray(0, this.#scope.length)) === true;
    if (isRestored && !isInScope) this.#others.add(key);
  }

  warnings(): string[] {
    const [leaders, others] = [this.#leaders, this.#others];
    const warnings: string[] = [];
    if (leaders.size > 0) {
      const flags = command(...leaders.keys.flatMap((key) => ['--without', key.toString()]));
      const subject = plural(
        leaders.size,
        `the leader key ${leaders.text()} returns with its`,
        `the leader keys ${leaders.text()} return with their`,
      );
      warnings.push(`${subject} old value: ${PATRONI}. To prevent that, add \`${flags}\``);
    }
    if (others.size > 0)
      warnings.push(
        `the data has ${count(others.size, 'key')} with a lease: ${others.text()}. Leases restart, so a former holder can regain a lock. --without PREFIX leaves keys out`,
      );
    return warnings;
  }
}

/** Counts keys, and keeps the first of them. */
class KeySample {
  readonly keys: Buffer[] = [];
  size = 0;
  readonly #limit: number;

  constructor(limit: number) {
    this.#limit = limit;
  }

  add(key: Buffer): void {
    this.size += 1;
    // Copy the key, because it can be a view of an entire page.
    if (this.keys.length < this.#limit) this.keys.push(Buffer.from(key));
  }

  text(): string {
    const more = this.size - this.keys.length;
    return `${this.keys.map((key) => displayKey(key)).join(', ')}${more > 0 ? ` and ${more} more` : ''}`;
  }
}
