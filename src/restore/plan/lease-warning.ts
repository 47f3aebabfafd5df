/** Warns that a restore brings back locks and leader keys, and chooses a remedy that drops no other key. This module is pure. */
import { isUtf8 } from 'node:buffer';
import { displayKey } from '../../inspect/display/text.ts';
import { count, plural } from '../../util/plural.ts';
import { command } from '../../util/quote.ts';
import { KeySample } from './key-sample.ts';

const PATRONI = 'with Patroni, a former primary then promotes itself without a check of its lag, which can lose committed transactions';
/** It has no backticks, because such a command would get the endpoints of the old cluster. */
const GENERAL_REMEDY = 'To prevent that, delete the key with etcdctl del before clients return';
const LIVE_REMEDY =
  'Do not delete them, because a running client such as Patroni holds its lock again. If this member has missed a failover, or its data is an old copy, keep the former holder stopped until its lease has expired';

export const UNKNOWN_LEASES_WARNING = `the data could not be searched for keys with a lease. Such keys return, so a former holder can regain a lock: ${PATRONI}. ${GENERAL_REMEDY}. \`etcd-warden keys\` shows the lease of each key`;

/** Patroni names its leader key NAMESPACE/SCOPE/leader. The other keys of that scope only describe its nodes. */
const LEADER = Buffer.from('/leader');
const MAX_LEADER_KEYS = 20;
const MAX_OTHER_KEYS = 3;

export interface LeaseAdvice {
  readonly warnings: readonly string[];
  /** The leader keys that the operator must delete, because `--without` could drop other keys too. */
  readonly keysToDelete: readonly string[];
}

/** Collects the keys that have a lease, in bounded memory. */
export class LeasedKeys {
  readonly #leaders = new KeySample(MAX_LEADER_KEYS);
  readonly #others = new KeySample(MAX_OTHER_KEYS);
  /** The leader keys with which another restored key starts. */
  readonly #prefixes = new Set<Buffer>();
  #scope: Buffer | undefined;

  /** Call it for every key, in key order. A key then precedes all that start with it, and a leader key the members of its scope. */
  add(key: Buffer, { isLeased, isRestored }: { readonly isLeased: boolean; readonly isRestored: boolean }): void {
    if (isRestored) this.#markPrefixesOf(key);
    if (!isLeased) return;
    if (key.subarray(-LEADER.length).equals(LEADER)) {
      this.#scope = Buffer.from(key.subarray(0, key.length - LEADER.length + 1));
      if (isRestored) this.#leaders.add(key);
      return;
    }
    const isInScope = this.#scope !== undefined && startsWith(key, this.#scope);
    if (isRestored && !isInScope) this.#others.add(key);
  }

  /** Every key of the restored data must have been added. */
  advice(): LeaseAdvice {
    const [leaders, others] = [this.#leaders, this.#others];
    const nameable = leaders.keys.filter(fitsInArgument);
    const toExclude = nameable.filter((key) => !this.#prefixes.has(key));
    const toDelete = nameable.filter((key) => !toExclude.includes(key));

    const warnings: string[] = [];
    if (leaders.size > 0) warnings.push(leaderWarning(leaders, toExclude, toDelete));
    if (others.size > 0)
      warnings.push(
        `the data has ${count(others.size, 'key')} with a lease: ${others.text()}. Leases restart, so a former holder can regain a lock. ${GENERAL_REMEDY}`,
      );
    return { warnings, keysToDelete: toDelete.map(String) };
  }

  /**
   * A running member or its raft log names the current holders, who renew their leases as soon as etcd is back. A
   * deletion would take a live lock away.
   */
  adviceForLiveData(): LeaseAdvice {
    const samples = [this.#leaders, this.#others].filter(({ size }) => size > 0);
    if (samples.length === 0) return { warnings: [], keysToDelete: [] };
    const names = samples.map((sample) => sample.text()).join('; ');
    const risk = this.#leaders.size > 0 ? `. Otherwise it regains the lock: ${PATRONI}` : '';
    return { warnings: [`keys with a lease keep the holders that this member knows: ${names}. ${LIVE_REMEDY}${risk}`], keysToDelete: [] };
  }

  #markPrefixesOf(key: Buffer): void {
    for (const leader of this.#leaders.keys) {
      if (startsWith(key, leader)) this.#prefixes.add(leader);
    }
  }
}

function leaderWarning(leaders: KeySample, toExclude: readonly Buffer[], toDelete: readonly Buffer[]): string {
  const subject = plural(
    leaders.size,
    `the leader key ${leaders.text()} returns with its`,
    `the leader keys ${leaders.text()} return with their`,
  );
  const sentences = [`${subject} old value: ${PATRONI}`];
  if (toExclude.length > 0) {
    const flags = command(...toExclude.flatMap((key) => ['--without', key.toString()]));
    sentences.push(`To prevent that, add \`${flags}\`, which also drops the older revisions of all keys`);
  }
  if (toDelete.length > 0) {
    const names = toDelete.map((key) => displayKey(key)).join(', ');
    sentences.push(
      `Keep the clients stopped until you have deleted ${names} from the new cluster: a prefix filter would drop other keys too`,
    );
  }
  const withoutCommand = leaders.size - toExclude.length - toDelete.length;
  if (withoutCommand > 0)
    sentences.push(
      `No command is printed for ${withoutCommand} of them: delete each before clients return. \`etcd-warden keys\` lists them`,
    );
  return sentences.join('. ');
}

/** A shell drops NUL, and invalid UTF-8 would be replaced. Either would name another key. */
function fitsInArgument(key: Buffer): boolean {
  return isUtf8(key) && !key.includes(0);
}

function startsWith(key: Buffer, prefix: Buffer): boolean {
  return key.length >= prefix.length && prefix.compare(key, 0, prefix.length) === 0;
}
