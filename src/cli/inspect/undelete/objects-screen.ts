/** Formats the preview of `undelete` for Kubernetes objects. */
import type { Past, ReadablePoint } from '../../../inspect/before-deletion/past.ts';
import type { Deletion } from '../../../inspect/before-deletion/timeline.ts';
import { safeLine } from '../../../inspect/display/text.ts';
import type { MissingKind, MissingObjects } from '../../../inspect/objects/missing.ts';
import { count, shortList } from '../../../util/words.ts';
import type { CommandResult } from '../../command.ts';
import { type Column, table } from '../../output/table.ts';
import { labelled, type Text, unwrapped } from '../../output/text.ts';
import { whenText } from './screen.ts';

export interface ObjectsPreview {
  /** Such as `namespace shop`. */
  readonly subject: string;
  readonly deletion: Deletion;
  readonly point: ReadablePoint;
  readonly objects: MissingObjects;
  readonly command: string;
  /** The objects that were deleted shortly before their namespace, which may have been deliberate. */
  readonly before: readonly { readonly names: readonly string[]; readonly when: string; readonly command: string | undefined }[];
  readonly earlier: Text;
  readonly warnings: readonly string[];
}

const MAX_NAMES = 20;

const COLUMNS: readonly Column<MissingKind>[] = [
  { title: 'KIND', value: ({ kind }) => safeLine(kind) },
  { title: 'OBJECTS', type: 'number', value: 'count' },
  { title: 'NAMES', wrap: true, value: ({ names, count: all }) => `${safeLine(names.join(', '))}${all > names.length ? ', ...' : ''}` },
];

export function spanOf({ intact, by }: Deletion): Parameters<typeof whenText>[0] {
  return { first: by, last: by, intactUntil: intact.last };
}

export function objectsResult(preview: ObjectsPreview, past: Past): CommandResult {
  const { subject, deletion, point, objects, command, before, earlier } = preview;
  const kinds = [...objects.missing.values()];
  const source = sourceText(point);
  const kept = `${count(objects.changed, 'object exists', 'objects exist')} with other contents. The pipe keeps those, and kubectl reports AlreadyExists for them`;
  const warnings = [...preview.warnings, ...(objects.changed > 0 ? [kept] : [])];
  const urgency = point.backup === undefined ? ' before etcd compacts that revision' : '';
  return {
    json: {
      outcome: 'command',
      from: source,
      deletedAt: deletion.by,
      time: deletion.time ?? null,
      revision: point.revision,
      objects: kinds,
      command,
      before: before.map(({ names, command: line }) => ({ names, command: line ?? null })),
      warnings,
    },
    text: [
      `The deletion of ${subject} began ${whenText(spanOf(deletion), past, deletion.time)}. Source: ${source}`,
      table(COLUMNS, kinds),
      earlier,
      labelled('warning', warnings),
      `Nothing was written yet. To restore the state of revision ${point.revision}, run this${urgency}:`,
      unwrapped(`  ${command}`),
      before.map(({ names, when, command: line }) => [
        `That lacks ${safeLine(shortList(names, MAX_NAMES))}, whose deletion began ${when}.${line === undefined ? '' : ' Unless that was deliberate, run this instead:'}`,
        line !== undefined && unwrapped(`  ${line}`),
      ]),
    ],
  };
}

function sourceText({ backup, revision }: ReadablePoint): string {
  if (backup === undefined) return "etcd's history";
  return revision > BigInt(backup.manifest.revision) ? `backup ${backup.id} and the change log` : `backup ${backup.id}`;
}
