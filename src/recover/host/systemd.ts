/** Runs etcd as a systemd unit. */
import { rm } from 'node:fs/promises';
import { WardenError } from '../../errors.ts';
import { runCommand } from '../../member/replace/local/run-command.ts';
import { unitManager } from '../../member/replace/local/systemd-manager.ts';
import { readUnit } from '../../platform/instances/units.ts';
import { writeEdit } from '../journal.ts';
import type { EtcdService } from './types.ts';
import { planUnitEdits } from './unit-edits.ts';

export function unitService(name: string): EtcdService {
  const unit = `${name}.service`;
  const manager = unitManager(unit, undefined);
  // Without it, a reboot would start etcd on the old data, or on unfinished new data.
  const hold = `/etc/systemd/system/${unit}.d/etcd-warden-recover.conf`;
  const holdText = `# \`etcd-warden recover\` keeps etcd stopped. Run it again to continue, or add --undo.\n[Unit]\nAssertPathExists=!${hold.replaceAll('%', '%%')}\n`;
  const reload = async (signal: AbortSignal): Promise<void> => void (await runCommand('systemctl', ['daemon-reload'], signal));
  const release = async (signal: AbortSignal): Promise<void> => {
    await rm(hold, { force: true });
    await reload(signal);
  };
  return {
    commands: manager.commands,
    findObstacle: (signal) => manager.findObstacle(signal),
    isStarted: (signal) => manager.isRunning(signal),
    async readLaunch(signal) {
      const found = await readUnit(unit, '/', signal, { isEtcd: true });
      if (found === undefined) throw new WardenError('refused', `systemd has no unit ${unit} that starts etcd`);
      return found.next;
    },
    planEdits: (changes, signal) => planUnitEdits(unit, changes, signal),
    async stop(signal) {
      await writeEdit({ path: hold, text: holdText }, signal);
      await reload(signal);
      await manager.stop(signal);
    },
    async start(signal) {
      await release(signal);
      await manager.start(signal);
    },
    release,
    readLog: (signal) => manager.readLog(signal),
  };
}

/** Returns the active services that stop with this unit, such as an API server with `Requires=etcd.service`. */
export async function listDependents(name: string, signal: AbortSignal): Promise<string[]> {
  const shown = await runCommand('systemctl', ['show', `${name}.service`, '--value', '--property=RequiredBy,BoundBy,ConsistsOf'], signal);
  const units = [...new Set(shown.split(/\s+/))].filter((unit) => unit.endsWith('.service'));
  const active = await Promise.all(units.map((unit) => unitManager(unit, undefined).isRunning(signal)));
  return units.filter((_, index) => active[index]);
}

/** Returns undefined for root, and for a user that exists only while the unit runs: systemd hands that one its directory. */
export async function readUnitUser(name: string, signal: AbortSignal): Promise<string | undefined> {
  const shown = await runCommand('systemctl', ['show', `${name}.service`, '--property=User,DynamicUser'], signal);
  return /^DynamicUser=yes$/m.test(shown) ? undefined : /^User=(.+)$/m.exec(shown)?.[1];
}
