/** A seeded client that writes as an API server does, and keeps its own record of every change that etcd acknowledged. */
import { type Random, seeded } from '../random.ts';
import { encode, type Field, integer, messages } from './protobuf.ts';
import type { Rpc } from './rpc.ts';

export interface Change {
  readonly revision: number;
  readonly key: string;
  /** Undefined for a deletion. */
  readonly value: string | undefined;
  readonly lease: bigint;
}

const KINDS = ['pods', 'configmaps', 'secrets', 'deployments', 'leases'];
const NAMESPACES = ['default', 'kube-system', 'shop'];
const COMPACTION_INTERVAL = 120;

export class KubernetesWorkload {
  readonly changes: Change[] = [];
  revision = 1;
  readonly #random: Random;
  readonly #live = new Map<string, Change>();
  readonly #leases: bigint[] = [];
  #steps = 0;
  #compactNext = 0;

  constructor(seed: number) {
    this.#random = seeded(seed);
  }

  async run(rpc: Rpc, steps: number): Promise<void> {
    for (let step = 0; step < steps; step += 1) await this.#step(rpc);
  }

  /** Returns the last change of each key up to a revision, including deletions. */
  stateAt(revision: number): ReadonlyMap<string, Change> {
    return new Map(this.changes.filter((change) => change.revision <= revision).map((change) => [change.key, change]));
  }

  async #step(rpc: Rpc): Promise<void> {
    const random = this.#random;
    this.#steps += 1;
    if (this.#steps % COMPACTION_INTERVAL === 0) {
      // An API server compacts to the revision of its previous compaction.
      if (this.#compactNext > 0) await rpc.call('etcdserverpb.KV/Compact', encode([1, this.#compactNext], [2, true]));
      this.#compactNext = this.revision;
      return;
    }
    const live = [...this.#live.values()];
    const old = live[random.below(Math.max(1, live.length))];
    const nameIn = (kind: string): string => `/registry/${kind}/${NAMESPACES[random.below(NAMESPACES.length)]}/object-${this.#steps}`;
    const roll = random.below(100);
    if (old === undefined || roll < 25) return this.#write(rpc, nameIn(KINDS[random.below(KINDS.length)]!), 0, this.#value());
    if (roll < 70) return this.#write(rpc, old.key, old.revision, this.#value(), old.lease);
    if (roll < 80) return this.#write(rpc, old.key, old.revision, undefined);
    // These two are conflicts, which leave a raft log entry without a revision.
    if (roll < 84) return this.#write(rpc, old.key, old.revision - 1, this.#value());
    if (roll < 86) return this.#write(rpc, old.key, 0, this.#value());
    if (roll < 94 && this.#leases.length > 0) return this.#write(rpc, nameIn('events'), 0, this.#value(), this.#leases.at(-1));
    if (roll < 98 || this.#leases.length < 2)
      return void this.#leases.push(integer(await rpc.call('etcdserverpb.Lease/LeaseGrant', encode([1, 36_000])), 2));
    const lease = this.#leases.shift()!;
    const reply = await rpc.call('etcdserverpb.Lease/LeaseRevoke', encode([1, lease]));
    for (const { key } of live.filter((each) => each.lease === lease)) this.#record(messages(reply, 1), key, undefined, 0n);
  }

  #value(): string {
    const isLarge = this.#random.below(12) === 0;
    return this.#random.fill(Buffer.alloc(100 + this.#random.below(isLarge ? 5_000 : 900))).toString('base64');
  }

  async #write(rpc: Rpc, key: string, modRevision: number, value: string | undefined, lease = 0n): Promise<void> {
    const operation: Field = value === undefined ? [3, encode([1, key])] : [2, encode([1, key], [2, value], [3, lease])];
    const compare = encode([2, 2], [3, key], [6, modRevision]);
    const reply = await rpc.call('etcdserverpb.KV/Txn', encode([1, compare], [2, encode(operation)], [3, encode([1, encode([1, key])])]));
    if (integer(reply, 2) === 1n) this.#record(messages(reply, 1), key, value, lease);
  }

  #record([header]: ReturnType<typeof messages>, key: string, value: string | undefined, lease: bigint): void {
    this.revision = Number(integer(header!, 3));
    const change = { revision: this.revision, key, value, lease };
    this.changes.push(change);
    if (value === undefined) this.#live.delete(key);
    else this.#live.set(key, change);
  }
}
