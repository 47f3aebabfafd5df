/** Prepares containers. Each runs as the user that the pod specifies, in a root directory with only what the image and the pod provide. */
import { chmodSync, existsSync, mkdirSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { command as shellLine, quote } from '../../../src/util/quote.ts';
import { resolveEnvironment, expand } from './environment.ts';
import { CHROOT, type Image } from './images.ts';
import { IS_ROOT, type Sandbox } from './network.ts';
import type { ContainerSpec, Objects, Pod } from './types.ts';

export interface Container {
  readonly name: string;
  /** The command prefix that runs a command in the container. */
  readonly enter: readonly string[];
  /** The command of the container's first process. */
  readonly command: readonly string[];
}

export interface ContainerContext {
  readonly sandbox: Sandbox;
  /** This container's directory for files that only the test sees. */
  readonly directory: string;
  readonly hosts: string;
  readonly volumes: ReadonlyMap<string, string>;
  readonly objects: Objects;
}

const PATH = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';

/** Runs in the container's mount namespace. An unprivileged user may not drop nosuid and nodev. */
const SETUP_SCRIPT = `
lock() { mount -o remount,bind,ro,nosuid,nodev "$1"; }
put() {
  if [ -d "$1" ]; then mkdir -p "$root$2"; else mkdir -p "$root\${2%/*}"; [ -e "$root$2" ] || : > "$root$2"; fi
  mount --bind "$1" "$root$2"
}
mount --bind "$root" "$root"
mkdir -p "$root/proc"
mount -t proc proc "$root/proc"`;

export async function prepareContainer(
  pod: Pod,
  spec: ContainerSpec,
  image: Image,
  { sandbox, directory, hosts, volumes, objects }: ContainerContext,
): Promise<Container> {
  const hostname = pod.spec.hostname ?? pod.metadata.name;
  // Container engines use this home directory for a user without an entry in /etc/passwd.
  const variables = { PATH, HOME: '/', HOSTNAME: hostname, ...(await resolveEnvironment(spec, pod, sandbox.ip, objects)) };
  const { runAsUser = image.user, runAsGroup, fsGroup, supplementalGroups = [], readOnlyRootFilesystem } = securityOf(pod, spec);
  const group = runAsGroup ?? (runAsUser === image.user ? image.user : 0);
  const groups = [...supplementalGroups, ...(fsGroup === undefined ? [] : [fsGroup])];
  // Without root, there is only one user.
  const identity = IS_ROOT ? [`--userspec=${runAsUser}:${group}`, `--groups=${groups.join(',')}`] : [];

  mkdirSync(directory, { recursive: true });
  const message = join(directory, 'termination-log');
  writeFileSync(message, '');
  chmodSync(message, 0o666);
  const mounts = (spec.volumeMounts ?? []).flatMap(({ name, mountPath, subPath = '', readOnly = false }) => {
    const volume = volumes.get(name);
    if (volume === undefined) throw new Error(`the container ${spec.name} mounts ${name}, which is not a volume of ${pod.metadata.name}`);
    const source = join(volume, subPath);
    if (!existsSync(source)) {
      mkdirSync(source, { recursive: true });
      chmodSync(source, statSync(volume).mode);
    }
    return [shellLine('put', source, mountPath), ...(readOnly ? [`lock "$root"${shellLine(mountPath)}`] : [])];
  });
  const script = [
    `root=${quote(image.root)}`,
    SETUP_SCRIPT,
    shellLine('put', hosts, '/etc/hosts'),
    shellLine('put', message, '/dev/termination-log'),
    ...mounts,
    ...(readOnlyRootFilesystem === true ? ['lock "$root"'] : []),
    // The container's PATH applies only inside the container.
    'unshare=$(command -v unshare)',
    `exec env -i ${shellLine(...Object.entries(variables).map(([name, value]) => `${name}=${value}`))} \\`,
    `  "$unshare" --root="$root" ${shellLine(`--wd=${spec.workingDir ?? image.workdir}`, CHROOT, '--skip-chdir', ...identity, '/')} "$@"`,
  ];
  const file = join(directory, 'enter');
  writeFileSync(file, `${script.join('\n')}\n`, { mode: 0o600 });
  const entrypoint = spec.command ?? image.entrypoint;
  const args = spec.args ?? (spec.command === undefined ? image.cmd : []);
  return {
    name: spec.name,
    enter: [...sandbox.enter, 'unshare', '--mount', 'sh', '-e', file],
    command: [...entrypoint, ...args].map((arg) => expand(arg, variables)),
  };
}

/** The container's security context overrides the pod's. */
function securityOf({ spec }: Pod, container: ContainerSpec): NonNullable<Pod['spec']['securityContext']> {
  return { ...spec.securityContext, ...container.securityContext };
}
