/** Explains host files that the service or a pod does not see as root does. Pure. */
import { dirname, join, relative } from 'node:path';
import { isSandboxMount } from '../../data-dir/disk.ts';
import { isHiddenFromService, isInHome, type Sandbox } from '../../platform/sandbox.ts';
import { isWithin, type Mount, mountOf } from '../../util/mounts.ts';

/** Returns how to give access to a file after this error, if the sandbox can be its cause. */
export function accessAdviceOf(path: string, errno: string | undefined, sandbox: Sandbox | undefined): string | undefined {
  const isMissing = errno === 'ENOENT';
  const isDenied = errno === 'EACCES';
  if (sandbox === 'pod' && isMissing)
    return `${path} of the node must be mounted into the pod: the Helm chart mounts the control plane's directories with controlPlane.backupFiles=true, and others with volumes and volumeMounts`;
  if (sandbox !== 'service') return undefined;
  if (isHiddenFromService(path) && (isMissing || isDenied)) {
    const directives = isInHome(path) ? 'ProtectHome=tmpfs and BindReadOnlyPaths=' : 'BindReadOnlyPaths=';
    return `the service sees this path only with ${directives}, and needs a restart if the path is new (docs/reference/systemd.md#drop-ins)`;
  }
  return isDenied ? 'the service needs the drop-in for backup.files (docs/reference/systemd.md#drop-ins)' : undefined;
}

/** Returns the mounts that still show a file or directory that the host has since replaced or deleted. */
export function staleMountsOf(paths: readonly string[], mounts: readonly Mount[]): string[] {
  const stale = mounts.filter(({ isDeleted }) => isDeleted).map(({ path }) => path);
  return stale.filter((mount) => overlaps(mount, paths));
}

/**
 * Returns the service's mounts whose source has another path on the host. A mount follows a file that is moved aside, and
 * keeps the target that a symbolic link had at the start.
 */
export function movedMountsOf(paths: readonly string[], mounts: readonly Mount[], hostMounts: readonly Mount[]): string[] {
  const binds = mounts.filter(({ path, isDeleted }) => isHiddenFromService(dirname(path)) && isDeleted !== true);
  const uncovered = binds.filter((mount) => mountOf(mount.path, mounts) === mount);
  const moved = uncovered.filter((mount) => isSandboxMount(mount, hostMounts)).map(({ path }) => path);
  return moved.filter((mount) => overlaps(mount, paths));
}

/**
 * Whether a moved mount may be a symbolic link, which no restart changes. The service also sees a link's target at its
 * own path, because `init` mounts it. It does not see a file that was moved aside in a hidden directory.
 */
export function mayBeLink(path: string, mounts: readonly Mount[], hostMounts: readonly Mount[]): boolean {
  const own = mountOf(path, mounts);
  const ofHost = mountOf(path, hostMounts);
  if (own === undefined || ofHost === undefined) return true;
  const isOnSameMount = own.device === ofHost.device && isWithin(own.source, ofHost.source);
  if (!isOnSameMount) return true;
  const sourcePath = join(ofHost.path, relative(ofHost.source, own.source));
  return !isSandboxMount(mountOf(sourcePath, mounts), hostMounts);
}

function overlaps(mount: string, paths: readonly string[]): boolean {
  return paths.some((path) => isWithin(path, mount) || isWithin(mount, path));
}
