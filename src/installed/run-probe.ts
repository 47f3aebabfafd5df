/**
 * Runs a probe in a temporary copy of a service's unit. systemd loads a unit with a new name on demand, so no `daemon-
 * reload` applies anybody's unfinished edits.
 */
import { randomBytes } from 'node:crypto';
import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { writeWithMode } from '../disk/small-file.ts';
import { asError, type ErrorDetails } from '../errors.ts';
import { listServices } from '../init/installed-service.ts';
import { credentialsDirectoryOf } from '../init/unit-environment.ts';
import { readText } from '../platform/instances/files.ts';
import { serviceDirectives } from '../platform/instances/unit-files.ts';
import { type Properties, runTool, showUnits } from '../platform/start/tools.ts';
import { orUndefined } from '../util/values.ts';
import { runBinary } from '../util/run-binary.ts';
import { problemText, type ProbeReport, type ProbeScope } from './probe-protocol.ts';
import { PROBE_TIMEOUT_MS, type ProbeRequest, probeArgvOf, probeUnitOf } from './probe-unit.ts';
import { startFailureOf } from './start-failure.ts';
import { isRunning, type InstalledUnit } from './units.ts';

export const RUNTIME_UNITS = '/run/systemd/system';
/** systemd ends the probe first, unless it still waits for a mount. */
const START_TIMEOUT_MS = PROBE_TIMEOUT_MS + 15_000;

export type ProbeResult =
  | { readonly kind: 'reported'; readonly report: ProbeReport }
  /** `cannot-start`: the service would fail in the same way. `unchecked`: nothing is known about it. */
  | { readonly kind: 'cannot-start' | 'unchecked'; readonly reason: string };

/** @throws only the signal's reason */
export async function runProbe(service: InstalledUnit, scope: ProbeScope, signal: AbortSignal): Promise<ProbeResult> {
  const argv = probeArgvOf(service.argv);
  if (argv === undefined) return { kind: 'unchecked', reason: 'its ExecStart= does not start `etcd-warden run` or `backup` directly' };
  const name = `probe-etcd-warden-${randomBytes(4).toString('hex')}.service`;
  const unitFile = join(RUNTIME_UNITS, name);
  const directory = `${unitFile}.d`;
  const request: ProbeRequest = { name, argv, scope, outputFile: join('/run', `${name}.json`) };
  try {
    // The drop-ins of the service may contain secrets.
    await mkdir(directory, { mode: 0o700 });
    // As the last drop-in, the settings override those that the host gives to every service.
    await writeWithMode(join(directory, 'zzzz.conf'), probeUnitOf(service, request), 0o644);
    await writeWithMode(request.outputFile, '', 0o600);
    await writeWithMode(unitFile, `[Unit]\nDescription=probe of ${service.name}\n`, 0o644);
    return withoutFalseFailure(await startProbe(request, signal), service);
  } catch (error) {
    signal.throwIfAborted();
    return { kind: 'unchecked', reason: asError(error).message };
  } finally {
    await removeProbe(name, [unitFile, directory, request.outputFile]);
  }
}

/** The probe lacks two things that may let the service start: its hooks, and the path of its credentials. */
function withoutFalseFailure(result: ProbeResult, { name, texts }: InstalledUnit): ProbeResult {
  if (result.kind !== 'cannot-start') return result;
  const directory = credentialsDirectoryOf(name);
  if (result.reason.includes(directory))
    return { kind: 'unchecked', reason: `only the service can read ${directory}: write credential:NAME in the configuration instead` };
  const hooks = serviceDirectives(texts).get('ExecStartPre') ?? [];
  return hooks.length === 0 ? result : { kind: 'unchecked', reason: `without its ExecStartPre=, it does not start: ${result.reason}` };
}

async function startProbe({ name, outputFile }: ProbeRequest, signal: AbortSignal): Promise<ProbeResult> {
  const [probe, ...services] = await showUnits([name, ...(await listServices())], signal);
  if (probe === undefined) return { kind: 'unchecked', reason: 'systemd does not respond' };
  const other = services.find((service) => isRunning(service) && userOf(service) !== userOf(probe));
  if (other !== undefined)
    return { kind: 'unchecked', reason: `${other('Id')[0]} is running as another user, and would lose its state directory to a probe` };

  const started = await runBinary('systemctl', ['start', name], { signal, timeoutMs: START_TIMEOUT_MS });
  const text = (await readText(outputFile)) ?? '';
  const output = orUndefined(() => JSON.parse(text) as { probe?: ProbeReport; error?: ErrorDetails });
  if (output?.probe !== undefined) return { kind: 'reported', report: output.probe };
  if (output?.error !== undefined) return { kind: 'cannot-start', reason: problemText(output.error).replaceAll(/\s*\n\s*/g, ' ') };
  if (started.error === undefined) return { kind: 'unchecked', reason: 'the probe printed no report' };
  if (started.code === null) return { kind: 'unchecked', reason: `systemd did not run the probe within ${START_TIMEOUT_MS / 1000} s` };
  const cause = (await readFailureFromJournal(name, signal)) || started.stderr.split('\n')[0];
  return { kind: 'cannot-start', reason: `${cause} (see \`journalctl -u ${name}\`)` };
}

/** systemd changes the owner of a state directory to the user of the unit that starts. */
function userOf(unit: Properties): string {
  return ['User', 'Group', 'DynamicUser'].flatMap(unit).join(':');
}

async function readFailureFromJournal(name: string, signal: AbortSignal): Promise<string> {
  await runTool(['journalctl', '--sync'], signal);
  const { stdout } = await runTool(['journalctl', '--quiet', '--output=cat', `--unit=${name}`], signal);
  const selinuxMode = await readText('/sys/fs/selinux/enforce');
  const isEnforcing = selinuxMode !== undefined && selinuxMode.trim() !== '0';
  return startFailureOf(name, stdout, isEnforcing);
}

/** Also runs after an interruption, so it does not take the signal of the command. */
async function removeProbe(name: string, paths: readonly string[]): Promise<void> {
  const { signal } = new AbortController();
  await runTool(['systemctl', 'stop', name], signal);
  await runTool(['systemctl', 'reset-failed', name], signal);
  await Promise.allSettled(paths.map((path) => rm(path, { recursive: true, force: true })));
}
