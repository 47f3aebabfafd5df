/** A time instead of an ID selects a backup. The change log can have newer values from before that time. */
import { periodOf } from '../../catalog/find.ts';
import { readDatedChanges } from '../../changes/dated-changes.ts';
import { readStoredChanges } from '../../changes/segments/segments.ts';
import { displayKey } from '../../inspect/display/text.ts';
import { isInRange } from '../../inspect/range.ts';
import { requestedTimeMs } from '../../restore/choose-backup.ts';
import { printNote } from '../output/terminal.ts';
import type { GetInvocation } from './flags.ts';
import { getCommand } from './get-command.ts';
import { type InspectedSnapshot, rangeOf, type Sources, type WrittenKeys } from './shared.ts';

/** Suggests --at for a key that is missing from the backup, and for keys that are written back. */
export async function noteNewerValue(
  invocation: GetInvocation,
  keys: WrittenKeys,
  opened: InspectedSnapshot,
  sources: Sources,
): Promise<void> {
  const { arguments: args, options, context, output } = invocation;
  const [time = ''] = args;
  const { changeStores: stores, cluster = '', identities } = sources;
  const { signal } = context;
  const { backup } = opened.snapshot;
  if (periodOf(time) === undefined || options.revision !== undefined || backup === undefined) return;
  const own = BigInt(backup.manifest.revision);
  const { segments } = await readStoredChanges(stores, cluster, signal);
  const later = segments.filter(({ generationId, last }) => generationId === backup.generationId && last > own);
  context.progress({ step: 'find', message: `searching for ${displayKey(keys.key)} in the change log` });
  const note = (sentence: string): void => printNote(output, sentence);
  const range = rangeOf(keys);
  const writes = readDatedChanges(later, { stores, identities, signal, note }, ({ main, tombstone }, { key }) =>
    main > own && !tombstone && isInRange(key, range) ? main : undefined,
  );
  const untilMs = requestedTimeMs(time, context.now());
  for await (const { by } of writes) {
    if (by === undefined || by.timeMs > untilMs) continue;
    const line = getCommand(invocation, { source: ['latest', '--at', time] });
    return note(`${keys.prefix ? 'newer values are' : 'a newer value is'} in the change log: \`${line}\``);
  }
}
