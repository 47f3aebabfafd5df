/** The format in which daemons and single runs record the problems that they have notified. */
import { hostname } from 'node:os';
import { shortDigestOf } from '../config/store-locations.ts';
import type { Config, Receiver } from '../config/types.ts';
import { integer, list, oneOf, optional, record, text } from '../format/json-readers.ts';
import { codesWhere, FINDINGS, isAboutBackups } from '../telemetry/findings/findings.ts';
import { UNREACHED_TEXT } from '../telemetry/findings/members.ts';
import type { FindingText } from '../telemetry/findings/types.ts';
import { orUndefined } from '../util/values.ts';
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
export function readReceiverId({ kind, url, labels = {} }: Receiver): string | undefined {
  const address = orUndefined(() => new URL(url.read()));
  return address && shortDigestOf([kind, address.origin, address.pathname, address.search, ...Object.entries(labels).flat()]);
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

// Names the host in problems that other hosts may not have. A label would split one alert into several, and break silences.

export interface Host {
  /** For example `host db1` or `node n1`. */
  readonly label: string;
  /** False in a pod that does not know its node: the next pod may have another name. */
  readonly isStable: boolean;
}

/** The chart sets NODE_NAME from the downward API. */
export function detectHost(env: NodeJS.ProcessEnv = process.env): Host {
  const inPod = (env['KUBERNETES_SERVICE_HOST'] ?? '') !== '';
  const node = inPod ? (env['NODE_NAME'] ?? '').trim() : '';
  return node === '' ? { label: `host ${hostname()}`, isStable: !inPod } : { label: `node ${node}`, isStable: true };
}

const HOST_CODES: ReadonlySet<string> = new Set(codesWhere(({ scope }) => scope === 'host' || scope === 'daemon-host'));
const CERTIFICATE_CODES: ReadonlySet<string> = new Set(codesWhere(({ scope }) => scope === 'certificate'));
/** Problems with a directory that remain when another host takes the backups. */
const DIRECTORY_CODES: ReadonlySet<string> = new Set(codesWhere(({ scope }) => scope === 'store'));

/** Returns the conditions, with the host in the text of those that can differ between hosts. */
export function withHost(conditions: readonly Condition[], host: Host, config: Pick<Config, 'clusters' | 'stores'>): Condition[] {
  return conditions.map((condition) => {
    const { cluster, code, text } = condition;
    const isOfDirectory = isAboutBackups(code) && hasDirectoryStore(cluster, config);
    const isLocal = condition.isLocal === true || isLocalProblem(condition, config);
    const canDiffer = isLocal || isOfDirectory || cluster === undefined || CERTIFICATE_CODES.has(code);
    const named = { ...condition, text: `on ${host.label}: ${text}` };
    // A backup of any host resolves this problem. The operator must still learn which host has failed.
    if (!canDiffer) return code === 'backup-failed' ? named : condition;
    return { ...named, ...(host.isStable && { host: host.label }), ...(isLocal && { isLocal }) };
  });
}

/** Whether only the host that has found this problem can check it. */
export function isLocalProblem(
  { cluster, code }: Pick<Condition, 'cluster' | 'code'>,
  config: Pick<Config, 'clusters' | 'stores'>,
): boolean {
  return HOST_CODES.has(code) || (DIRECTORY_CODES.has(code) && hasDirectoryStore(cluster, config));
}

/** A watched cluster may be in any store. */
function hasDirectoryStore(cluster: string | undefined, { clusters, stores }: Pick<Config, 'clusters' | 'stores'>): boolean {
  const names = clusters[cluster ?? '']?.backup.stores ?? Object.keys(stores);
  return names.some((name) => stores[name]?.type === 'local');
}
