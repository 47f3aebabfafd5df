/** Explains host files that the service or a pod does not see as root does. Pure. */
import { isHiddenFromService, isInHome, type Sandbox } from '../../platform/sandbox.ts';
import { isWithin, type Mount } from '../../util/mounts.ts';

/** Returns how to give access to a file after this error, if the sandbox can be its cause. */
export function accessAdviceOf(path: string, errno: string | undefined, sandbox: Sandbox | undefined): string | undefined {
  const isMissing = errno === 'ENOENT';
  const isDenied = errno === 'EACCES';
  if (sandbox === 'pod' && isMissing)
    return `${path} of the node must be mounted into the pod: the Helm chart mounts the control plane's directories with controlPlane.backupFiles=true, and others with volumes and volumeMounts`;
  if (sandbox !== 'service') return undefined;
  if (isHiddenFromService(path) && (isMissing || isDenied)) {
    const directives = isInHome(path) ? 'ProtectHome=tmpfs and BindReadOnlyPaths=' : 'BindReadOnlyPaths=';
    return `the service sees this directory only with ${directives} (docs/install.md#systemd-service)`;
  }
  return isDenied ? 'the service needs the drop-in for backup.files (docs/install.md#systemd-service)' : undefined;
}

/** Returns the mounts that still show a file or directory that the host has since replaced or deleted. */
export function staleMountsOf(paths: readonly string[], mounts: readonly Mount[]): string[] {
  const stale = mounts.filter(({ isDeleted }) => isDeleted).map(({ path }) => path);
  return stale.filter((mount) => paths.some((path) => isWithin(path, mount) || isWithin(mount, path)));
}
