/** Checks the bump of a restore against the revisions that clients may have seen, and against `compaction: off`. */
import type { Catalog } from '../../catalog/types.ts';
import type { WardenError } from '../../errors.ts';
import { PLATFORM_TABLE } from '../../platform/platform-table.ts';
import { DEFAULT_REVISION_BUMP } from '../build/database/revision-bump.ts';
import type { RunningCheck } from '../running-members.ts';
import { findHigherBump, type HigherBump, highestOf, refuseDefaultBump, refuseEndOfHistory } from './bump-rules.ts';
import type { RestoreDraft } from './draft.ts';
import { readKnownRevisions } from './known-revisions.ts';
import type { PlannedTarget } from './purpose.ts';
import { revisionReached } from './revision-reached.ts';

export interface BumpCheck {
  readonly highestRevision: bigint;
  /** Set if the default bump is too small. */
  readonly higherBump: HigherBump | undefined;
  /** The configuration allows no default. */
  readonly mustChooseBump: boolean;
  readonly refusal: WardenError | undefined;
}

interface Surroundings {
  readonly catalog: Catalog | undefined;
  readonly running: RunningCheck;
  readonly everyTarget: readonly PlannedTarget[];
}

export async function checkBump(
  draft: RestoreDraft,
  { catalog, running, everyTarget }: Surroundings,
  signal: AbortSignal,
): Promise<BumpCheck> {
  const { options, opened, request, locations } = draft;
  const { content, cluster, targets } = request;
  const { kind } = options.purpose;
  const replaced = kind === 'host-plan' ? everyTarget.filter(({ here }) => here) : targets;
  const known = await readKnownRevisions({ catalog, replaced, running }, signal);
  const highestRevision = highestOf(known);

  // `recover` chooses its bump later, and the procedure of RKE2 and k3s makes none.
  const isRancherPlan = kind === 'host-plan' && PLATFORM_TABLE[locations.platform.platform].rancher !== undefined;
  if (kind === 'recovery' || isRancherPlan) return { highestRevision, higherBump: undefined, mustChooseBump: false, refusal: undefined };

  const source = revisionReached({ ...opened, request });
  // A late host must get the revision at which the running members have started.
  const isLateHost = kind === 'restore' && running.running;
  const higherBump = content.bump === 'auto' && !isLateHost ? findHigherBump(known, source, cluster) : undefined;
  // The API server of Kubernetes compacts the history, whatever etcd-warden is set to.
  const keepsHistory = options.keepsHistory === true && request.source.kubernetes !== true;
  const historyRefusal = keepsHistory ? refuseEndOfHistory(content, higherBump?.by ?? DEFAULT_REVISION_BUMP) : undefined;
  const refusal = historyRefusal ?? (higherBump && refuseDefaultBump(higherBump, source));
  return { highestRevision, higherBump, mustChooseBump: historyRefusal !== undefined, refusal };
}
