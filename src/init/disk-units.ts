/**
 * Renders the units through which the services measure etcd's disks. systemd skips a bind mount whose source is missing,
 * but does not start a service if the source has an I/O error. So the services bind symbolic links, and a unit that runs
 * before each of their starts links only the working disks. The services also start if that unit times out.
 */
import { orUndefined } from '../util/fallback.ts';
import { fileOf, word } from './units.ts';

export const DISKS_UNIT = 'etcd-warden-disks.service';
const LINKS = '/run/etcd-warden-disks';
const DISK_TIMEOUT_SECONDS = 10;

/**
 * Its arguments are a directory and its link. A missing directory gets a link, because its disk may be mounted later.
 * grep has its own timeout: no signal ends a `stat` on a hung disk, so the pipe stays open. `stat` runs in the background,
 * because the `timeout` of uutils, as in Ubuntu 26.04, waits for the process that it has killed.
 */
const LINK_SCRIPT = [
  `if { LC_ALL=C timeout -s KILL ${DISK_TIMEOUT_SECONDS} stat -Lc %%F "$1" 2>&1 & } | timeout ${DISK_TIMEOUT_SECONDS} grep -Eq "^directory|No such file";`,
  'then ln -sfT "$1" "$2";',
  'else echo "the disk of $1 has failed or hangs, so etcd-warden starts without measuring it"; fi',
];

/** A path that a unit cannot name is left out. The service then reports that it cannot see the disk. */
export function diskUnitsOf(directories: readonly string[]): { readonly service: string; readonly dropIn: string } {
  const sources = directories.flatMap((path) => orUndefined(() => word(path)) ?? []);
  const links = sources.map((_, index) => `${LINKS}/${index + 1}`);
  const commands = sources.map((source, index) => ["/bin/sh -c '", ...LINK_SCRIPT, `' sh ${source} ${links[index]}`].join(' \\\n  '));
  return {
    service: fileOf([
      '[Unit]',
      "Description=etcd-warden, links etcd's working disks",
      'StartLimitIntervalSec=0',
      '',
      '[Service]',
      'Type=oneshot',
      `TimeoutStartSec=${(sources.length + 1) * DISK_TIMEOUT_SECONDS}`,
      'TimeoutStopSec=1',
      'SyslogLevel=warning',
      `ExecStart=/bin/mkdir -p ${LINKS}`,
      // After a timeout, a link from the last start would make systemd bind the hung disk.
      ['ExecStart=/bin/rm -f', ...links].join(' '),
      ...commands.map((command) => `ExecStart=-${command.replaceAll('$', () => '$$')}`),
    ]),
    dropIn: fileOf([
      "# The service measures etcd's disks through these directories. It can neither list nor enter them.",
      ...(sources.length === 0 ? [] : ['[Unit]', `Wants=${DISKS_UNIT}`, `After=${DISKS_UNIT}`, '']),
      '[Service]',
      ...links.map((link, index) => `BindReadOnlyPaths=-${link}:/run/etcd-warden-disk-${index + 1}:norbind`),
    ]),
  };
}
