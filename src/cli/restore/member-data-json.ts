/** Gives every plan in JSON the fields `source` and `preview`, also if a member's data is newer than the backups. */
import { releaseOf } from '../../mvcc/head.ts';
import type { DataSource } from '../../restore/candidates/types.ts';
import type { RestorePlan } from '../../restore/plan/types.ts';
import type { PreparedRestore } from '../../restore/prepare/prepare.ts';
import { nullable } from '../../util/values.ts';

export interface MemberData {
  /** Undefined for a data directory that the user specified. */
  readonly best: DataSource | undefined;
  readonly cluster: string | undefined;
  readonly now: Date;
}

/** For data on this host. */
export function localDataJson({ source }: RestorePlan, { summary }: PreparedRestore, data: MemberData): Record<string, unknown> {
  const preview = previewJson(source.revision, data);
  const etcdVersion = summary && releaseOf(summary.head);
  return {
    source: { ...source, time: preview.time ?? undefined, cluster: data.cluster, storedBytes: source.databaseBytes, etcdVersion },
    preview,
  };
}

/** For data on another host or in a pod. Only a running member reports its size and version. */
export function remoteDataJson(data: MemberData): Record<string, unknown> {
  const { kind, name, revision, reported } = data.best ?? {};
  const preview = previewJson(revision, data);
  const facts = { time: preview.time, cluster: data.cluster, revision, storedBytes: reported?.bytes, etcdVersion: reported?.version };
  return { source: nullable({ kind, name, ...facts }), preview };
}

/** A member's data is the current state, so there is nothing to compare it with. */
function previewJson(revision: string | undefined, { best, now }: MemberData) {
  const time = best?.time ?? (best?.kind === 'member' ? now.toISOString() : null);
  const ageMs = time === null ? null : Math.max(0, now.getTime() - Date.parse(time));
  return { time, ageMs, revision: revision ?? null, compared: null, newer: [] };
}
