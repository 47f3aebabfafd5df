/** Summarizes the backups of one cluster, for the overview of all clusters. */
import { maxAgeFor } from '../../catalog/backup-interval.ts';
import { newestFor } from '../../catalog/choice.ts';
import type { Catalog } from '../../catalog/types.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { count } from '../../util/words.ts';
import { formatAgo, formatDurationShort } from '../../util/units.ts';
import type { ClusterSummary } from '../command.ts';
import { describeLacks } from '../output/backups.ts';
import { labelled, type Text } from '../output/text.ts';

interface Listing {
  readonly catalog: Catalog;
  readonly settings: ClusterConfig | undefined;
  readonly notes: readonly string[];
  /** What `list` says about stores without backups. */
  readonly absence: Text;
  readonly nowMs: number;
}

export function listSummaryOf({ catalog, settings, notes, absence, nowMs }: Listing): ClusterSummary {
  const { backups, unreachable } = catalog;
  const isOff = settings?.backup.enabled === false;
  if (isOff && backups.length === 0 && unreachable.length === 0) return { state: 'ok', line: 'no backups; backup.enabled is false' };

  const newest = newestFor('status', backups);
  const ageLimitMs = settings === undefined || isOff ? Infinity : maxAgeFor(settings.backup, backups);
  const isTooOld = newest !== undefined && nowMs - newest.timeMs > ageLimitMs;
  const flawed = {
    incomplete: backups.filter(({ state }) => state !== 'complete' && state !== 'damaged').length,
    damaged: backups.filter(({ state }) => state === 'damaged').length,
    suspect: backups.filter(({ suspect }) => suspect !== undefined).length,
  };
  const lacks = newest === undefined ? [] : describeLacks(backups, (settings?.encryption.recipients.length ?? 0) > 0)(newest);
  const flaws = [
    ...Object.entries(flawed).flatMap(([flaw, number]) => (number === 0 ? [] : `${number} ${flaw}`)),
    ...lacks.map((lack) => `newest: ${lack}`),
    ...unreachable.map(({ store }) => `store ${store} could not be listed`),
  ];
  const facts = [
    count(backups.length, 'backup'),
    newest === undefined ? backups.length > 0 && 'none is verified' : `newest ${newest.id}, ${formatAgo(nowMs - newest.timeMs)}`,
    isTooOld && `OLDER than ${formatDurationShort(ageLimitMs)}`,
  ];
  const needsAttention = flaws.length > 0 || notes.length > 0;
  return {
    state: newest === undefined || isTooOld ? 'bad' : needsAttention ? 'warn' : 'ok',
    line: [...facts, ...flaws].filter(Boolean).join(', '),
    details: [absence, labelled('note', notes), backups.length > 0 && 'to see each backup: `etcd-warden list`'],
  };
}
