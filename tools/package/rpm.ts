/** Builds the package for RHEL, Fedora, SUSE and their relatives, with rpmbuild. */
import { execFile, spawnSync } from 'node:child_process';
import { chmodSync, cpSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { version } from '../../src/version.ts';
import { program } from '../programs.ts';
import { ROOT } from './bundle.ts';
import { EPOCH, writeFileTree, type Contents } from './file-tree.ts';

export interface RpmOptions extends Contents {
  readonly architecture: 'x86_64' | 'aarch64';
  readonly work: string;
  readonly output: string;
}

/** @returns false if this host has no rpmbuild and cannot get one. Setup has then printed what to install. */
export function setUpRpmbuild(): boolean {
  return spawnSync(process.execPath, [join(ROOT, 'tools/setup.cjs'), 'rpmbuild'], { stdio: 'inherit' }).status === 0;
}

/** @returns the path of the package */
export async function makeRpm({ architecture, work, output, ...contents }: RpmOptions): Promise<string> {
  const top = join(work, 'rpm', architecture);
  const files = join(top, 'files');
  await writeFileTree(files, contents, 'site-functions');
  // Minimal systems leave out share/doc, but keep this directory.
  const licenses = join(files, 'share/licenses/etcd-warden');
  cpSync(join(files, 'share/doc/etcd-warden/copyright'), join(licenses, 'copyright'));
  chmodSync(licenses, 0o755);

  const name = `etcd-warden-${version}-1.${architecture}.rpm`;
  const macros = {
    // In an RPM version, a tilde marks a pre-release.
    warden_version: version.replaceAll('-', '~'),
    warden_files: files,
    warden_preinst: join(import.meta.dirname, 'debian/preinst'),
    _topdir: top,
    _tmppath: top,
    _dbpath: join(top, 'database'),
    _rpmdir: output,
    _rpmfilename: name,
  };
  const definitions = Object.entries(macros).flatMap(([macro, value]) => ['--define', `${macro} ${value}`]);
  const args = ['-bb', '--target', `${architecture}-linux`, ...definitions, join(import.meta.dirname, 'etcd-warden.spec')];
  await promisify(execFile)(program('rpmbuild'), args, { env: { ...process.env, SOURCE_DATE_EPOCH: EPOCH } });
  return join(output, name);
}
