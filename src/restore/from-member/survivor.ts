/** Describes a member whose data is the source of a restore. */
import type { UsingProcess } from '../../data-dir/in-use.ts';
import type { WardenError } from '../../errors.ts';
import type { Reconstruction } from './reconstruction.ts';
import type { ValueCheck } from './value-check.ts';

/** The value of `--etcd` that searches as usual, and ignores `drill.etcd`. */
export const ANY_ETCD = 'auto';

/** How a plan gets an etcd binary if the host has none. */
export interface BinarySupply {
  /** Where the plan creates a private directory for the binary. Its file system allows execution. */
  readonly parent: string;
  /** The executable of the running member. Undefined if it is stopped, or if etcd is embedded, as in k3s. */
  readonly running: string | undefined;
  /** The etcd release that wrote the data, such as `3.6`. */
  readonly release: string;
}

export interface Survivor {
  readonly name: string;
  /** The process that is currently writing to the directory. */
  readonly usedBy: UsingProcess | undefined;
  /** Why no etcd binary on this host can apply the log. */
  readonly noEtcd: ({ readonly reason: string } & BinarySupply) | undefined;
  /** The container image, or the path in a unit, if the binary comes from there. */
  readonly etcdOrigin: string | undefined;
  /** How many raft log entries a restore omits for lack of a binary. A running member may still write more. */
  readonly lostEntries: number;
  /** Why a restore must not omit them. A plan gets a binary first. */
  readonly refusal?: WardenError | undefined;
  readonly valueCheck?: ValueCheck | undefined;
  readonly reconstruction?: Reconstruction | undefined;
  /** How many raft log entries are not in the database, and what is damaged or missing in the log. */
  readonly log?: { readonly unapplied: number; readonly warnings: readonly string[] };
}
