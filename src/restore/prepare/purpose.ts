/** The four reasons to prepare a restore. */
import type { PlanTarget } from '../plan/types.ts';

export type PlannedTarget = PlanTarget & { readonly here: boolean };

export type RestorePurpose =
  /** `restore` builds the data directories of this host. The operator has stopped etcd. */
  | { readonly kind: 'restore' }
  /** `recover` stops the old members, builds one member, and grows the new cluster afterwards. Its journal fixes a confirmed content. */
  | { readonly kind: 'recovery'; readonly isConfirmed?: true }
  /** `restore --plan` and `--preview` describe the members of all hosts. */
  | { readonly kind: 'host-plan' }
  /** The same for a StatefulSet. The targets are directories in its pods, so nothing is required of this host. */
  | { readonly kind: 'pod-plan'; readonly targets: readonly PlannedTarget[]; readonly quotaSetting: string | undefined };

/** A plan writes nothing. */
export function isPlan({ kind }: RestorePurpose): boolean {
  return kind === 'host-plan' || kind === 'pod-plan';
}
