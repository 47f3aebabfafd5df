/** Says whether this process runs in our container image, and words the advice for that case. */
import { tmpdir } from 'node:os';
import { resolve } from 'node:path';
import { isWithin, type Mount, mountOf, readMounts } from './mounts.ts';
import { tracePath } from './path-trace.ts';

export const COMPOSE_TUTORIAL = 'docs/tutorials/compose.md';

/** A container's UIDs then differ from the host's, so a `chown` on the host gives the files to another user. */
export const ROOTLESS_NOTE =
  'Under rootless Docker, UIDs differ on the host: run `busybox chown` in a container of this image with --user 0 instead';

/** The Dockerfile sets this variable. Other containers may be whole hosts, whose files last. */
export function isInImage(env: NodeJS.ProcessEnv): boolean {
  return env['ETCD_WARDEN_IN_IMAGE'] === '1';
}

/** Whether this is our image, or any image in a pod. */
export function isInContainer(env: NodeJS.ProcessEnv): boolean {
  return isInImage(env) || (env['KUBERNETES_SERVICE_HOST'] ?? '') !== '';
}

/** Whether this is our image outside Kubernetes, as under Docker or Podman. */
export function isStandaloneContainer(env: NodeJS.ProcessEnv = process.env): boolean {
  return isInImage(env) && (env['KUBERNETES_SERVICE_HOST'] ?? '') === '';
}

/** Whether this is our image in Kubernetes. It has no systemd, and the chart makes its root file system read-only. */
export function isImageInPod(env: NodeJS.ProcessEnv = process.env): boolean {
  return isInImage(env) && !isStandaloneContainer(env);
}

/** Returns the hint for a restore that lacks permissions. Undefined outside a standalone container, and for root. */
export function rootContainerHint(): string | undefined {
  const uid = process.geteuid?.() ?? 0;
  if (uid === 0 || !isStandaloneContainer()) return undefined;
  return `this container runs as UID ${uid}: restore in one with \`user: '0'\` (--user 0) and etcd's volume, as in ${COMPOSE_TUTORIAL}`;
}

/**
 * Whether the files in a directory disappear with the container. Always false outside our image.
 * @param directory need not exist yet
 * @param mounts replaces the mount table in tests
 */
export async function isOnNoVolume(directory: string, env = process.env, mounts?: readonly Mount[]): Promise<boolean> {
  return isInImage(env) && isOnMount(directory, (mount) => isEphemeral(mount, env), mounts);
}

/** Whether the files in a directory disappear with the pod. Its parameters are those of {@link isOnNoVolume}. */
export async function isOnEmptyDir(directory: string, env = process.env, mounts?: readonly Mount[]): Promise<boolean> {
  return isImageInPod(env) && isOnMount(directory, isEmptyDir, mounts);
}

/** The chart's `sizeLimit` for /tmp, its smallest. A container cannot see the limit of a volume. */
export const SMALLEST_EMPTY_DIR_BYTES = 64 * 2 ** 20;
/** The chart gives the state directory 8 GiB, which backups need too. */
const SPARE_EMPTY_DIR_BYTES = 2 ** 30;

/**
 * The bytes that optional files may take in a directory. An emptyDir shows the free space of the node, but the kubelet
 * evicts the pod at its `sizeLimit`. Its parameters are those of {@link isOnNoVolume}.
 */
export async function findSpareBytes(directory: string, env = process.env, mounts?: readonly Mount[]): Promise<number> {
  if (!(await isOnEmptyDir(directory, env, mounts))) return Infinity;
  return isWithin(resolve(directory), tmpdir()) ? SMALLEST_EMPTY_DIR_BYTES / 2 : SPARE_EMPTY_DIR_BYTES;
}

async function isOnMount(directory: string, matches: (mount: Mount | undefined) => boolean, mounts?: readonly Mount[]): Promise<boolean> {
  const table = mounts ?? (await readMounts());
  // A volume may be a hung network share, so it is not touched. Any other path may be a link to a volume.
  return matches(mountOf(resolve(directory), table)) && matches(mountOf((await tracePath(directory, table)).resolved, table));
}

/** The kubelet binds a directory of its own. With `medium: Memory`, it mounts a tmpfs. */
function isEmptyDir(mount: Mount | undefined): boolean {
  if (mount === undefined) return false;
  const isInMemory = mount.type === 'tmpfs' && mount.source === '/';
  return isInMemory || mount.source.includes('/volumes/kubernetes.io~empty-dir/');
}

function isEphemeral(mount: Mount | undefined, env: NodeJS.ProcessEnv): boolean {
  // In a pod, a tmpfs is a volume that outlasts the container.
  const isOwnTmpfs = mount?.type === 'tmpfs' && mount.source === '/' && isStandaloneContainer(env);
  return mount?.path === '/' || isOwnTmpfs;
}

// Advice for our image in a pod, which has no systemd, no kernel log and no tar, and writes only to its volumes.

export const READ_ONLY_POD_HINT =
  'a pod can write only to volumes that are mounted read-write (`volumes` and `volumeMounts` in the Helm chart). If this path is on one, check its disk on the node';

export const COPY_OUT_HINT =
  'to copy a backup out of a pod, export it to `-`: `kubectl -n NAMESPACE exec POD -c etcd-warden -- etcd-warden export ID - > snapshot.db`';

/** The chart mounts a Secret as the credentials directory. */
export function secretKeyHint(credential: string): string {
  return `add the key ${credential} to the pod's Secret (existingSecret in the Helm chart)`;
}
