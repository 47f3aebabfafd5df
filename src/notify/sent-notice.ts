/** The format in which daemons and single runs record the problems that they have notified. */
import { hostname } from 'node:os';
import { shortDigestOf } from '../config/store-locations.ts';
import type { Receiver } from '../config/types.ts';
import { integer, list, oneOf, optional, record, text } from '../format/json-readers.ts';
import { FINDINGS } from '../telemetry/findings/findings.ts';
import { UNREACHED_TEXT } from '../telemetry/findings/members.ts';
import type { FindingText } from '../telemetry/findings/types.ts';
import { orUndefined } from '../util/fallback.ts';
import type { Condition } from './types.ts';

/** It has no text, because messages name paths and addresses that etcd's other users need not see. */
export interface SentNotice {
  readonly receiver: string;
  readonly code: string;
  readonly severity: Condition['severity'];
  /** All times are in Unix milliseconds. */
  readonly sinceMs: number;
  /** A resend by a run that could not check the problem does not count. */
  readonly sentMs: number;
  /** Where the problem was last found, if other hosts may not have it. */
  readonly host?: string | undefined;
  /** When the next run should have confirmed the problem. Set for Alertmanager, and with `host`. */
  readonly untilMs?: number | undefined;
  /** The IDs of the stores of the single run that last found the problem. */
  readonly storeIds?: readonly string[] | undefined;
  /** The ID of the receiver that a single run has notified. */
  readonly receiverId?: string | undefined;
}

const MAX_NOTICES = 1_000;
const MAX_STORES = 1_000;

export const readNotices = list(
  record<SentNotice>({
    receiver: text,
    code: text,
    severity: oneOf('critical', 'warning'),
    sinceMs: integer,
    sentMs: integer,
    host: optional(text),
    untilMs: optional(integer),
    storeIds: optional(list(text, MAX_STORES)),
    receiverId: optional(text),
  }),
  MAX_NOTICES,
);

/** An unreadable record counts as empty. */
export function decodeNotices(value: Buffer): readonly SentNotice[] {
  return orUndefined(() => readNotices(JSON.parse(value.toString()), '')) ?? [];
}

/**
 * Identifies a receiver by a digest, because its URL may contain a key. A password is left out, so that nobody can test
 * guesses against the digest.
 * @returns undefined if the URL cannot be read
 */
export function readReceiverId({ kind, url }: Receiver): string | undefined {
  const address = orUndefined(() => new URL(url.read()));
  return address && shortDigestOf([kind, address.origin, address.pathname, address.search]);
}

/** Each pod of a CronJob or a Deployment has a different host name. */
export function senderOf(inPod: boolean): string {
  return inPod ? 'job' : hostname();
}

export function titleOf({ code, host }: SentNotice): string {
  // A lost quorum that was seen is the same on every host.
  if (code === 'no-quorum' && host !== undefined) return UNREACHED_TEXT.title;
  const texts: Readonly<Record<string, FindingText | undefined>> = FINDINGS;
  return texts[code]?.title ?? code;
}
