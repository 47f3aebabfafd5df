/** Implements `changes --summary`: write volume by writer, from the change log or, if there is none, from the live keys. */
import { count } from '../../util/words.ts';
import { formatBytes } from '../../util/units.ts';
import { asError, usageError, WardenError } from '../../errors.ts';
import { type WrittenBy, WriteTally } from '../../inspect/writers/write-tally.ts';
import type { Merged } from '../../inspect/writers/origin.ts';
import type { Column } from '../output/table.ts';
import { printNote } from '../output/terminal.ts';
import { labelled } from '../output/text.ts';
import { chosenCluster, hasStores } from '../selection.ts';
import type { CommandResult } from '../command.ts';
import type { ChangesInvocation } from './flags.ts';
import { writersResult } from './origins.ts';
import { isoTime, type ChangeLogSelection, type ChangeQuery, withChangeLog } from './change-log.ts';
import { type SummaryOptions, summaryOptions } from './shared.ts';

export async function changesSummary(invocation: ChangesInvocation, wanted: ChangeQuery): Promise<CommandResult> {
  const { context, output, loaded } = invocation;
  if (invocation.options.values === true) throw usageError('--values shows individual changes, so it cannot be used with --summary');
  const options = summaryOptions(invocation);
  let hasChangeLog = false;
  let missing = new WardenError('nothing-found', 'no store was given, so there is no change log');
  if (hasStores(loaded))
    try {
      return await withChangeLog(invocation, wanted, async (open) => {
        hasChangeLog = true;
        return summarizeChangeLog(invocation, await open(), options);
      });
    } catch (thrown) {
      context.signal.throwIfAborted();
      const error = asError(thrown);
      // Falling back to the live keys must not hide a usage error.
      if (hasChangeLog || !(error instanceof WardenError) || error.code === 'usage') throw error;
      missing = error;
    }
  if (wanted.sinceMs !== undefined)
    throw new WardenError(missing.code, `--since requires the change log: ${missing.message}`, {
      hint: `${hasStores(loaded) ? 'the daemon records the change log if `changes.keep` is set' : 'specify the store of the change log with --from'}; without --since, the summary shows how often each live key was written`,
      cause: missing,
    });
  // This throws if there are no endpoints, before the note announces a fallback that cannot work.
  chosenCluster(loaded);
  // Print the note first, because the cluster may be unreachable.
  printNote(output, `${missing.message}; reading the live keys instead, which counts all writes since each key was created`);
  return (await import('./live-summary.ts')).summarizeLiveKeys(invocation, wanted.target, options);
}

async function summarizeChangeLog(
  { context }: ChangesInvocation,
  { head, gaps, read }: ChangeLogSelection,
  { limit, depth, separator }: SummaryOptions,
): Promise<CommandResult> {
  const tally = new WriteTally({ depth, separator: Buffer.from(separator) }, { compare: true });
  let [writes, from, to]: [number, number | undefined, number | undefined] = [0, undefined, undefined];
  for await (const { kept, by, after } of read((revision, record) => tally.observe(revision, record))) {
    tally.add(kept);
    const time = (by ?? after)?.timeMs;
    from ??= time;
    to = time ?? to;
    writes += 1;
    if (writes % PROGRESS_EVERY === 0) context.progress({ step: 'read', message: `${writes} writes so far` });
  }
  const { rows, total } = tally.result();
  const writers = writersResult(rows, { limit, sizeOf: ({ bytes }) => bytes, columns: COLUMNS });
  const period = from === undefined || to === undefined ? undefined : { from: isoTime(from), to: isoTime(to) };
  return {
    json: {
      ...head,
      source: 'recorded',
      depth,
      separator,
      from: period?.from ?? null,
      to: period?.to ?? null,
      ...writers.json,
      total,
      gaps,
    },
    text: [
      writers.text,
      total.writes === 0
        ? 'no writes'
        : `${count(total.writes, 'write')} with ${formatBytes(total.bytes)}${period === undefined ? '' : `, from ${period.from} to ${period.to}`}; ${total.unchanged} left the value unchanged`,
      labelled('note', total.uncompared === 0 ? [] : [`${count(total.uncompared, 'write')} could not be compared: ${UNCOMPARED_REASON}`]),
    ],
  };
}

const PROGRESS_EVERY = 20_000;
const UNCOMPARED_REASON = 'the previous value is not in the change log, or Kubernetes encrypts it';

const COLUMNS: readonly Column<Merged<WrittenBy>>[] = [
  { title: 'WRITES', type: 'number', value: 'writes' },
  { title: 'BYTES', type: 'bytes', value: 'bytes' },
  { title: 'DELETIONS', type: 'number', spare: 1, value: ({ deletions }) => (deletions === 0 ? undefined : deletions) },
  { title: 'UNCHANGED', type: 'number', value: 'unchanged' },
];
