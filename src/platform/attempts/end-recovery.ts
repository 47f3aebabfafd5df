/** Ends a recovery whose process is gone, after a restore has replaced the data that it worked on. */
import { writeAtomically, writeWithMode } from '../../disk/small-file.ts';
import { releaseContainer } from '../service/docker.ts';
import { unitService } from '../service/systemd.ts';
import { type JournalHead, journalPathOf, type OpenJournal } from './journals.ts';

/** Lifts the holds of its units and its container, and starts nothing. The steps of a restore put the manifests of static pods back. */
export async function endRecovery({ isLocked: _isLocked, ...journal }: OpenJournal, signal: AbortSignal): Promise<void> {
  const { platform, unit, units = [] } = journal.member;
  for (const held of platform === 'systemd' ? [unit, ...units] : units) await unitService(held).release?.(signal);
  if (platform === 'docker') await releaseContainer(unit, signal);
  // After a rollback of the restore, the directory has the data that this state describes.
  const hasReplacedData = journal.state === 'running' && journal.successor !== undefined;
  const ended: JournalHead = { ...journal, state: hasReplacedData ? 'finished' : 'undone' };
  const text = JSON.stringify(ended, undefined, 2);
  await writeAtomically(journalPathOf(journal.member), (temporary) => writeWithMode(temporary, text, 0o600));
}
