/** Builds the package for Debian and Ubuntu. */
import { execFile } from 'node:child_process';
import { chmodSync, copyFileSync, mkdirSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { version } from '../../src/version.ts';
import { EPOCH, listTree, writeFileTree, type Contents } from './file-tree.ts';

export interface DebOptions extends Contents {
  readonly architecture: 'amd64' | 'arm64';
  readonly work: string;
  readonly output: string;
}

/** @returns the path of the package */
export async function makeDeb({ architecture, work, output, ...contents }: DebOptions): Promise<string> {
  // Use a separate directory, because other steps leave files in the architecture's directory.
  const root = join(work, 'deb', architecture);
  await writeFileTree(join(root, 'usr'), contents, 'vendor-completions');
  const kilobytes = readKilobytes(root);
  const debian = join(root, 'DEBIAN');
  mkdirSync(debian);
  writeFileSync(join(debian, 'control'), control(architecture, kilobytes));
  for (const script of ['preinst', 'postinst', 'prerm', 'postrm']) {
    copyFileSync(join(import.meta.dirname, 'debian', script), join(debian, script));
    chmodSync(join(debian, script), 0o755);
  }
  for (const directory of [root, debian]) chmodSync(directory, 0o755);
  const file = join(output, `etcd-warden_${version}_${architecture}.deb`);
  // Debian 12 and newer support zstd, which is ten times as fast as xz.
  await promisify(execFile)('dpkg-deb', ['--build', '--root-owner-group', '-Zzstd', '-z3', root, file], {
    env: { ...process.env, SOURCE_DATE_EPOCH: EPOCH },
  });
  return file;
}

function readKilobytes(directory: string): number {
  const stats = listTree(directory).map((path) => statSync(join(directory, path)));
  return stats.reduce((sum, stat) => sum + (stat.isDirectory() ? 1 : Math.ceil(stat.size / 1024)), 0);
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
