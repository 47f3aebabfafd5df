/** What `recover` says about the earlier attempts on this host. Pure. */
import type { DataPaths } from '../data-dir/data-dir.ts';
import { stampText } from '../data-dir/moved-away.ts';
import type { Attempts, SetAsideData } from '../platform/attempts/read.ts';
import { command } from '../util/quote.ts';
import { locationOf, othersOf } from './decide/members.ts';
import { hasNamedSource } from './decide/progress.ts';
import type { Command } from './decide/types.ts';
import type { LocalMember } from './host/types.ts';
import type { RebuildJournal, SavedJournal } from './journal.ts';
import { joinCommandOf } from './next-steps.ts';

/**
 * `--undo` takes back one run. A new recovery reaches any earlier data, whichever command has moved it aside.
 * @returns one sentence with a command for each such version, the oldest first
 */
export function waysFurtherBack({ current, setAside }: Attempts, journal: SavedJournal | undefined): string[] {
  const used = setAside.filter(({ reason, hasRun, clusterId }) => reason !== 'rolled-back' && hasRun && clusterId !== undefined);
  // A cluster goes on after one of its members was replaced, so a later copy has all of that data.
  const isContinued = ({ reason, clusterId }: SetAsideData, index: number): boolean =>
    reason === 'replaced' && [...used.slice(index + 1), current].some((later) => later?.clusterId === clusterId);
  const versions = used.filter((version, index) => !isContinued(version, index));
  // Only one host may start the next recovery.
  if (versions.length > 0 && journal?.mode === 'join' && journal.state === 'undone')
    return [`to go further back, follow what the undo prints on ${journal.joining.host}`];
  return versions.map(wayBackTo);
}

function wayBackTo(version: SetAsideData): string {
  const data = { restore: 'restored', recover: 'recovered', none: 'original' }[version.builtBy ?? 'none'];
  return `to go back to the ${data} data, as it was on ${stampText(version.stamp)}, run \`${recoverFromCommandOf(version)}\``;
}

export function recoverFromCommandOf({ dataDir, walDir }: DataPaths): string {
  return command('etcd-warden', 'recover', '--from-data-dir', dataDir, ...(walDir === undefined ? [] : ['--from-wal-dir', walDir]));
}

/** Returns the journal if its rebuild has finished, and the member still has that data. */
export function finishedRebuildOf(
  journal: SavedJournal | undefined,
  { identity }: Pick<LocalMember, 'identity'>,
): RebuildJournal | undefined {
  const isFinished = journal?.mode === 'rebuild' && journal.state === 'finished';
  return isFinished && journal.successor === identity?.clusterId ? journal : undefined;
}

/** Repeats the end of a recovery, which an operator who has lost the connection has not seen. */
export function finishedNotes(finished: RebuildJournal | undefined, memberCount: number, flags: readonly string[]): string[] {
  if (finished === undefined) return [];
  const absent = memberCount === 1 ? othersOf(finished.rebuild.clusters) : [];
  const joins = absent.map(
    (other) => `${locationOf(other)} has not joined. On that host, run: ${joinCommandOf(finished.member, other, flags)}`,
  );
  return [finishedText(finished), ...joins];
}

function finishedText({ stamp, successor }: RebuildJournal): string {
  return `the recovery that started on ${stampText(stamp)} has already finished, and created cluster ${successor}`;
}

/** An operator who has lost the connection runs the same command again, to continue it. */
export function rerunWarnings(finished: RebuildJournal | undefined, given: Pick<Command, 'named'>): string[] {
  if (finished === undefined || !hasNamedSource(given) || finished.rebuild.named !== given.named) return [];
  return [`${finishedText(finished)}. The same command now starts ANOTHER recovery`];
}
