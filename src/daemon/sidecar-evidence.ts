/** Decides from the reports of all pods what an empty volume may do. Pure. */
import type { VolumeReport } from '../platform/sidecar.ts';

export type Evidence =
  /** The cluster was created with this volume, which has never had data. */
  | { readonly kind: 'founder'; readonly founders: readonly string[] }
  /** The cluster was created without this volume. */
  | { readonly kind: 'lost'; readonly witness: string }
  | { readonly kind: 'undecided'; readonly waitingFor: readonly string[] }
  /** All volumes are empty, so this pod creates the cluster unless a store has its backups. */
  | { readonly kind: 'all-empty'; readonly ids: readonly string[] };

/**
 * Only the first pod decides, so that two pods cannot create different clusters.
 * @param reports lacks the pods that did not respond
 * @param hasConsent an operator wants a new cluster, so the record of an earlier one does not count
 */
export function weighEvidence(
  own: VolumeReport,
  pods: readonly string[],
  reports: ReadonlyMap<string, VolumeReport>,
  hasConsent: boolean,
): Evidence {
  const all = [...reports.values()];
  const founders = all.find((report) => own.id !== undefined && report.founders?.includes(own.id))?.founders;
  if (founders !== undefined) return { kind: 'founder', founders };
  const witness = all.find(({ data }) => data === 'present') ?? all.find((report) => report.founders !== undefined && !hasConsent);
  if (witness !== undefined) return { kind: 'lost', witness: witness.pod };
  const idOf = (pod: string): string | undefined => (reports.get(pod)?.data === 'none' ? reports.get(pod)?.id : undefined);
  const waitingFor = pods.filter((pod) => idOf(pod) === undefined);
  if (waitingFor.length > 0) return { kind: 'undecided', waitingFor };
  return own.pod === pods[0]
    ? { kind: 'all-empty', ids: pods.flatMap((pod) => idOf(pod) ?? []) }
    : { kind: 'undecided', waitingFor: pods.slice(0, 1) };
}
