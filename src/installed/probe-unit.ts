/** Derives the unit of a probe from that of a service: the same user, sandbox, environment and credentials, and nothing that acts. */
import { basename } from 'node:path';
import { flagOptions } from '../config/options/flags.ts';
import { MOUNTS_UNIT } from '../init/store-mounts.ts';
import { credentialsDirectoryOf } from '../init/unit-environment.ts';
import { DISKS_UNIT } from '../init/units.ts';
import { directivesOf } from '../platform/instances/unit-files.ts';
import { PROBE_VARIABLE, type ProbeScope } from './probe-protocol.ts';
import type { InstalledUnit } from './units.ts';

export const PROBE_TIMEOUT_MS = 90_000;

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
