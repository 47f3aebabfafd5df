/** Finds the changes of one key in the change log. */
import { readDatedChanges } from '../../changes/dated-changes.ts';
import type { ReadSegmentOptions } from '../../changes/segments/read-segments.ts';
import type { StoredSegment } from '../../changes/segments/stored-segments.ts';
import type { RevisionMark } from '../../format/types.ts';
import { revisionMarkOf } from '../../inspect/history.ts';
import type { KeyRevision } from '../../inspect/types.ts';

export interface KeyChanges {
  readonly revisions: readonly KeyRevision[];
  /** The time marks before and after each change. */
  readonly marks: RevisionMark[];
  /** The value previews, keyed by {@link idOf}. */
  readonly previews: ReadonlyMap<string, string>;
}

/** @param segments must belong to one generation */
export async function readKeyChanges(
  key: Buffer,
  segments: readonly StoredSegment[],
  readOptions: ReadSegmentOptions,
  preview: (value: Buffer) => string | undefined,
): Promise<KeyChanges> {
  const revisions: KeyRevision[] = [];
  const marks: RevisionMark[] = [];
  const previews = new Map<string, string>();
  const found = readDatedChanges(segments, readOptions, ({ main, sub, tombstone }, record) => {
    if (!record.key.equals(key)) return undefined;
    const { createRevision, version, lease, value } = record;
    const text = tombstone ? undefined : preview(value);
    if (text !== undefined) previews.set(idOf({ main, sub }), text);
    return { main, sub, tombstone, createRevision, version, lease, valueBytes: value.length };
  });
  for await (const { kept, by, after } of found) {
    revisions.push(kept);
    for (const mark of [after, by]) if (mark !== undefined) marks.push(revisionMarkOf(mark));
  }
  return { revisions, marks, previews };
}

export function idOf({ main, sub }: Pick<KeyRevision, 'main' | 'sub'>): string {
  return `${main}/${sub}`;
}
