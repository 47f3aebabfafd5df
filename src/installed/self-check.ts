/**
 * The probe itself, which runs in the sandbox of a service. It only reads, apart from one test object in each store, so
 * it can run beside the service. It sends no request to a receiver.
 */
import { constants } from 'node:fs/promises';
import { dirname } from 'node:path';
import { FilesReader, reasonWithAdvice } from '../backup/files/read.ts';
import { selectFiles } from '../backup/files/selection.ts';
import { readFailure } from '../config/load/file-access.ts';
import type { ClusterConfig, Receiver } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { readMemberDisks } from '../doctor/disks.ts';
import { errorDetails, WardenError } from '../errors.ts';
import { accessOf } from '../etcd/client/access.ts';
import { probeCluster } from '../etcd/cluster/probe.ts';
import { withOnly } from '../init/draft.ts';
import { requireWorkingStores, withoutState } from '../init/stores.ts';
import { testConnection } from '../notify/post.ts';
import { describeUnreadableKeys, MISSING_FILE } from '../platform/encryption-config.ts';
import { readText } from '../platform/instances/files.ts';
import { findEtcd } from '../restore/build/versions.ts';
import { STEPS } from '../store/connection-test.ts';
import { withStores } from '../store/stores.ts';
import { requireAccess } from '../util/permission.ts';
import { errnoOf } from '../util/errno.ts';
import { CA_VARIABLES, pickVariables } from '../util/net/proxy.ts';
import { abortAfter, isTimeUp } from '../util/timeouts.ts';
import { orAbort } from '../util/waiting.ts';
import { problemText, type ProbeReport, type ProbeScope } from './probe-protocol.ts';

const CHECK_TIMEOUT_MS = 45_000;

/** A check returns its problems, or throws one. The service is broken if a vital check throws. */
type Check = readonly [subject: string, run: (context: JobContext) => Promise<readonly string[] | void>, isVital?: boolean];

interface CheckResult {
  readonly problems: readonly string[];
  readonly isBroken: boolean;
}

export async function checkSelf(scope: ProbeScope, cluster: string | undefined, given: JobContext): Promise<ProbeReport> {
  const context = scope === 'cluster' ? { ...given, config: withOnly(cluster!, given.config) } : given;
  const checks: Check[] = [['CA certificates', checkCaFiles], ...(scope === 'receivers' ? [] : checksOf(scope, context))];
  const [results, receivers] = await Promise.all([
    Promise.all(checks.map((check) => runCheck(check, context))),
    Promise.all(context.config.notify.receivers.map((receiver) => checkReceiver(receiver, context.signal))),
  ]);
  return { problems: results.flatMap(({ problems }) => problems), isBroken: results.some(({ isBroken }) => isBroken), receivers };
}

function checksOf(scope: ProbeScope, { config }: JobContext): Check[] {
  const checks: Check[] = [['stateDir', () => checkWritable(config.stateDir), true]];
  for (const name of Object.keys(config.stores)) checks.push([`store ${name}`, (context) => checkStore(name, context), true]);
  const hasSeveral = Object.keys(config.clusters).length > 1;
  for (const cluster of Object.values(config.clusters)) {
    const own: Check[] = [
      // The daemon waits for an etcd that is down. One that `init` adds has just responded to root.
      ['etcd', (context) => checkEtcd(cluster, context), scope === 'cluster'],
      ['backup.files', ({ signal }) => checkHostFiles(cluster, signal)],
      ['encryption keys', ({ signal }) => describeUnreadableKeys(cluster, signal)],
      ['heartbeat', ({ signal }) => checkHeartbeat(cluster, signal)],
      ['drill.etcd', ({ signal }) => checkDrillBinary(cluster, signal)],
      ['drill.folder', () => checkWritable(cluster.drill.folder), true],
      ['changes.folder', () => checkWritable(cluster.changes.folder), true],
    ];
    for (const [subject, ...rest] of own) checks.push([hasSeveral ? `${subject} of ${cluster.name}` : subject, ...rest]);
  }
  return checks;
}

/** A check that fails or hangs does not hide the results of the others. */
async function runCheck([subject, run, isVital = false]: Check, context: JobContext): Promise<CheckResult> {
  const signal = abortAfter(CHECK_TIMEOUT_MS, context.signal);
  try {
    const problems = (await orAbort(run({ ...context, signal }), signal)) ?? [];
    return { problems: problems.map((problem) => `${subject}: ${problem}`), isBroken: false };
  } catch (error) {
    context.signal.throwIfAborted();
    const problem = isTimeUp(signal) ? `no response within ${CHECK_TIMEOUT_MS / 1000} s` : problemText(errorDetails(error));
    return { problems: [`${subject}: ${problem}`], isBroken: isVital };
  }
}

/** A refused deletion is left out: it is the same for root, whose own test reports it. */
async function checkStore(name: string, given: JobContext): Promise<void> {
  const context = withoutState(given);
  // Watching backups needs only read access.
  const steps = Object.keys(context.config.clusters).length === 0 ? (['list'] as const) : STEPS;
  await withStores(context.config, [name], context.logger, (stores) => requireWorkingStores(stores, context, steps));
}

async function checkEtcd(cluster: ClusterConfig, { config, signal, logger }: JobContext): Promise<string[]> {
  const view = await probeCluster(accessOf(cluster), { signal, logger });
  const unreachable = view.members.filter(({ started, reachable }) => started && !reachable);
  const problems = unreachable.map(({ name, error }) => `cannot query the member ${name}: ${error?.message ?? 'it does not respond'}`);
  const { gaps } = await readMemberDisks(cluster, view, { config, signal });
  return [...problems, ...gaps];
}

async function checkHostFiles({ backup, endpoints }: ClusterConfig, signal: AbortSignal): Promise<string[]> {
  if (backup.files.length === 0) return [];
  const { paths, failure } = await selectFiles(backup.files, endpoints, signal);
  const reader = new FilesReader(signal);
  // Only the problems of the reading matter, so the entries are discarded.
  for await (const _ of reader.read(paths)) signal.throwIfAborted();
  const problems = reader.problems.filter(({ kind }) => kind === 'unread').map((each) => `${each.path}: ${reasonWithAdvice(each)}`);
  return failure === undefined ? problems : [`cannot read the flags of the control plane: ${failure}`, ...problems];
}

async function checkHeartbeat({ backup }: ClusterConfig, signal: AbortSignal): Promise<void> {
  if (backup.heartbeatUrl !== undefined) await testConnection(backup.heartbeatUrl.read(), signal);
}

async function checkDrillBinary({ drill }: ClusterConfig, signal: AbortSignal): Promise<string[]> {
  if (drill.etcd === undefined) return [];
  const found = await findEtcd(drill.etcd, signal);
  return typeof found === 'string' ? [`${found} (let every user execute it)`] : [];
}

async function checkWritable(path: string | undefined): Promise<void> {
  if (path === undefined) return;
  try {
    await requireAccess(path, constants.W_OK | constants.X_OK);
  } catch (error) {
    const code = errnoOf(error);
    // The service creates a missing directory.
    if (code === 'ENOENT') return checkWritable(dirname(path));
    throw new WardenError('disk-failed', `cannot write to ${path}: ${code}`, { hint: 'check its owner, and ReadWritePaths= of the unit' });
  }
}

/** Connections silently ignore a CA file that they cannot read. */
async function checkCaFiles(): Promise<string[]> {
  const problems: string[] = [];
  for (const [name, value] of Object.entries(pickVariables(process.env, CA_VARIABLES))) {
    for (const path of value.split(':')) {
      const failure = await requireAccess(path, constants.R_OK).then(() => undefined, readFailure);
      if (failure !== undefined)
        problems.push(`${name} names ${path}, but ${failure} (see docs/reference/systemd.md#proxy-and-private-ca)`);
      else if ((await readText(path)) === MISSING_FILE)
        problems.push(`the file of ${name} is gone (\`systemctl cat etcd-warden\` shows its path)`);
    }
  }
  return problems;
}

async function checkReceiver({ kind, url }: Receiver, signal: AbortSignal): Promise<ProbeReport['receivers'][number]> {
  try {
    await testConnection(url.read(), signal);
    return { kind };
  } catch (error) {
    signal.throwIfAborted();
    return { kind, error: errorDetails(error) };
  }
}
