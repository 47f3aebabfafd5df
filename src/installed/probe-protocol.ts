/** How a command of root talks to its probe. */
import type { ErrorDetails } from '../errors.ts';

/** With a {@link ProbeScope} in this variable, `config check` prints a {@link ProbeReport}. */
export const PROBE_VARIABLE = 'ETCD_WARDEN_SERVICE_PROBE';

/** `cluster` covers what the backups of the cluster that `--cluster` names need. */
export const PROBE_SCOPES = ['all', 'cluster', 'receivers'] as const;
export type ProbeScope = (typeof PROBE_SCOPES)[number];

export interface ProbeReport {
  /** What fails or stays unseen, apart from the receivers. */
  readonly problems: readonly string[];
  /** One of the problems keeps the service from writing. */
  readonly isBroken: boolean;
  /** The receivers that the service knows, each with the reason if it cannot connect. */
  readonly receivers: readonly { readonly kind: string; readonly error?: ErrorDetails | undefined }[];
}

export function problemText({ message, hint }: ErrorDetails): string {
  return hint === undefined ? message : `${message} (${hint})`;
}
