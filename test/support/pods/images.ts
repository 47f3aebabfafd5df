/** Provides the root directory of test containers, by image name. */
import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { program, type EtcdMinor } from '../../../tools/programs.ts';
import { addLibraries, addNode } from '../kubernetes/image-content.ts';
import { WARDEN } from '../run-warden.ts';

export interface Image {
  readonly root: string;
  readonly entrypoint: readonly string[];
  readonly cmd: readonly string[];
  readonly workdir: string;
  /** The user ID, which is also the group ID. */
  readonly user: number;
}

/** Switches to the pod's user inside the root directory, where no other binary could do so. */
export const CHROOT = '/.chroot';

const DOCKERFILE = join(import.meta.dirname, '../../../Dockerfile');

/** The etcd-warden image contains the code under test. Any other image is assumed to be an etcd image and contains only etcd. */
export function prepareImage(name: string, directory: string, minor: EtcdMinor): Image {
  const isWarden = /(^|\/)etcd-warden(:|@|$)/.test(name);
  const root = join(directory, isWarden ? 'etcd-warden' : 'etcd');
  if (!existsSync(root)) fill(root, isWarden, minor);
  if (!isWarden) return { root, entrypoint: [], cmd: ['/usr/local/bin/etcd'], workdir: '/', user: 0 };
  return { root, entrypoint: instruction('ENTRYPOINT'), cmd: instruction('CMD'), workdir: '/app', user: 65_532 };
}

function fill(root: string, isWarden: boolean, minor: EtcdMinor): void {
  const chroot = execFileSync('sh', ['-c', 'PATH="$PATH:/usr/sbin:/sbin" command -v chroot'], { encoding: 'utf8' }).trim();
  mkdirSync(join(root, 'etc'), { recursive: true });
  cpSync(chroot, join(root, CHROOT), { dereference: true });
  // There is no DNS server, so unknown names must fail to resolve.
  writeFileSync(join(root, 'etc/nsswitch.conf'), 'hosts: files\n');
  if (isWarden) {
    addNode(root);
    cpSync(dirname(dirname(WARDEN)), join(root, 'app'), { recursive: true });
    return;
  }
  addLibraries(root, chroot);
  for (const command of ['etcd', 'etcdctl'] as const)
    cpSync(program(command, minor), join(root, 'usr/local/bin', command), { dereference: true });
}

function instruction(name: string): string[] {
  const [, list = '[]'] = new RegExp(`^${name} (\\[.*)$`, 'm').exec(readFileSync(DOCKERFILE, 'utf8')) ?? [];
  return JSON.parse(list) as string[];
}
