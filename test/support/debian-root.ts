/** A root directory that dpkg installs into, with a shell for package scripts. The systemd commands only record their arguments. */
import { execFileSync } from 'node:child_process';
import { chmodSync, copyFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { run } from './processes.ts';

export interface DebianRoot {
  path(inside: string): string;
  dpkg(...args: string[]): Promise<string>;
  /** Runs a command chrooted in the root directory. */
  run(...command: string[]): Promise<string>;
  /** Returns the systemd commands that the scripts have run since the last call. */
  systemdCalls(): string[];
}

const CALL_LOG = '/run/asked';

/** @param programs binaries on this host whose shared libraries the installed binary needs */
export function debianRoot(root: string, programs: readonly string[]): DebianRoot {
  const path = (inside: string): string => join(root, inside);
  const copyIn = (from: string, inside: string): void => {
    mkdirSync(dirname(path(inside)), { recursive: true });
    if (!existsSync(path(inside))) copyFileSync(from, path(inside));
  };
  // This directory exists when systemd is running.
  for (const directory of ['/run/systemd/system', '/var/lib/dpkg/info', '/var/lib/dpkg/updates', '/usr/bin', '/tmp'])
    mkdirSync(path(directory), { recursive: true });
  writeFileSync(path('/var/lib/dpkg/status'), '');
  copyIn('/bin/sh', '/bin/sh');
  copyIn('/bin/rm', '/bin/rm');
  copyIn('/usr/bin/install', '/usr/bin/install');
  for (const program of ['/bin/sh', '/bin/rm', '/usr/bin/install', ...programs])
    for (const [, library] of execFileSync('ldd', [program], { encoding: 'utf8' }).matchAll(/(\/\S+) \(0x/g)) copyIn(library!, library!);
  for (const command of ['systemctl', 'deb-systemd-invoke']) {
    writeFileSync(path(`/usr/bin/${command}`), `#!/bin/sh\necho ${command} "$@" >> ${CALL_LOG}\n`);
    chmodSync(path(`/usr/bin/${command}`), 0o755);
  }
  return {
    path,
    // The libraries are not installed as packages here.
    dpkg: (...args) => run('dpkg', [`--root=${root}`, '--force-depends', ...args], { cwd: '/', env: process.env }),
    run: (...command) => run('chroot', [root, ...command], { cwd: '/', env: { PATH: '/usr/sbin:/usr/bin:/sbin:/bin' } }),
    systemdCalls() {
      const lines = existsSync(path(CALL_LOG)) ? readFileSync(path(CALL_LOG), 'utf8').split('\n').filter(Boolean) : [];
      writeFileSync(path(CALL_LOG), '');
      return lines;
    },
  };
}
