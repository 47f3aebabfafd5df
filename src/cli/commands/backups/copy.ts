import type { CopyLine } from '../../../backup/transfer/copy.ts';
import { ERRORS, usageError } from '../../../errors.ts';
import { commonExitCode } from '../../output/failure.ts';
import { hintLine } from '../../output/text.ts';
import { type Column, table } from '../../output/table.ts';
import { printNote } from '../../output/terminal.ts';
import { checkOtherNames, resolveCluster, storesHiddenByTo, withCopyStores } from '../../selection.ts';
import { defineCommand } from '../../command.ts';
import { COVERS_ALL_CLUSTERS } from '../../flags.ts';

export const definition = defineCommand({
  description: `Copies one backup, or with --missing all backups that a store lacks. The checksum is verified during the copy.\nHolds and the mark \`suspect\` are copied too, and with --missing also acceptances. --missing --to also copies the record of runs, and names the backups that the same etcd has under other cluster names.\nWithout --to, each configured store receives only the backups that are intended for it and that its retention rules would keep, and the segments and base backups of its change log. A full store loses what \`prune\` would remove to make room for such a backup, except with --missing --to.\nIf the cluster encrypts its backups, unencrypted ones are not copied, and --missing names them.\n${COVERS_ALL_CLUSTERS} A backup ID needs its cluster.`,
  exitCodes: {
    3: 'some backups could not be copied, or --missing --to has left some behind',
    13: 'no intact copy exists',
    14: 'refused: the backup is not encrypted',
  },
  examples: [
    ['etcd-warden copy --missing --to s3 --config /etc/etcd-warden/config.yaml', 'every backup that the store named s3 lacks'],
    ['etcd-warden copy latest --from /var/backups/etcd --to s3://bucket/prefix', 'without a configuration file'],
  ],
  mainFlags: ['missing', 'from', 'to', 'cluster'],
  options: [
    ['--missing', 'copy every backup that the destination lacks'],
    ['--accept-less-protection', 'also copy unencrypted backups and changes of a cluster that encrypts'],
  ],
  shows: ['from', 'to'],
  hasSideEffects: true,
  createsStores: () => true,
  allClusters: ([id], { missing }) =>
    id === undefined && missing === true ? { load: 'heavy', output: 'each', needsBackups: true, changesStores: true } : undefined,
  async run(invocation) {
    const { arguments: args, options, context, loaded, output } = invocation;
    const [id] = args;
    if ((id === undefined) === (options.missing !== true))
      throw usageError(
        'specify either a backup ID or --missing',
        'for example: etcd-warden copy latest --from STORE --to STORE, or: etcd-warden copy --missing',
      );
    return withCopyStores(invocation, async (sources, destinations, areDestinationsNamed) => {
      const { repeatCommand } = await import('../../rerun.ts');
      const { asCopyLine } = await import('../../../backup/transfer/copy.ts');
      const { copyAsRequested } = await import('../../../backup/transfer/requested-copy.ts');
      const { skippedPlainDataText } = await import('../../../backup/transfer/missing.ts');
      const { otherSeriesText } = await import('../../../backup/transfer/other-series.ts');
      const { cluster, isNameSettled } = await resolveCluster(invocation, sources);
      const request = {
        cluster,
        id,
        sources,
        destinations,
        areDestinationsNamed,
        unnamedSources: storesHiddenByTo(loaded),
        acceptLessProtection: options.acceptLessProtection,
        rerun: (other: string) => repeatCommand({ ...invocation, arguments: [other] }),
        onWarning: (message: string) => printNote(output, message, 'warning'),
      };
      const { catalog, backups, segments, acceptances, runs, skipped, skippedPlain, otherSeries, isIncomplete } = await copyAsRequested(
        request,
        context,
      );
      if (id === 'latest') await checkOtherNames(invocation, { stores: sources, catalog, isNameSettled }, 'note');
      for (const each of otherSeries) printNote(output, otherSeriesText(each), 'warning');
      for (const each of skippedPlain) printNote(output, skippedPlainDataText(each));
      for (const each of skipped) printNote(output, `${each.id} was not copied to ${each.to}, because ${each.reason}`, 'warning');
      const nothingCopied =
        skipped.length + skippedPlain.length + otherSeries.length === 0 && !isIncomplete ? 'nothing is missing' : 'nothing was copied';
      const rows = [...acceptances, ...backups, ...segments.map(asCopyLine), ...runs];
      const hints = [...new Set(rows.flatMap(({ error }) => error?.hint ?? []))];
      const exitCode = commonExitCode(rows.map(({ error }) => error?.code));
      return {
        exitCode: exitCode === 0 && isIncomplete ? ERRORS.partial.exit : exitCode,
        json: {
          cluster,
          results: backups,
          ...(segments.length > 0 && { changes: segments }),
          ...(acceptances.length > 0 && { acceptances }),
          ...(runs.length > 0 && { runs }),
          ...(otherSeries.length > 0 && { otherSeries }),
          ...(skipped.length > 0 && { skipped }),
          ...(skippedPlain.length > 0 && { skippedPlain }),
        },
        text: [
          rows.length === 0 ? nothingCopied : [table(COLUMNS, rows), hints.map((hint) => hintLine(hint))],
          isIncomplete && 'INCOMPLETE: not every backup was copied, so keep the other stores',
        ],
      };
    });
  },
});

const COLUMNS: readonly Column<CopyLine>[] = [
  { title: 'ID', value: 'id' },
  { title: 'FROM', value: ({ from }) => from || '-' },
  { title: 'TO', value: 'to' },
  { title: 'RESULT', value: 'outcome' },
  { title: 'SIZE', type: 'bytes', value: 'bytes' },
  { title: 'REASON', wrap: true, value: ({ error }) => error?.message },
];
