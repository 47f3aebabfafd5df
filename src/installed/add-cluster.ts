/**
 * Carries out a plan of `init` that adds a cluster. The file and the service have other clusters to protect, so they
 * change last, and every failure leaves them as they were.
 */
import { randomBytes } from 'node:crypto';
import { chown, realpath, rm, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { realFiles } from '../config/load/file-access.ts';
import { writeAtomically, writeWithMode } from '../disk/small-file.ts';
import { asError, refused, WardenError } from '../errors.ts';
import { type InitResult, prepareDirectories, takeFirstBackup } from '../init/apply.ts';
import { createFile, exists } from '../init/files.ts';
import { DAEMON_UNIT } from '../init/installed-service.ts';
import type { InitContext, InitPlan } from '../init/plan.ts';
import { word } from '../init/units.ts';
import { runHostCommand, showUnits } from '../platform/start/tools.ts';
import { command } from '../util/quote.ts';
import { listUnitsToProbe, probeUnits, type ServiceProbe } from './prove-service.ts';
import { RUNTIME_UNITS } from './run-probe.ts';
import { type InstalledUnit, isRunning, listUnitsInUse } from './units.ts';

/** The services that will back up the new cluster. */
export interface Services {
  readonly units: readonly InstalledUnit[];
  readonly isDaemonRunning: boolean;
  /** False if no service is enabled or running, or each is for another cluster. */
  readonly isScheduled: boolean;
}

export interface AddedCluster extends InitResult {
  readonly probes: readonly ServiceProbe[];
  readonly hasRestarted: boolean;
}

/** @throws WardenError `refused` if a service works only while the file has one cluster */
export async function findServices({ draft }: InitPlan, signal: AbortSignal): Promise<Services> {
  const probed = await listUnitsToProbe(draft.path, signal);
  const units = probed.filter((unit) => unit.name === DAEMON_UNIT || [undefined, draft.cluster].includes(selectedClusterOf(unit)));
  const forOne = units.find((unit) => selectedClusterOf(unit) === undefined && unit.argv.some((arg) => arg.startsWith('--metrics-file')));
  if (forOne !== undefined)
    throw refused(
      `${forOne.name} would fail with several clusters, because its --metrics-file is for one`,
      `add --cluster with the name of that cluster: \`${command('systemctl', 'edit', forOne.name)}\``,
    );
  const daemon = units.some(({ name }) => name === DAEMON_UNIT) ? await showUnits([DAEMON_UNIT], signal) : [];
  const inUse = units.length === 0 ? [] : await listUnitsInUse(draft.path, signal);
  return {
    units,
    isDaemonRunning: daemon.some(isRunning),
    isScheduled: inUse.some((unit) => units.some(({ name }) => name === unit.name)),
  };
}

function selectedClusterOf({ argv, environment }: InstalledUnit): string | undefined {
  const words = argv.flatMap((arg) => arg.split(/(?<=^--cluster)=/));
  return words.includes('--cluster') ? words[words.indexOf('--cluster') + 1] : environment.inside['ETCD_WARDEN_CLUSTER'] || undefined;
}

/** @throws WardenError `refused` if the service could not back up the cluster; the errors of the first backup */
export async function addCluster(plan: InitPlan, acceptCluster: boolean, context: InitContext): Promise<AddedCluster> {
  const { draft } = plan;
  const missing = plan.files.filter((file) => !file.exists && file.path !== draft.path);
  const oldText = draft.existing!.text;
  const hasCluster = plan.files.at(-1)!.exists;
  const newText = hasCluster ? oldText : draft.render();
  if (hasCluster && missing.length === 0)
    return { backup: undefined, warnings: [], probes: await probeWith(oldText, plan, context), hasRestarted: false };

  const closedToRoot = await prepareDirectories(plan, context.signal);
  const created = new Set<string>();
  const undoSteps: (() => Promise<unknown>)[] = [() => Promise.all([...created].map((path) => rm(path, { force: true })))];
  try {
    for (const file of missing.filter((each) => !('replaces' in each))) {
      await createFile(file);
      created.add(file.path);
    }
    const probes = await probeWith(newText, plan, context);
    // A backup may exist from here on, so its key must stay.
    const keepIdentity = async (path: string): Promise<void> => void created.delete(path);
    const result = await takeFirstBackup(plan, { acceptCluster, closedToRoot, saveIdentity: keepIdentity }, context);
    const { isDaemonRunning } = await findServices(plan, context.signal);
    context.signal.throwIfAborted();

    for (const file of missing.filter((each) => 'replaces' in each)) await createFile(file);
    // First, because any restart with the new file needs the new credentials.
    if (await exists(RUNTIME_UNITS)) {
      undoSteps.push(() => systemctl('daemon-reload'));
      await systemctl('daemon-reload');
    }
    await replaceFile(draft.path, oldText, newText);
    undoSteps.unshift(() => replaceFile(draft.path, newText, oldText));
    if (isDaemonRunning) {
      undoSteps.push(() => systemctl('restart', DAEMON_UNIT));
      context.progress({ step: 'try', message: `restarting ${DAEMON_UNIT}` });
      await systemctl('restart', DAEMON_UNIT);
    }
    return { ...result, probes, hasRestarted: isDaemonRunning };
  } catch (error) {
    await undo(undoSteps, error);
    throw error;
  }
}

/** Probes the services with the new files of their units, and with a temporary file that has this configuration. */
async function probeWith(text: string, plan: InitPlan, context: InitContext): Promise<ServiceProbe[]> {
  const { path, cluster } = plan.draft;
  const { units } = await findServices(plan, context.signal);
  // Paths in the file are relative to its directory.
  const candidate = join(dirname(path), `.${basename(path)}.${randomBytes(6).toString('hex')}`);
  const withCandidate = (unit: InstalledUnit): InstalledUnit => ({
    ...unit,
    argv: [...unit.argv, '--config', candidate, '--cluster', cluster],
    texts: [...unit.texts, `[Service]\nBindReadOnlyPaths=${word(candidate)}\n`],
  });
  try {
    await writeLike(path, candidate, text);
    const probes = await probeUnits(units.map(withCandidate), 'cluster', context);
    const broken = probes.find(({ isBroken }) => isBroken);
    if (broken === undefined) return probes;
    throw refused(
      `the service could not back up ${cluster}, so nothing was changed: ${broken.problems.join('; ').replaceAll(candidate, path)}`,
      `fix that, and run init again. \`${command('systemctl', 'cat', broken.unit)}\` shows its sandbox`,
    );
  } finally {
    await rm(candidate, { force: true });
  }
}

/** @throws WardenError `refused` if somebody else has changed the file */
async function replaceFile(path: string, oldText: string, newText: string): Promise<void> {
  const found = realFiles.read(path);
  if (found === newText) return;
  if (found !== oldText) throw refused(`${path} has changed while init was running`, 'run init again');
  await writeAtomically(await realpath(path), (temporary) => writeLike(path, temporary, newText));
}

/** The mode and the owner decide who reads the secrets in the file, and whether the service can. */
async function writeLike(original: string, path: string, text: string): Promise<void> {
  const { mode, uid, gid } = await stat(original);
  await writeWithMode(path, text, mode & 0o777);
  await chown(path, uid, gid);
}

/** Ctrl-C must not leave the service half changed, so this has only the timeout of the command. */
function systemctl(...args: readonly string[]): Promise<string> {
  return runHostCommand('systemctl', args, new AbortController().signal);
}

async function undo(steps: readonly (() => Promise<unknown>)[], cause: unknown): Promise<void> {
  try {
    for (const step of steps) await step();
  } catch (error) {
    throw new WardenError('failed', `${asError(cause).message}. Undoing the change failed too: ${asError(error).message}`, {
      hint: 'the backups of all clusters may have stopped: run `etcd-warden config check --connect` and `systemctl status etcd-warden`',
      cause,
    });
  }
}
