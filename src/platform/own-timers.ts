/** Finds the timers that an operator runs besides the shipped one, such as a copy of it with `backup --prune`. */
import { basename, join } from 'node:path';
import { DEFAULT_FILE } from '../config/load/default-file.ts';
import { listNames } from './instances/files.ts';
import { readUnitFiles, type Service } from './instances/unit-files.ts';

const ENABLED_TIMERS = 'etc/systemd/system/timers.target.wants';
const SHIPPED_TIMER = 'etcd-warden-once.timer';
const CONFIG_ASSIGNMENT = 'ETCD_WARDEN_CONFIG=';

export interface OwnTimer {
  readonly timer: string;
  readonly service: string;
  readonly configFile: string;
}

/** Returns the enabled timers `etcd-warden-NAME.timer` whose service takes backups as the user of the shipped services. */
export async function listOwnTimers(root = '/'): Promise<OwnTimer[]> {
  const enabled = await listNames(join(root, ENABLED_TIMERS));
  const candidates = enabled.filter((name) => /^etcd-warden-.+\.timer$/.test(name) && name !== SHIPPED_TIMER);
  const timers: OwnTimer[] = [];
  for (const timer of candidates) {
    const service = timer.replace(/timer$/, 'service');
    const settings = (await readUnitFiles(service, root))?.service;
    if (settings === undefined || !takesBackups(settings)) continue;
    timers.push({ timer, service, configFile: configFileOf(settings.argv, configVariableOf(settings.environment)) });
  }
  return timers;
}

function takesBackups({ argv, wordsOf }: Service): boolean {
  const binaryAt = argv.findIndex((word) => basename(word).startsWith('etcd-warden'));
  const hasBackupCommand = binaryAt !== -1 && argv.slice(binaryAt).some((word) => word === 'backup' || word === 'run');
  return hasBackupCommand && wordsOf('User').at(-1) === 'etcd-warden';
}

/** @param assignments each has the form `NAME=value` */
export function configVariableOf(assignments: readonly string[]): string | undefined {
  return assignments.findLast((each) => each.startsWith(CONFIG_ASSIGNMENT))?.slice(CONFIG_ASSIGNMENT.length);
}

/** Returns the configuration file of a service with this command line, and this value of `ETCD_WARDEN_CONFIG`. */
export function configFileOf(argv: readonly string[], variable: string | undefined): string {
  const words = argv.flatMap((word) => word.split(/(?<=^--config)=/));
  const byFlag = words.includes('--config') ? words[words.indexOf('--config') + 1] : undefined;
  return byFlag ?? (variable || DEFAULT_FILE);
}
