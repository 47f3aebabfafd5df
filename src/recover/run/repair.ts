/** Prepares the repair of this host's member, in a cluster that has a quorum. */
import { errorDetails } from '../../errors.ts';
import type { ReplaceTask } from '../../member/replace/replace.ts';
import { checkHost } from '../host/local-member.ts';
import { retireJournal } from '../journal.ts';
import { gathered } from '../plan.ts';
import type { Replacement } from '../repair.ts';
import { describeEtcdState, HostStateError } from '../steps.ts';
import { maximum } from '../../util/arrays.ts';
import { despiteHangup } from './runner.ts';
import type { HostRun } from './perform.ts';

/** The caller closes the task. */
export async function prepareRepair({
  context,
  member,
  journal,
  readings,
}: HostRun): Promise<Replacement & { readonly warnings: readonly string[] }> {
  const { request, task } = gathered(readings, 'replacement');
  const { quorum, memberResponses } = gathered(readings, 'situation');
  const sizes = (quorum?.view.members ?? []).map(({ status }) => status?.dbSize ?? 0);
  const warnings = await checkHost(member, { joins: true, databaseBytes: maximum([0, ...sizes]), memberResponses }, context).catch(
    async (error: unknown) => {
      await task.close();
      throw error;
    },
  );
  const run: ReplaceTask['run'] = async (events) => {
    const outcome = await despiteHangup(() => task.run(events), context.signal).catch(async (error: unknown) => {
      // A member that was removed cannot return, so a repair has no undo.
      const { code, message, hint = 'run the same command again to continue' } = errorDetails(error);
      throw new HostStateError(code, `${message}; ${await describeEtcdState(member)}`, { hint, cause: error });
    });
    // The member of the last run is gone, so that run cannot be undone any more.
    if (journal !== undefined) await retireJournal(journal);
    return outcome;
  };
  return { request, task: { ...task, run }, warnings };
}
