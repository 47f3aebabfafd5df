/** Finds the revision to compact to. It is never the latest revision. */
import { plural } from '../../util/words.ts';
import { formatDurationShort } from '../../util/units.ts';
import type { ClusterState, Keep, Policy } from './types.ts';

export type CompactTarget =
  | { readonly revision: bigint; readonly rule?: undefined }
  | {
      readonly revision?: undefined;
      readonly rule: 'no-time-known' | 'keeps-everything';
      readonly message: string;
      readonly hint?: string;
    };

type KeepView = Pick<ClusterState, 'nowMs' | 'revision' | 'compactRevision' | 'marks' | 'recorded' | 'alarms'>;

/** Keeps the history of both limits. */
export function compactWithin(keep: Keep, minKeep: Keep | undefined, state: KeepView): CompactTarget {
  const [target, limit] = [compactTo(keep, state), compactTo(minKeep ?? keep, state)];
  if (target.rule !== undefined) return target;
  return limit.rule !== undefined || limit.revision < target.revision ? limit : target;
}

export function compactTo(keep: Keep, state: KeepView): CompactTarget {
  const found = 'revisions' in keep ? state.revision - BigInt(Math.max(1, Math.ceil(keep.revisions))) : revisionBefore(keep.ms, state);
  if (found === undefined) {
    const oldest = state.marks[0];
    const observed =
      oldest === undefined
        ? 'has not observed this cluster yet'
        : `has observed this cluster for ${formatDurationShort(Math.max(0, state.nowMs - oldest.timeMs))}`;
    return {
      rule: 'no-time-known',
      message: `no history is known to be older than ${formatDurationShort('ms' in keep ? keep.ms : 0)}, so nothing is compacted: etcd-warden ${observed}`,
      hint: 'let the daemon or `etcd-warden maintain` observe it for longer, or keep a number of revisions (`--keep-history 10000`, `maintenance.keep: 10000`)',
    };
  }
  // Without writes, the latest revision may itself be old enough. It remains readable anyway.
  const old = found < state.revision ? found : state.revision - 1n;
  const compacted = state.compactRevision ?? 0n;
  // Compacted revisions can no longer be added to the change log. But under NOSPACE the cluster rejects writes, and
  // recovery takes priority.
  const recorded = state.alarms.some(({ type }) => type === 'NOSPACE') ? undefined : state.recorded;
  const revision = recorded !== undefined && recorded < old ? recorded : old;
  if (revision > compacted) return { revision };
  if (old > compacted)
    return { rule: 'keeps-everything', message: `the revisions after ${revision} are not in the change log yet (\`changes.keep\` is set)` };
  return {
    rule: 'keeps-everything',
    message: `there is no history beyond what must be kept: the latest revision is ${state.revision}, and the compacted revision is ${compacted}`,
  };
}

/**
 * Returns the highest revision that is certainly this old. If the clock jumped, the marks contradict each other. The
 * older revision is then used, because compacted history cannot be recovered.
 */
export function revisionBefore(ms: number, { nowMs, revision, marks }: KeepView): bigint | undefined {
  let newest: bigint | undefined;
  let bound: bigint | undefined;
  for (const mark of marks) {
    // This mark is from before the cluster was restored.
    if (mark.revision > revision) continue;
    if (mark.timeMs <= nowMs - ms) {
      if (newest === undefined || mark.revision > newest) newest = mark.revision;
    } else if (bound === undefined || mark.revision < bound) {
      bound = mark.revision;
    }
  }
  return newest !== undefined && bound !== undefined && bound < newest ? bound : newest;
}

/** Returns the revision that keeps the lesser of both limits, or 0 if there is no history beyond that. */
export function emergencyTargetOf({ revisions, ms }: Policy['emergencyKeep'], state: KeepView): bigint {
  const byCount = compactTo({ revisions }, state).revision ?? 0n;
  const byAge = compactTo({ ms }, state).revision ?? 0n;
  return byCount > byAge ? byCount : byAge;
}

export function keepText(keep: Keep): string {
  if ('ms' in keep) return formatDurationShort(keep.ms);
  return plural(keep.revisions, 'the latest revision', `the latest ${keep.revisions} revisions`);
}
