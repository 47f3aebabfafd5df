/**
 * Chooses what sets a restore apart from an earlier one: a higher bump, and the attempt of a plan. With an attempt that
 * has already run, the restores of a plan would be refused after every member has stopped.
 */
import type { JobContext } from '../../context.ts';
import { hex } from '../../etcd/ids.ts';
import { evidenceOfRun } from '../earlier-restores.ts';
import { checkDraft, type CheckedDraft } from './checks.ts';
import { draftRestore, type RestoreChoices, type RestoreDraft } from './draft.ts';
import { isPlan } from './purpose.ts';
import type { RestoreInputs } from './types.ts';

interface Chosen {
  readonly draft: RestoreDraft;
  readonly checked: CheckedDraft;
}

/** Only a single member and a plan choose a higher bump, because all hosts must use the same one. */
export async function draftNewRestore(choices: RestoreChoices, inputs: RestoreInputs, context: JobContext): Promise<Chosen> {
  const { options, members } = choices;
  const first = await draftUnusedAttempt(choices, inputs, context);
  const { higherBump } = first.checked;
  const mayChoose = isPlan(options.purpose) || members.initialCluster.size === 1;
  if (higherBump === undefined || !mayChoose || first.checked.mustChooseBump) return first;

  const content = { ...options.content, bump: { by: higherBump.by } };
  const { draft, checked } = await draftUnusedAttempt({ ...choices, options: { ...options, content } }, inputs, context);
  const note = `revisions are bumped by ${higherBump.by}, because ${higherBump.reason}`;
  return { draft, checked: { ...checked, notes: [...checked.notes, note] } };
}

/** A restore keeps its attempt, because all hosts must use the same one. So does a plan with a token or a later `--attempt`. */
async function draftUnusedAttempt(choices: RestoreChoices, inputs: RestoreInputs, context: JobContext): Promise<Chosen> {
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
