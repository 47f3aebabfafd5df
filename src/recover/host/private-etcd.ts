/** Runs the new member of a bare process or a container ourselves, at an address that only this process can use. */
import { chmod, type FileHandle, mkdtemp, open, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { databaseOf, refuseUntrustedDataLinks } from '../../data-dir/paths.ts';
import { startServer } from '../../drill/scratch-etcd.ts';
import { copyFromDockerImage } from '../../platform/container-images.ts';
import { knownQuotaOf } from '../../platform/quota-setting.ts';
import { FIRST_INHERITED } from '../../restore/build/scratch-process.ts';
import { type EtcdBinary, findEtcd } from '../../restore/build/versions.ts';
import { binaryPathsInImage, findExecutableParent } from '../../restore/from-member/binary-supply.ts';
import { withTimeout } from '../../util/timeouts.ts';
import type { MemberAccess } from '../context.ts';
import { serviceOf, START_TIMEOUT_MS } from './service.ts';
import type { LocalMember } from './types.ts';

/** Provides the member's own binary, if this host can run it. A copy from an image exists only during the work. */
export async function withOwnBinary<T>(
  { operated }: LocalMember,
  signal: AbortSignal,
  work: (binary: EtcdBinary | undefined) => Promise<T>,
): Promise<T> {
  const probe = async (path: string | undefined): Promise<EtcdBinary | undefined> => {
    const found = path === undefined ? undefined : await findEtcd(path, signal);
    return typeof found === 'string' ? undefined : found;
  };
  if (operated?.image === undefined) return work(await probe(operated?.binary));
  const directory = await mkdtemp(join(await findExecutableParent(), 'etcd-warden-binary-'));
  try {
    const path = join(directory, 'etcd');
    const isCopied = await copyFromDockerImage({ image: operated.image, paths: binaryPathsInImage(operated.launch.binary) }, path, signal);
    return await work(await probe(isCopied ? path : undefined));
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

/**
 * A later release would upgrade the data, so that the member's own etcd could no longer start on it.
 * @param preferred tried before the one on the PATH
 */
export async function findPrivateBinary(
  preferred: string | undefined,
  minor: string,
  signal: AbortSignal,
): Promise<EtcdBinary | undefined> {
  for (const path of new Set([preferred, undefined])) {
    const found = await findEtcd(path, signal);
    if (typeof found !== 'string' && found.minor === minor) return found;
  }
  return undefined;
}

/**
 * etcd runs as the owner of the data, so that its new files have that owner too. That user may be unable to reach the
 * data or the binary by their paths, as below /var/lib/docker, so it gets them as open files.
 */
export async function withPrivateEtcd<T>(
  member: LocalMember,
  binary: EtcdBinary,
  signal: AbortSignal,
  work: (access: MemberAccess) => Promise<T>,
): Promise<T> {
  await refuseUntrustedDataLinks(member);
  const quota = knownQuotaOf(await serviceOf(member).readLaunch(signal));
  const directory = await mkdtemp(join(tmpdir(), 'etcd-warden-check-'));
  const files: FileHandle[] = [];
  try {
    await chmod(directory, 0o711);
    const inherit = async (path: string): Promise<string> => `/proc/self/fd/${FIRST_INHERITED + files.push(await open(path)) - 1}`;
    const dataDir = await inherit(member.dataDir);
    const walDir = member.walDir && (await inherit(member.walDir));
    const path = binary.path.includes('/') ? await inherit(binary.path) : binary.path;
    const { uid, gid, size } = await stat(databaseOf(member));
    const inPlace = { walDir, quota, account: { uid, gid }, descriptors: files.map(({ fd }) => fd) };
    const options = { binary: { ...binary, path }, directory, dataDir, member, databaseBytes: size, inPlace };
    const server = await withTimeout(START_TIMEOUT_MS, signal, (limited) => startServer({ ...options, signal: limited }));
    try {
      return await Promise.race([work({ ...server.access, endpoints: [server.access.endpoints[0]!] }), server.died]);
    } finally {
      await server.stop();
    }
  } finally {
    await Promise.all(files.map((file) => file.close()));
    await rm(directory, { recursive: true, force: true });
  }
}
