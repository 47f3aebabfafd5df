import { loadIdentities } from '../../../archive/age/age.ts';
import type { ImportLine } from '../../../backup/transfer/import.ts';
import { errorDetails, type ErrorDetails, explained, usageError } from '../../../errors.ts';
import { clusterOf, targetStoresOf, withStores } from '../../../store/stores.ts';
import { count } from '../../../util/words.ts';
import { commonExitCode } from '../../output/failure.ts';
import { type Column, table } from '../../output/table.ts';
import type { Text } from '../../output/text.ts';
import { quote } from '../../../util/quote.ts';
import { chosenCluster, requireStore } from '../../selection.ts';
import { defineCommand } from '../../command.ts';
import { NAMES_CLUSTER } from '../../flags.ts';

export const definition = defineCommand({
  description:
    'Verifies snapshots from other tools and stores them as backups. Files can be plain, .gz, .zip (RKE, RKE2, k3s), .zst or .age, or a copy of member/snap/db. Damaged files are rejected. Without recipients, an encrypted file is stored encrypted for the identity that decrypts it.\nImported backups never count as `latest`, because no member can confirm them. Their time comes from --time, the name of the file or its directory, or the modification time. If several files have the same modification time and no time in their names, the time was set by copying them: they are stored as undated, and `prune` never removes them. A snapshot that is already stored is skipped.',
  exitCodes: {
    3: 'some files were not imported, or not to every store',
    13: 'the file is damaged',
    14: 'refused: the snapshot would lack the encryption of the other backups',
  },
  examples: [
    ['etcd-warden import ./snapshot.db --cluster prod', 'to the stores of a configured cluster'],
    ['etcd-warden import /var/lib/rancher/rke2/server/db/snapshots/etcd-snapshot-a --to /var/backups/etcd', 'without a configuration file'],
  ],
  mainFlags: ['to', 'time', 'label', 'recipients', 'cluster'],
  options: [
    ['--time <time>', 'when the snapshot was taken (single file only)'],
    ['--label <text>', 'text to store with each backup'],
    ['--accept-less-protection', 'store the snapshot unencrypted, although the backups of the cluster are encrypted'],
  ],
  shows: ['to', 'recipients', 'identity-file', 'signing-key-file'],
  describes: NAMES_CLUSTER,
  hasSideEffects: true,
  createsStores: () => true,
  async run(invocation) {
    const { arguments: files, loaded, context } = invocation;
    const { parseTimeOption, ImportBatch } = await import('../../../backup/transfer/import-batch.ts');
    const { importSnapshot } = await import('../../../backup/transfer/import.ts');
    const text = invocation.options.time;
    const time = text === undefined ? undefined : parseTimeOption(text, context.now());
    if (time !== undefined && files.length > 1) throw usageError('--time works only with a single file', 'import the files one by one');
    const cluster = clusterOf(loaded.config, chosenCluster(loaded));
    requireStore(cluster);
    const { name, encryption } = cluster;
    const { label, acceptLessProtection } = invocation.options;
    const request = {
      cluster: name,
      time,
      batch: new ImportBatch(files),
      label,
      acceptLessProtection,
      recipients: encryption.recipients,
      identities: await loadIdentities(cluster),
    };
    return withStores(loaded.config, targetStoresOf(cluster), context.logger, async (stores) => {
      const lines: Line[] = [];
      for (const file of files) {
        try {
          lines.push(await importSnapshot(file, stores, request, context));
        } catch (error) {
          context.signal.throwIfAborted();
          if (files.length === 1) throw error;
          lines.push({ file, outcome: 'failed', error: errorDetails(error) });
        }
      }
      const failed = commonExitCode(lines.map((line) => (line.outcome === 'failed' ? line.error.code : undefined)));
      return {
        exitCode: failed === 0 && lines.some(({ outcome }) => outcome === 'partial') ? 3 : failed,
        json: { cluster: name, results: lines },
        text: [table(COLUMNS, lines), undatedText(lines)],
      };
    });
  },
});

type Line =
  | ImportLine
  | ({ readonly file: string; readonly outcome: 'failed'; readonly error: ErrorDetails } & Partial<Omit<ImportLine, 'outcome'>>);

const COLUMNS: readonly Column<Line>[] = [
  { title: 'FILE', value: 'file' },
  { title: 'RESULT', value: 'outcome' },
  { title: 'ID', value: 'id' },
  { title: 'REVISION', type: 'number', spare: 1, value: 'revision' },
  { title: 'KEYS', type: 'number', spare: 2, value: 'keyCount' },
  { title: 'SIZE', type: 'bytes', value: 'plainBytes' },
  { title: 'REASON', wrap: true, value: reasonOf },
];

function undatedText(lines: readonly Line[]): Text {
  const undated = lines.filter((line) => line.undated === true);
  const [first] = undated;
  if (first === undefined) return [];
  return [
    `${count(undated.length, 'snapshot')} without a date: the files have the same modification time, probably from being copied, and their names contain no time. \`prune\` never removes them`,
    `hint: to date a snapshot, import it again with --time, then delete the undated backup: \`etcd-warden import ${quote(first.file)} --time 2026-11-22T10:00:00Z\``,
  ];
}

function reasonOf(line: Line): string {
  if (line.outcome === 'failed') return explained(line.error);
  if (line.outcome === 'present') return ['the same database is already stored', line.warning].filter(Boolean).join('; ');
  const failures = line.stores.flatMap(({ store, error }) => (error === undefined ? [] : [`${store}: ${explained(error)}`]));
  return [...(line.undated === true ? ['undated'] : []), ...(line.warning === undefined ? [] : [line.warning]), ...failures].join('; ');
}
