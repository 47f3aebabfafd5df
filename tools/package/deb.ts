/** Builds the package for Debian and Ubuntu. */
import { execFile } from 'node:child_process';
import { chmodSync, copyFileSync, cpSync, mkdirSync, readdirSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { gzipSync } from 'node:zlib';
import { version } from '../../src/version.ts';
import { ROOT } from './bundle.ts';
import { bashCompletion, fishCompletion, zshCompletion } from './completions.ts';
import { manPage } from './man.ts';
import { describeCommands } from './commands.ts';

export interface DebOptions {
  readonly architecture: 'amd64' | 'arm64';
  readonly executable: string;
  readonly licences: string;
  readonly work: string;
  readonly output: string;
}

/** `postinst` copies this file to /etc. As a dpkg conffile, a changed example would block a non-interactive upgrade. */
const EXAMPLE = '/usr/share/etcd-warden/config.yaml';
/** All files get this timestamp, as in npm packages, so that builds are reproducible. */
const EPOCH = '499162500';

/** @returns the path of the package */
export async function makeDeb({ architecture, executable, licences, work, output }: DebOptions): Promise<string> {
  // Use a separate directory, because other steps leave files in the architecture's directory.
  const root = join(work, 'deb', architecture);
  const preparePath = (path: string): string => {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    return join(root, path);
  };
  const write = (path: string, content: string | Buffer): void => writeFileSync(preparePath(path), content);
  const commands = await describeCommands();
  copyFileSync(executable, preparePath('/usr/bin/etcd-warden'));
  copyFileSync(join(ROOT, 'config/etcd-warden.yaml'), preparePath(EXAMPLE));
  cpSync(join(ROOT, 'systemd'), preparePath('/usr/lib/systemd/system'), { recursive: true });
  cpSync(join(ROOT, 'docs'), preparePath('/usr/share/doc/etcd-warden'), { recursive: true });
  write('/usr/share/doc/etcd-warden/copyright', licences);
  write('/usr/share/man/man1/etcd-warden.1.gz', gzipSync(manPage(commands), { level: 9 }));
  write('/usr/share/bash-completion/completions/etcd-warden', bashCompletion(commands));
  write('/usr/share/zsh/vendor-completions/_etcd-warden', zshCompletion(commands));
  write('/usr/share/fish/vendor_completions.d/etcd-warden.fish', fishCompletion(commands));
  const kilobytes = setModes(root);
  write('/DEBIAN/control', control(architecture, kilobytes));
  for (const script of ['postinst', 'prerm', 'postrm']) {
    copyFileSync(join(import.meta.dirname, 'debian', script), preparePath(`/DEBIAN/${script}`));
    chmodSync(preparePath(`/DEBIAN/${script}`), 0o755);
  }
  chmodSync(join(root, 'DEBIAN'), 0o755);
  const file = join(output, `etcd-warden_${version}_${architecture}.deb`);
  // Debian 12 and newer support zstd, which is ten times as fast as xz.
  await promisify(execFile)('dpkg-deb', ['--build', '--root-owner-group', '-Zzstd', '-z3', root, file], {
    env: { ...process.env, SOURCE_DATE_EPOCH: EPOCH },
  });
  return file;
}

/**
 * Sets file modes that do not depend on the umask or the checkout.
 * @returns the size in KiB
 */
function setModes(directory: string): number {
  chmodSync(directory, 0o755);
  return readdirSync(directory, { recursive: true, encoding: 'utf8' }).reduce((sum, path) => {
    const file = join(directory, path);
    const stat = statSync(file);
    chmodSync(file, stat.isDirectory() || path === 'usr/bin/etcd-warden' ? 0o755 : 0o644);
    return sum + (stat.isDirectory() ? 1 : Math.ceil(stat.size / 1024));
  }, 0);
}

/** The library versions are those that the Node binary requires. */
function control(architecture: string, kilobytes: number): string {
  return `Package: etcd-warden
Version: ${version}
Architecture: ${architecture}
Maintainer: etcd-warden <etcd-warden@localhost>
Installed-Size: ${kilobytes}
Depends: libc6 (>= 2.28), libgcc-s1, libstdc++6 (>= 6)
Suggests: etcd-server
Section: admin
Priority: optional
Description: backs up, restores and maintains etcd clusters
 A daemon and a CLI. They take verified backups to local directories and object
 stores, restore clusters from them, and keep members within their quota.
`;
}
