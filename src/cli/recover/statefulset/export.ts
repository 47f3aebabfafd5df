/** Implements `recover --statefulset --export`, and formats the commands that use it. */
import { basename } from 'node:path';
import type { DataPaths } from '../../../data-dir/data-dir.ts';
import { ERRORS } from '../../../errors.ts';
import { type AbandonedData, exportFromVolume, type ExportRequest } from '../../../recover/statefulset/export.ts';
import type { PodJournal } from '../../../recover/statefulset/journal.ts';
import type { PodState } from '../../../recover/statefulset/pod-state.ts';
import type { Session } from '../../../recover/statefulset/session.ts';
import { command } from '../../../util/quote.ts';
import { formatBytes } from '../../../util/units.ts';
import type { CommandResult } from '../../command.ts';
import { labelled } from '../../output/text.ts';
import type { RecoverInvocation } from '../flags.ts';

export async function exportSetAside(session: Session, request: ExportRequest): Promise<CommandResult> {
  const { file, dataDir } = request;
  const { pod, bytes, sha256, notes, isUnchecked } = await exportFromVolume(session, request);
  const source = `${pod.claim}:${dataDir}`;
  return {
    exitCode: isUnchecked ? ERRORS.partial.exit : 0,
    json: { action: 'export', outcome: 'done', exported: { source, file, bytes, sha256 }, warnings: notes },
    text: [labelled('note', notes), `saved ${source} to ${file}: ${formatBytes(bytes)}`, `SHA-256 ${sha256}`],
  };
}

export function saveWarningsOf(invocation: RecoverInvocation, abandoned: readonly AbandonedData[]): string[] {
  return abandoned.map(({ claim, certainty, ...paths }) => {
    const found = `the data that was moved aside on ${claim} ${certainty === 'lost' ? 'has' : 'may have'} writes that the cluster lacks`;
    return `${found}. \`${exportCommandOf(invocation, claim, paths, `old-${claim}.db`)}\` saves it for \`diff\` and \`get --put\``;
  });
}

export function olderVersionsWarningOf(invocation: RecoverInvocation, claim: string, path: string): string {
  const fetch = exportCommandOf(invocation, claim, { dataDir: path, walDir: undefined }, basename(path));
  return `the snapshot of older versions is on ${claim}. \`${fetch}\` fetches it for \`get --put\``;
}

/** Pods recover only from a store, or from the data that they run on. */
export function wayBackWithBumpOf(invocation: RecoverInvocation, { builder, setAside }: PodJournal, pods: readonly PodState[]): string {
  const fromBackup = 'recover from a backup of the old cluster';
  const [paths, claim] = [setAside?.[builder], pods.find(({ name }) => name === builder)?.claim];
  if (paths === undefined || claim === undefined) return fromBackup;
  return `${fromBackup}. \`${exportCommandOf(invocation, claim, paths, 'old.db')}\` saves its last data, and \`etcd-warden import old.db\` makes that a backup`;
}

function exportCommandOf({ context }: RecoverInvocation, claim: string, { dataDir, walDir }: DataPaths, file: string): string {
  const source = ['--from-data-dir', `${claim}:${dataDir}`, ...(walDir === undefined ? [] : ['--from-wal-dir', walDir])];
  return command('etcd-warden', 'recover', '--export', file, ...source, ...(context.flagsFor?.(['recover']) ?? []));
}
