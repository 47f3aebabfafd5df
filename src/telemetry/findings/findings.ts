/** All findings that etcd-warden can report. Scripts, alerts and notification receivers match on the codes, so never rename a code. */
import { BACKUP_FINDINGS } from './backups.ts';
import { CERTIFICATE_FINDINGS } from './certificates.ts';
import { DAEMON_FINDINGS } from './daemon.ts';
import { HOST_FINDINGS } from './host.ts';
import { LEADERSHIP_FINDINGS } from './leadership.ts';
import { LOG_FINDINGS } from './log.ts';
import { MEMBER_FINDINGS, UNREACHED_TEXT } from './members.ts';
import { QUOTA_FINDINGS } from './quota.ts';
import { RECOVERY_FINDINGS } from './recovery.ts';
import type { FindingText } from './types.ts';
import { UPGRADE_FINDINGS } from './upgrade.ts';

const TABLE = {
  ...LEADERSHIP_FINDINGS,
  ...MEMBER_FINDINGS,
  ...HOST_FINDINGS,
  ...RECOVERY_FINDINGS,
  ...QUOTA_FINDINGS,
  ...CERTIFICATE_FINDINGS,
  ...UPGRADE_FINDINGS,
  ...BACKUP_FINDINGS,
  ...LOG_FINDINGS,
  ...DAEMON_FINDINGS,
} satisfies Readonly<Record<string, FindingText>>;

export type FindingCode = keyof typeof TABLE;

export const FINDINGS: Readonly<Record<FindingCode, FindingText>> = TABLE;

/** Returns the text for one finding, which claims a lost quorum only if that was seen. */
export function findingTextOf({ code, isUnreached }: { readonly code: FindingCode; readonly isUnreached?: true }): FindingText {
  return isUnreached === true ? { ...FINDINGS[code], ...UNREACHED_TEXT } : FINDINGS[code];
}

type Topic = Readonly<Partial<Record<FindingCode, FindingText>>>;

/** The topics appear in this order in docs/findings.md. */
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
