/** Finds out whether the services can do what root has just done. */
import type { JobContext } from '../context.ts';
import { exists } from '../init/files.ts';
import { DAEMON_UNIT, UNIT_DIRECTORY } from '../init/installed-service.ts';
import { problemText, type ProbeScope } from './probe-protocol.ts';
import { type ProbeResult, runProbe, RUNTIME_UNITS } from './run-probe.ts';
import { type InstalledUnit, listUnitsInUse, readInstalledUnits } from './units.ts';

export interface ServiceProbe {
  readonly unit: string;
  readonly outcome: 'ok' | 'problems' | 'unchecked';
  readonly problems: readonly string[];
  /** The service could not start, or could not write. */
  readonly isBroken: boolean;
}

type ProbeContext = Pick<JobContext, 'signal' | 'progress'>;

/**
 * Probes the daemon's unit, which `init` advises to start, and the service of each timer that is in use.
 * @returns nothing if systemd does not run
 */
export async function probeServices(file: string, context: ProbeContext): Promise<ServiceProbe[]> {
  if (!(await exists(RUNTIME_UNITS))) return [];
  const daemon = (await readInstalledUnits(file)).filter(({ name }) => name === DAEMON_UNIT);
  const ofTimers = (await listUnitsInUse(file, context.signal)).filter(({ name }) => name !== DAEMON_UNIT);
  const units = [...daemon, ...ofTimers];
  if (units.length > 0) return probeUnits(units, 'all', context);
  const reason = `it is missing or masked, or a drop-in names another configuration than ${file}`;
  return [serviceProbeOf(DAEMON_UNIT, { kind: 'unchecked', reason })];
}

/** Returns the services in use, else a daemon that has been given drop-ins. The packages also install it on hosts that use cron. */
export async function listUnitsToProbe(file: string | undefined, signal: AbortSignal): Promise<InstalledUnit[]> {
  if (file === undefined || !(await exists(RUNTIME_UNITS))) return [];
  const inUse = await listUnitsInUse(file, signal);
  if (inUse.length > 0 || !(await exists(`${UNIT_DIRECTORY}/${DAEMON_UNIT}.d`))) return inUse;
  return (await readInstalledUnits(file)).filter(({ name }) => name === DAEMON_UNIT);
}

export async function probeUnits(
  units: readonly InstalledUnit[],
  scope: ProbeScope,
  { signal, progress }: ProbeContext,
): Promise<ServiceProbe[]> {
  const probes: ServiceProbe[] = [];
  for (const unit of units) {
    progress({ step: 'try', message: `probing ${unit.name} in its sandbox` });
    probes.push(serviceProbeOf(unit.name, await runProbe(unit, scope, signal)));
  }
  return probes;
}

function serviceProbeOf(unit: string, result: ProbeResult): ServiceProbe {
  if (result.kind === 'unchecked')
    return { unit, outcome: 'unchecked', problems: [`${unit} was not probed: ${result.reason}`], isBroken: false };
  if (result.kind !== 'reported')
    return { unit, outcome: 'problems', problems: [`${unit} will not start: ${result.reason}`], isBroken: true };
  const { report } = result;
  const ofReceivers = report.receivers.flatMap(({ kind, error }) => (error === undefined ? [] : `receiver ${kind}: ${problemText(error)}`));
  const problems = [...report.problems, ...ofReceivers].map((problem) => `inside ${unit}, ${problem}`);
  return { unit, outcome: problems.length === 0 ? 'ok' : 'problems', problems, isBroken: report.isBroken };
}
