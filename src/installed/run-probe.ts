/**
 * Runs a probe in a temporary copy of a service's unit. systemd loads a unit with a new name on demand, so no `daemon-
 * reload` applies anybody's unfinished edits.
 */
import { randomBytes } from 'node:crypto';
import { mkdir, rm } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { flagOptions } from '../config/options/flags.ts';
import { writeWithMode } from '../disk/small-file.ts';
import { asError, type ErrorDetails } from '../errors.ts';
import { listServices } from '../init/installed-service.ts';
import { MOUNTS_UNIT } from '../init/store-mounts.ts';
import { credentialsDirectoryOf } from '../init/unit-environment.ts';
import { DISKS_UNIT } from '../init/units.ts';
import { readText } from '../platform/instances/files.ts';
import { directivesOf, serviceDirectives } from '../platform/instances/unit-files.ts';
import { type Properties, runTool, showUnits } from '../platform/start/tools.ts';
import { orUndefined } from '../util/values.ts';
import { runBinary } from '../util/run-binary.ts';
import { PROBE_VARIABLE, problemText, type ProbeReport, type ProbeScope } from './probe-protocol.ts';
import { isRunning, type InstalledUnit } from './units.ts';

const PROBE_TIMEOUT_MS = 90_000;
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
  if (started.error === undefined) return { kind: 'unchecked', reason: 'it runs an earlier release of etcd-warden than this command' };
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

// Explains from its journal why the unit of a probe did not start. Pure.

/** systemd logs these while it loads a unit, such as for each directive of a later version, and goes on. */
const LOAD_WARNING = /^\/\S+:\d+: (Unknown |.*\bignoring\b)|Proceeding anyway/i;
/** systemd 257 logs this for each optional credential that the host lacks, and goes on. */
const SKIPPED_CREDENTIAL = /^Couldn't read inherited credential .*, skipping/;
const CREDENTIALS_FAILURE = /243\/CREDENTIALS|at step CREDENTIALS/;
const SELINUX_ADVICE = [
  'SELinux may forbid systemd to read a file of LoadCredential=, such as one in /root (admin_home_t) or of RKE2 (rke2_tls_t).',
  '`ausearch -m avc -ts recent` shows a denial. Allow it with audit2allow, or load a copy in /etc, as in docs/reference/systemd.md#selinux',
].join(' ');

/**
 * The first lines have the cause, and later ones only its effects.
 * @returns an empty string if the journal has no cause
 */
export function startFailureOf(unit: string, journal: string, isSelinuxEnforcing: boolean): string {
  const lines = journal.replaceAll(`${unit}: `, '').split('\n');
  const causes = lines.filter((line) => !isHarmless(line));
  const cause = causes.slice(0, 2).join('; ');
  const mayBeDenied = isSelinuxEnforcing && CREDENTIALS_FAILURE.test(journal) && !cause.includes('No such file');
  return mayBeDenied ? `${cause}. ${SELINUX_ADVICE}` : cause;
}

function isHarmless(line: string): boolean {
  return line.trim() === '' || line.startsWith('Starting ') || LOAD_WARNING.test(line) || SKIPPED_CREDENTIAL.test(line);
}

// Derives the unit of a probe from that of a service: the same user, sandbox, environment and credentials, and nothing that acts.

/** These run commands, supervise the process, or claim something that the running service has. */
const DROPPED_OF_SERVICE =
  /^(Exec(Condition|Start|Reload|Stop)\w*|Type|ExitType|Restart\w*|RemainAfterExit|Watchdog\w+|Timeout\w+|RuntimeMaxSec|PIDFile|BusName|Sockets|\w+Action|Standard\w+)$/;
const OWN_BINARY = /^etcd-warden(\.[cm]?js|-\d.*)?$/;

export interface ProbeRequest {
  readonly name: string;
  readonly argv: readonly string[];
  readonly scope: ProbeScope;
  readonly outputFile: string;
}

/** @returns undefined if a wrapper starts the service. It may ignore its arguments, or report each run to a monitor. */
export function probeArgvOf(argv: readonly string[]): string[] | undefined {
  const commandAt = argv.findIndex((word) => word === 'run' || word === 'backup');
  if (commandAt < 1) return undefined;
  const binary = basename(argv[0]!);
  const isDirect = commandAt === 1 && OWN_BINARY.test(binary);
  const isThroughNode = /^node(js)?$/.test(binary) && OWN_BINARY.test(basename(argv[commandAt - 1]!));
  if (!isDirect && !isThroughNode) return undefined;
  return [...argv.slice(0, commandAt), 'config', 'check', '--json', ...configurationFlagsOf(argv.slice(commandAt + 1))];
}

/** Drops the flags of the command itself, such as `--once`, with their values. */
function configurationFlagsOf(args: readonly string[]): string[] {
  const options = (['call', 'daemon', 'cluster', 'store'] as const).flatMap(flagOptions);
  const known = new Set(options.flatMap(({ name }) => [`--${name}`, `--no-${name}`]));
  const kept: string[] = [];
  let isKept = false;
  for (const word of args) {
    if (word.startsWith('-')) isKept = known.has(word.split('=')[0]!);
    if (isKept) kept.push(word);
  }
  return kept;
}

export function probeUnitOf(service: Pick<InstalledUnit, 'name' | 'texts'>, { name, argv, scope, outputFile }: ProbeRequest): string {
  const directives = service.texts.flatMap(directivesOf);
  const linesOf = (section: string, isKept: (directive: string, value: string) => boolean): string[] =>
    directives.filter((each) => each.section === section && isKept(each.name, each.value)).map((each) => `${each.name}=${each.value}`);
  const text = [
    '[Unit]',
    ...linesOf('Unit', isKeptOfUnit),
    '[Service]',
    ...linesOf('Service', (directive) => !DROPPED_OF_SERVICE.test(directive)),
    'Type=oneshot',
    'Restart=no',
    `TimeoutStartSec=${PROBE_TIMEOUT_MS}ms`,
    'TimeoutStopSec=5',
    // Otherwise the end of the probe would remove the directory of the running service.
    'RuntimeDirectoryPreserve=yes',
    `StandardOutput=file:${outputFile}`,
    'StandardError=journal',
    `Environment=${PROBE_VARIABLE}=${scope}`,
    `ExecStart=${argv.map((word) => JSON.stringify(word.replaceAll('%', '%%'))).join(' ')}`,
    '',
  ].join('\n');
  return withUnitName(text, service.name).replaceAll(credentialsDirectoryOf(service.name), credentialsDirectoryOf(name));
}

/** Only mounts, and the units that prepare them, stay. Other dependencies would start or stop units, and `OnFailure=` would notify. */
function isKeptOfUnit(directive: string, value: string): boolean {
  if (/^((Requires|Wants)MountsFor|JoinsNamespaceOf)$/.test(directive)) return true;
  const preparesMount = (unit: string): boolean => unit === DISKS_UNIT || unit === MOUNTS_UNIT || /\.(auto)?mount$/.test(unit);
  return (directive === 'Wants' || directive === 'After') && value.split(/\s+/).every(preparesMount);
}

/** Resolves the specifiers that would otherwise stand for the name of the probe. */
function withUnitName(text: string, unit: string): string {
  const prefix = basename(unit, '.service');
  const values: Readonly<Record<string, string>> = { '%n': unit, '%N': prefix, '%p': prefix };
  return text.replaceAll(/%./g, (specifier) => values[specifier] ?? specifier);
}
