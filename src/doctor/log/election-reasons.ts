/** Describes the causes of leader elections. */
import { formatDurationShort } from '../../util/units.ts';
import { type ElectionCause, electionCauseOf, type Election } from './elections.ts';
import type { Names } from './names.ts';

/** Explains why the old leader lost leadership, as far as the log proves it. */
export function reasonOf(election: Election, names: Names): string {
  const { signs, from, seenBy } = election;
  const old = from === '' ? 'the leader' : names.label(from);
  const { lateMs, syncMs } = signs;
  const reasons: Readonly<Record<ElectionCause, string>> = {
    'handed-over': `${old} transferred leadership on request`,
    stopped: `${old} was stopped`,
    restarted: `${old} exited without a stop signal, and was restarted`,
    ended: `${old} closed its connections: its process or host went down`,
    'slow-disk': `slow disk on ${old}: a WAL sync took ${formatDurationShort(syncMs ?? 0)}`,
    standstill:
      lateMs === undefined
        ? `${old} noticed the new leader too late: it was paused, starved of CPU, or partitioned`
        : `${old} stalled, heartbeats were ${formatDurationShort(lateMs)} late: paused, starved of CPU or a slow disk${lateMs > SLOW_SYNC_MS ? ', but no slow sync was logged' : ''}`,
    'no-quorum': `${old} could not reach a majority`,
    disturbed: `${names.label(signs.disturbedBy ?? '')} requested votes although ${old} was alive`,
    silent: `${old} sent no heartbeats, but its connections stayed open: see its own log`,
    unclear: `${names.label(election.to)} requested votes: ${old} had sent no heartbeats, or transferred leadership`,
    unseen: `the election happened while ${names.label(seenBy)} was not running`,
  };
  const cause = electionCauseOf(election);
  const both = syncMs !== undefined && (cause === 'silent' || cause === 'unclear');
  return `${reasons[cause]}${both ? `. The disk of ${names.label(seenBy)} was slow too: a sync took ${formatDurationShort(syncMs)}` : ''}`;
}

/** Every etcd release logs WAL syncs that take longer than this. */
const SLOW_SYNC_MS = 1000;
