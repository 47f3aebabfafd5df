/** Derives the records that say which clusters the new one supersedes. */
import { newSuccession } from '../../backup/succession/in-stores.ts';
import type { Succession } from '../../format/succession.ts';
import { allMembersOf } from '../decide/members.ts';
import { recordedIn } from '../decide/progress.ts';
import type { RebuildJournal } from '../journal.ts';
import { listedOf } from '../old-cluster.ts';

/** The part of a journal that says which cluster was built in place of which. */
export type BuiltCluster = Pick<
  RebuildJournal,
  'rebuild' | 'restoreRecord' | 'successor' | 'successions' | 'earlier' | 'owesStores' | 'isPublished'
>;

/**
 * A resume can add a cluster that the operator has declared lost.
 * @param statefulSet `NAMESPACE/NAME`, for a recovery in pods
 */
export function addSuccessions(journal: BuiltCluster, cluster: string, now: Date, statefulSet?: string): void {
  const recorded = journal.successions ?? [];
  const isNew = ({ predecessor }: Succession): boolean => recorded.every((each) => each.predecessor !== predecessor);
  journal.successions = [...recorded, ...successionsFor(journal, cluster, now, statefulSet).filter(isNew)];
}

/** Returns one record for each old cluster whose ID is known. */
function successionsFor(journal: BuiltCluster, cluster: string, now: Date, statefulSet: string | undefined): Succession[] {
  const { clusters, source, lost } = journal.rebuild;
  const successor = recordedIn(journal, 'successor');
  const { revision, raisedFrom } = recordedIn(journal, 'restoreRecord');
  const backup = 'id' in source ? { backup: source.id, time: source.time } : {};
  const origin = { kind: source.kind, revision: raisedFrom ?? revision, ...backup };
  const location = statefulSet === undefined ? {} : { statefulSet };

  const predecessors = new Set(clusters.flatMap(({ clusterId }) => clusterId ?? []));
  return [...predecessors].map((predecessor) => {
    const members = allMembersOf(clusters, predecessor).map(listedOf);
    return newSuccession({ cluster, predecessor, successor, source: origin, revision, members, lost, ...location }, now);
  });
}

/** Whether the new cluster supersedes none, because the ID of the old one is unknown. */
export function lacksPredecessor({ successions }: BuiltCluster): boolean {
  return successions?.length === 0;
}
