/** Finds out for `init` whether the services can do what root has just done. */
import type { JobContext } from '../context.ts';
import { exists } from '../init/files.ts';
import { DAEMON_UNIT } from '../init/installed-service.ts';
import { problemText } from './probe-protocol.ts';
import { type ProbeResult, runProbe, RUNTIME_UNITS } from './run-probe.ts';
import { readInstalledUnits } from './units.ts';

export interface ServiceProbe {
  readonly unit: string;
  readonly outcome: 'ok' | 'problems' | 'unchecked';
  readonly problems: readonly string[];
}

/**
 * Probes the daemon's unit, and the service of each enabled timer.
 * @returns nothing if systemd does not run
 */
export async function probeServices(file: string, { signal, progress }: Pick<JobContext, 'signal' | 'progress'>): Promise<ServiceProbe[]> {
  if (!(await exists(RUNTIME_UNITS))) return [];
  const units = (await readInstalledUnits(file)).filter(({ name, isEnabled }) => isEnabled || name === DAEMON_UNIT);
  if (units.length === 0) {
    const reason = `it is missing or masked, or a drop-in names another configuration than ${file}`;
    return [serviceProbeOf(DAEMON_UNIT, { kind: 'unchecked', reason })];
  }
  const probes: ServiceProbe[] = [];
  for (const unit of units) {
    progress({ step: 'try', message: `probing ${unit.name} in its sandbox` });
    probes.push(serviceProbeOf(unit.name, await runProbe(unit, 'all', signal)));
  }
  return probes;
}

function serviceProbeOf(unit: string, result: ProbeResult): ServiceProbe {
  if (result.kind === 'unchecked') return { unit, outcome: 'unchecked', problems: [`${unit} was not probed: ${result.reason}`] };
  if (result.kind !== 'reported') return { unit, outcome: 'problems', problems: [`${unit} will not start: ${result.reason}`] };
  const { report } = result;
  const ofReceivers = report.receivers.flatMap(({ kind, error }) => (error === undefined ? [] : `receiver ${kind}: ${problemText(error)}`));
  const problems = [...report.problems, ...ofReceivers].map((problem) => `inside ${unit}, ${problem}`);
  return { unit, outcome: problems.length === 0 ? 'ok' : 'problems', problems };
}
