/** Checks for root's `doctor` what `init` has written. Those files outlive changes of the host, and upgrades. */
import { stat } from 'node:fs/promises';
import type { Config } from '../config/types.ts';
import { hasBegun, readOpenJournals } from '../platform/attempts/journals.ts';
import { readRecord, RECORD_COMMAND, RECORD_FILE, RECORDED_SETTINGS, type RecordedEtcd } from '../platform/record/record.ts';
import { pushAll } from '../util/values.ts';
import { memberText } from '../util/names.ts';
import { planRecord } from './etcd-record.ts';
import { readState } from './files.ts';
import { runsAsService } from './installed-service.ts';
import { findDeadProxyWarnings } from './unit-environment.ts';
import { DISKS_UNIT } from './units.ts';

/**
 * @returns nothing unless this is the configuration of the service
 * @throws only when the signal aborts
 */
export async function findSetupWarnings(config: Config, signal: AbortSignal): Promise<string[]> {
  if (process.geteuid?.() !== 0 || config.file === undefined || !(await runsAsService(config.file, '/'))) return [];
  const warnings = [...(await findRecordWarnings(signal)), ...(await findDeadProxyWarnings(signal))];
  signal.throwIfAborted();
  return warnings;
}

// Compares the record of the local etcd with what root reads now. The service cannot do that itself.

/** @throws only when the signal aborts */
async function findRecordWarnings(signal: AbortSignal): Promise<string[]> {
  // A recovery gives etcd temporary settings, which must not be recorded.
  const isRecovering = (await readOpenJournals()).open.some(hasBegun);
  if (isRecovering) return [];

  const plan = await planRecord(signal).catch(() => undefined);
  signal.throwIfAborted();
  if (plan === undefined) return [`${RECORD_FILE} was not checked, because the settings of etcd could not be read in time`];
  const entries = await readRecord();
  const problems = recordProblemsOf(plan.running, entries);
  if (problems.length === 0) pushAll(problems, await describeChangedFiles(plan.running, entries));
  const dropIns = await Promise.all(plan.files.filter(({ path }) => path !== RECORD_FILE).map(readState));
  if (problems.length === 0 && dropIns.some((state) => state !== 'same'))
    problems.push(`${DISKS_UNIT} or the drop-in etcd-disks.conf, through which the service measures etcd's disks, is missing or stale`);
  return problems.map((problem) => `${problem}: run \`${RECORD_COMMAND}\``);
}

/** The service cannot tell that the recorded settings in a changed private file are the same, so its `members` check is unknown. */
async function describeChangedFiles(running: readonly RecordedEtcd[], entries: readonly RecordedEtcd[]): Promise<string[]> {
  const recorded = entries.flatMap(({ files }) => files);
  const problems: string[] = [];
  for (const { path, modifiedMs } of running.flatMap(({ files }) => files)) {
    const hasChanged = recorded.some((file) => file.path === path && file.modifiedMs !== modifiedMs);
    if (!hasChanged) continue;
    const stats = await stat(path).catch(() => undefined);
    const isPrivate = stats !== undefined && (stats.mode & 0o004) === 0;
    if (isPrivate) problems.push(`${path} has changed since it was recorded for the service`);
  }
  return problems;
}

export function recordProblemsOf(running: readonly RecordedEtcd[], entries: readonly RecordedEtcd[]): string[] {
  return running.flatMap((now) => {
    const subject = now.label ?? memberText(now.name);
    const recorded = entries.find(({ label, name }) => label === now.label && (label !== undefined || name === now.name));
    if (recorded === undefined)
      return [`the record of ${subject} is missing from ${RECORD_FILE}, so the service may not know its disk and its history retention`];
    const before = valuesOf(recorded);
    const changes = [...valuesOf(now)]
      .filter(([name, value]) => value !== before.get(name))
      .map(([name, value]) => `${name} is ${value ?? 'unset'}, recorded as ${before.get(name) ?? 'unset'}`);
    return changes.length === 0 ? [] : [`the record of ${subject} in ${RECORD_FILE} is stale (${changes.join('; ')})`];
  });
}

function valuesOf({ name, peerUrls, clientUrls, listenClientUrls, directories, settings }: RecordedEtcd): Map<string, string | undefined> {
  return new Map([
    ['name', name],
    ['initial-advertise-peer-urls', peerUrls.join()],
    ['advertise-client-urls', clientUrls.join()],
    ['listen-client-urls', listenClientUrls.join()],
    ['data-dir', directories?.dataDir],
    ['the directory of the database', directories?.realDatabaseDir],
    ['the directory of the WAL', directories?.realWalDir],
    ...RECORDED_SETTINGS.map((flag) => [flag, settings.find((setting) => setting.name === flag)?.value] as const),
  ]);
}
