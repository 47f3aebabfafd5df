/**
 * The warnings of a backup, and those that mark it for later commands. Manifests store their codes.
 *
 * A shortfall is a backup that is stored, but lacks something that was asked for. It is no success: the exit code, the
 * heartbeat, the metrics, `status` and the status page all take that from this table.
 */
import type { Manifest } from './types.ts';

interface WarningRow {
  /** Whether the backup falls short of what was configured. An operator must be able to end that, by a fix or an option. */
  readonly isShortfall: boolean;
}

export const BACKUP_WARNINGS = {
  // Encryption and signatures.
  'not-signed': { isShortfall: true },
  'signer-untrusted': { isShortfall: true },
  'signing-stopped': { isShortfall: true },
  'encryption-stopped': { isShortfall: true },
  // No manifest has this one, because another host may have the key.
  'identity-mismatch': { isShortfall: true },

  // Host files. Only a path that the user listed counts, and the keys that a preset stands for.
  'file-not-stored': { isShortfall: true },
  'files-flag-empty': { isShortfall: true },
  'files-missing': { isShortfall: true },
  'files-incomplete': { isShortfall: true },
  'files-of-other-cluster': { isShortfall: false },
  'file-unread': { isShortfall: false },
  'file-skipped': { isShortfall: false },
  'files-stale': { isShortfall: false },
  'host-files-stopped': { isShortfall: false },
  'control-plane-keys-missing': { isShortfall: false },
  'encryption-config-not-stored': { isShortfall: false },

  // Stores. One that lacks the backup makes it partial, which needs no warning.
  'no-lasting-store': { isShortfall: true },
  'store-ephemeral': { isShortfall: false },
  'store-filling': { isShortfall: false },
  'backups-lost': { isShortfall: false },
  'backups-dropped': { isShortfall: false },
  'covered-backups': { isShortfall: false },
  'limited-share': { isShortfall: false },
  'shared-device': { isShortfall: false },
  'object-lock-unknown': { isShortfall: false },
  'old-versions-stay': { isShortfall: false },

  // Clients may have written newer data to the other members.
  'no-quorum': { isShortfall: true },
  // The snapshot has none of the clients' data.
  'only-v2-data': { isShortfall: true },

  // The state of the cluster, which the backup shows as it is. Wrong data makes a backup suspect instead.
  cluster: { isShortfall: false },
  'cluster-id-changed': { isShortfall: false },
  'nospace-armed': { isShortfall: false },
  'member-failed': { isShortfall: false },
  'member-gone': { isShortfall: false },
  'second-rate-member': { isShortfall: false },
  'lagging-member': { isShortfall: false },
  'older-than-last': { isShortfall: false },
  'members-diverged': { isShortfall: false },
  'members-disagree': { isShortfall: false },
  'members-differ-unclear': { isShortfall: false },
  'history-unclear': { isShortfall: false },
  'restored-data-lost': { isShortfall: false },
  superseded: { isShortfall: false },
  'other-cluster': { isShortfall: false },
  'other-cluster-name': { isShortfall: false },

  // Limits of a restore that no option of the backup removes. Each has its own finding.
  'v2-data-not-backed-up': { isShortfall: false },
  'etcd-too-new': { isShortfall: false },
  'encryption-key-missing': { isShortfall: false },
  'encryption-key-removed': { isShortfall: false },
  'encryption-config-unused': { isShortfall: false },

  // Checks and extras that did not run. The backup restores without them.
  unproved: { isShortfall: false },
  'proof-member-failed': { isShortfall: false },
  'no-index': { isShortfall: false },
  'no-lock': { isShortfall: false },
  'slot-unknown': { isShortfall: false },
  'not-swept': { isShortfall: false },
  'device-unchecked': { isShortfall: false },
  'volumes-unchecked': { isShortfall: false },
  'v2-data-unchecked': { isShortfall: false },
  'files-unchecked': { isShortfall: false },
  'space-unchecked': { isShortfall: false },
  'encryption-keys-untried': { isShortfall: false },
  'backups-rarer': { isShortfall: false },
  'more-warnings': { isShortfall: false },
} as const satisfies Record<string, WarningRow>;

export type WarningCode = keyof typeof BACKUP_WARNINGS;

/** A warning of this release. A manifest may also have the codes of other releases. */
export interface BackupWarning {
  readonly code: WarningCode;
  readonly message: string;
}

export type Warn = (code: WarningCode, message: string) => void;

const SHORTFALL_CODES: ReadonlySet<string> = new Set(
  Object.entries(BACKUP_WARNINGS).flatMap(([code, row]) => (row.isShortfall ? code : [])),
);

export function isShortfall({ code }: { readonly code: string }): boolean {
  return SHORTFALL_CODES.has(code);
}

export function shortfallsOf({ warnings }: Pick<Manifest, 'warnings'>): string[] {
  return warnings.filter(isShortfall).map(({ message }) => message);
}

/** Every other shortfall leaves the clients' data in the backup. */
export function lacksClientData(warnings: readonly { readonly code: string }[]): boolean {
  return warnings.some(({ code }) => code === ('only-v2-data' satisfies WarningCode));
}

// Marks a backup whose member was seen without quorum. The other members may have continued, so its data may be stale.

export const NO_QUORUM_WARNING = 'no-quorum';

export function noQuorumWarningOf({ warnings }: Pick<Manifest, 'warnings'>): string | undefined {
  return warnings.find(({ code }) => code === NO_QUORUM_WARNING)?.message;
}

// Marks the backups of a cluster that has the ID of a restore, but not its data. The format stores this mark as a
// warning in the manifest.

export const RESTORE_LOST_WARNING = 'restored-data-lost';

export function hasLostRestoredData({ warnings }: Pick<Manifest, 'warnings'>): boolean {
  return warnings.some(({ code }) => code === RESTORE_LOST_WARNING);
}
