/** Stops and starts a Kubernetes control plane that runs as systemd units. */
import { wait } from '../../util/waiting.ts';
import { runHostCommand } from '../start/tools.ts';
import { CONTROL_PLANE_GRACE_MS } from './static-pods.ts';
import { isUnitStarted, readProperties, unitService } from './systemd.ts';

const POLL_MS = 100;

/** A unit that has failed without etcd, or that an operator has stopped for the disaster, is meant to run too. */
export async function isMeantToRun(unit: string, signal: AbortSignal): Promise<boolean> {
  const { LoadState, ActiveState, UnitFileState } = await readProperties(unit, ['LoadState', 'ActiveState', 'UnitFileState'], signal);
  const isHeld = (await unitService(unit).findHold!()) !== undefined;
  return LoadState === 'loaded' && (ActiveState !== 'inactive' || UnitFileState === 'enabled' || isHeld);
}

/** The units stay stopped across a reboot, like static pods whose manifests were moved. */
export async function stopUnits(units: readonly string[], signal: AbortSignal): Promise<void> {
  for (const unit of units) await unitService(unit).hold!(signal);
  await runHostCommand('systemctl', ['stop', '--no-block', ...units], signal);
  const deadlineMs = performance.now() + CONTROL_PLANE_GRACE_MS;
  for (const unit of units) {
    while (performance.now() < deadlineMs && (await isUnitStarted(unit, signal))) await wait(POLL_MS, signal);
    // This fails for a unit that has no process left.
    await runHostCommand('systemctl', ['kill', '--signal=SIGKILL', unit], signal, [1]);
  }
  await runHostCommand('systemctl', ['stop', ...units], signal);
}

export async function startUnits(units: readonly string[], signal: AbortSignal): Promise<void> {
  // One unit may require another.
  for (const unit of units) await unitService(unit).release!(signal);
  for (const unit of units) await unitService(unit).start(signal);
}
