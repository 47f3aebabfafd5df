/** All findings that etcd-warden can report. Scripts, alerts and notification receivers match on the codes. */
import { BACKUP_FINDINGS, RESTORED_TEXT, SHORTFALL_TEXT, UNSIGNED_TEXT } from './backups.ts';
import { CERTIFICATE_FINDINGS } from './certificates.ts';
import { DAEMON_FINDINGS } from './daemon.ts';
import { HOST_FINDINGS, LOG_FINDINGS } from './host.ts';
import { LEADERSHIP_FINDINGS, MEMBER_FINDINGS, RECOVERY_FINDINGS, UNREACHED_TEXT } from './members.ts';
import { QUOTA_FINDINGS } from './quota.ts';
import type { Behavior, FindingRow, FindingText, Need } from './types.ts';
import { UPGRADE_FINDINGS } from './upgrade.ts';

/** The generated alerts have this order. */
const TABLE = {
  ...LEADERSHIP_FINDINGS,
  ...MEMBER_FINDINGS,
  ...RECOVERY_FINDINGS,
  ...QUOTA_FINDINGS,
  ...CERTIFICATE_FINDINGS,
  ...BACKUP_FINDINGS,
  ...HOST_FINDINGS,
  ...UPGRADE_FINDINGS,
  ...LOG_FINDINGS,
  ...DAEMON_FINDINGS,
} satisfies Readonly<Record<string, FindingRow>>;

export type FindingCode = keyof typeof TABLE;

export const FINDINGS: Readonly<Record<FindingCode, FindingRow>> = TABLE;

const CODES = Object.keys(TABLE) as FindingCode[];

/** Derives a list of codes from the table, so that no new finding can be missing from it. */
export function codesWhere(matches: (behavior: Behavior) => boolean): FindingCode[] {
  return CODES.filter((code) => matches(FINDINGS[code].behavior));
}

export function codesNeeding(...missing: readonly Need[]): FindingCode[] {
  return codesWhere(({ needs }) => needs.some((need) => missing.includes(need)));
}

const BACKUP_CODES: ReadonlySet<string> = new Set(codesWhere(({ scope }) => ['backups', 'upkeep', 'store'].includes(scope)));

export function isAboutBackups(code: string): boolean {
  return BACKUP_CODES.has(code);
}

/** Returns the text for one finding, which claims a lost quorum only if that was seen. */
export function findingTextOf({
  code,
  isUnreached,
  isShortfall,
  isUnsigned,
  isRestored,
}: {
  readonly code: FindingCode;
  readonly isUnreached?: true;
  readonly isShortfall?: true;
  readonly isUnsigned?: true;
  readonly isRestored?: true;
}): FindingText {
  const { behavior: _behavior, endangersRestore: _danger, lasting: _lasting, ...text } = FINDINGS[code];
  if (isShortfall === true) return { ...text, ...SHORTFALL_TEXT };
  if (isUnsigned === true) return { ...text, ...UNSIGNED_TEXT };
  if (isRestored === true) return { ...text, ...RESTORED_TEXT };
  return isUnreached === true ? { ...text, ...UNREACHED_TEXT } : text;
}

type Topic = Readonly<Partial<Record<FindingCode, FindingRow>>>;

/** The topics appear in this order in docs/reference/findings.md. */
export const FINDING_TOPICS: Readonly<Record<string, Topic>> = {
  Backups: BACKUP_FINDINGS,
  Leadership: LEADERSHIP_FINDINGS,
  Members: MEMBER_FINDINGS,
  'The host of a member': HOST_FINDINGS,
  'After a recovery': RECOVERY_FINDINGS,
  'Size and quota': QUOTA_FINDINGS,
  Certificates: CERTIFICATE_FINDINGS,
  Upgrades: UPGRADE_FINDINGS,
  'etcd logs': LOG_FINDINGS,
  'The daemon': DAEMON_FINDINGS,
};

// Findings that can take the place of another one when its problem gets worse. The milder one is then absent, but not resolved.

/** Each scale runs from the mildest form to the worst. */
const SCALES: readonly (readonly FindingCode[])[] = [
  ['defragmentation-due', 'full-of-data', 'quota-soon', 'quota-near', 'no-space'],
  ['live-data-grows', 'quota-near', 'no-space'],
  ['defrag-lacks-space', 'defrag-paused'],
  ['certificate-expires-soon', 'certificate-expires-very-soon', 'certificate-expired'],
  ['member-down', 'no-spare-member', 'foreign-member'],
  ['member-disk-filling', 'member-disk-low'],
  // A doctor run reports the cause of frequent elections as a part of `leader-changes`.
  ['slow-disk', 'leader-changes'],
  ['starved-member', 'leader-changes'],
  ['late-heartbeats', 'leader-changes'],
  ['slow-peers', 'leader-changes'],
  ['too-old', 'no-backup'],
  ['drill-overdue', 'drill-failed'],
  ['encryption-keys-untried', 'encryption-key-missing'],
];

export function isWorseForm(code: string, milder: string): boolean {
  return SCALES.some((scale: readonly string[]) => scale.includes(milder) && scale.indexOf(code) > scale.indexOf(milder));
}
