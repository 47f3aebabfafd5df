/** Chooses the attempt of a plan. With one that has already run, its restores would be refused after every member has stopped. */
import type { JobContext } from '../../context.ts';
import { hex } from '../../etcd/ids.ts';
import { evidenceOfRun } from '../earlier-restores.ts';
import { checkDraft, type CheckedDraft } from './checks.ts';
import { draftRestore, type RestoreChoices, type RestoreDraft } from './draft.ts';
import { isPlan } from './purpose.ts';
import type { RestoreInputs } from './types.ts';

/** A restore keeps its attempt, because all hosts must use the same one. So does a plan with a token or a later `--attempt`. */
export async function draftUnusedAttempt(
  choices: RestoreChoices,
  inputs: RestoreInputs,
  context: JobContext,
): Promise<{ readonly draft: RestoreDraft; readonly checked: CheckedDraft }> {
  const { options } = choices;
  const mayChoose = isPlan(options.purpose) && options.token === undefined && options.attempt === 1;
  for (let { attempt } = options; ; attempt++) {
    const draft = await draftRestore({ ...choices, options: { ...options, attempt } }, inputs, context);
    const isInStores = inputs.catalog !== undefined && evidenceOfRun(inputs.catalog, hex(draft.request.cluster.clusterId)) !== undefined;
    if (mayChoose && isInStores) continue;
    const checked = await checkDraft(draft, inputs, context);
    if (mayChoose && checked.running.running) continue;
    if (attempt === options.attempt) return { draft, checked };
    const note = `the same restore has already run, so the plan starts over with --attempt ${attempt} on every host's \`restore\``;
    return { draft, checked: { ...checked, notes: [...checked.notes, note] } };
  }
}
