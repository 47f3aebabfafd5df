/** Lists the restores, recoveries and accepted generations of a cluster for its report. Pure. */
import { announcedStartOf, firstBackupsOf } from '../catalog/generations/announcements.ts';
import { type FactOf, factsOfKind } from '../catalog/generations/facts.ts';
import type { Catalog } from '../catalog/types.ts';
import { isUndone, linkOf } from '../format/succession-graph.ts';
import { DAY_MS } from '../util/units.ts';

export interface Restore {
  /** `acceptance`: an operator has accepted a generation that no record explains, such as a restore from a file or with another tool. */
  readonly kind: 'restore' | 'recovery' | 'acceptance';
  readonly time: string;
  /** The ID of the cluster that it has created. */
  readonly clusterId: string;
  /** A backup ID, or the kind of another source. Absent like `revision` if the record has no details. */
  readonly source?: string | undefined;
  readonly revision?: string | undefined;
  readonly undone?: true | undefined;
  readonly signed?: boolean | undefined;
}

type Stored = Pick<Catalog, 'backups' | 'facts' | 'everyRestore'>;

/** @returns those before `until`, oldest first */
export function restoresOf(catalog: Stored, until: string): Restore[] {
  const recorded = recordedRestoresOf(catalog, until);
  const accepted = acceptancesOf(catalog, recorded).filter(({ time }) => time < until);
  return [...recorded, ...accepted].sort((a, b) => (a.time < b.time ? -1 : 1));
}

/** Each member and each store has a record, and a recovery has one for each of its states. They are merged by the new cluster. */
function recordedRestoresOf({ facts, everyRestore }: Stored, until: string): Restore[] {
  const trusted = new Set(facts.map(({ kind, clusterId, time }) => `${kind} ${clusterId} ${time}`));
  const found = (everyRestore ?? facts).flatMap((fact): Restore[] => {
    const { kind, clusterId, time } = fact;
    const common = { time, clusterId, signed: everyRestore && trusted.has(`${kind} ${clusterId} ${time}`) };
    if (time >= until) return [];
    if (kind === 'restore-without-record') return [{ kind: 'restore', ...common }];
    if (kind === 'succession-without-record') return [{ kind: 'recovery', ...common }];
    if (kind === 'restore') {
      const { source, raisedFrom, revision } = fact.record;
      return [{ kind, ...common, source: source.backup ?? 'file', revision: raisedFrom ?? revision }];
    }
    if (kind !== 'succession') return [];
    const { successor, source } = fact.record;
    const undone = isUndone(linkOf(fact.record)) || undefined;
    const details = { clusterId: successor, source: source.backup ?? source.kind, revision: source.revision, undone };
    return [{ kind: 'recovery', ...common, time: fact.record.time, ...details }];
  });
  const byCluster = Map.groupBy(found, ({ clusterId }) => clusterId);
  return [...byCluster.values()].flatMap(distinctRestoresOf);
}

/** A restore with the same token repeats the ID of the cluster, so the source tells two apart. */
function distinctRestoresOf(ofCluster: readonly Restore[]): Restore[] {
  const recoveries = ofCluster.filter(({ kind }) => kind === 'recovery');
  const bySource = Map.groupBy(recoveries.length > 0 ? recoveries : ofCluster, ({ source, revision }) => `${source} ${revision}`);
  return Array.from(bySource.values(), (same) => ({ ...same[0]!, undone: same.find(({ undone }) => undone)?.undone }));
}

type Acceptance = FactOf<'acceptance' | 'advance-acceptance'>;

/** Each accepted generation is listed once, unless it is the first one, or has a record already. */
function acceptancesOf({ backups, facts, everyRestore }: Stored, recorded: readonly Restore[]): Restore[] {
  const firsts = firstBackupsOf(backups);
  const startedBy = ({ clusterId, time }: Pick<Restore, 'clusterId' | 'time'>): string | undefined =>
    announcedStartOf({ kind: 'restore-without-record', clusterId, time, sourceGenerationId: '' }, firsts)?.generationId;
  // A generation that has no backup, not yet or no longer, is known only by the backup before it.
  const generationOf = (fact: Acceptance): string =>
    fact.kind === 'acceptance' ? fact.generationId : (announcedStartOf(fact, firsts)?.generationId ?? `${fact.clusterId} ${fact.backup}`);

  function isRecordedAs(fact: Acceptance, record: Restore): boolean {
    if (record.clusterId !== fact.clusterId) return false;
    // Another tool can keep the cluster ID, so that alone does not relate them.
    const started = startedBy(record);
    return started === undefined ? Math.abs(Date.parse(fact.time) - Date.parse(record.time)) < DAY_MS : started === generationOf(fact);
  }

  const original = firsts.find(({ manifest }) => manifest.history?.relation === 'first')?.generationId;
  const acceptances = factsOfKind(facts, 'acceptance', 'advance-acceptance').filter(
    (fact) => generationOf(fact) !== original && !recorded.some((record) => isRecordedAs(fact, record)),
  );
  const earliestFirst = acceptances.toSorted((a, b) => (a.time < b.time ? -1 : 1));
  // Where signatures are required, `facts` has only signed acceptances.
  const signed = everyRestore && true;
  return Array.from(Map.groupBy(earliestFirst, generationOf).values(), ([first]) => ({
    kind: 'acceptance',
    time: first!.time,
    clusterId: first!.clusterId,
    signed,
  }));
}
