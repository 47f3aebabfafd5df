/** Reads the mount table. A mount point cannot be replaced by a rename, and /proc/locks shows the device of the mount. */
import { readFile } from 'node:fs/promises';

export interface Mount {
  readonly path: string;
  /** The device in the format of /proc/locks, `fd:01`: both parts in hex with at least two digits. */
  readonly device: string;
  /** The directory of the file system that is mounted. It is `/` except for bind mounts and subvolumes. */
  readonly source: string;
  /** The file system type, such as `ext4`. */
  readonly type: string;
  /** Set for a bind-mounted file whose source was deleted. */
  readonly isDeleted?: true;
  /** Set if a new binary cannot be written or run there: the mount is `ro` or `noexec`. */
  readonly rejectsBinaries?: true;
  /** Set for FUSE without `allow_other`. Only the user who has mounted it has access, whatever the modes say. */
  readonly deniesOtherUsers?: true;
}

const FUSE_TYPES = /^fuse(?:blk)?(?:\..*)?$/;

export async function readMounts(file = '/proc/self/mountinfo'): Promise<readonly Mount[]> {
  return parseMounts(await readFile(file, 'utf8').catch(() => ''));
}

/**
 * The third field is major:minor. The fourth is the source, which ends in `//deleted` after a deletion. The fifth is
 * the path, with special characters in octal. The sixth has the options. The field after `-` is the type, and the
 * last one has the options of the file system. See proc(5).
 */
export function parseMounts(text: string): readonly Mount[] {
  return text.split('\n').flatMap((line) => {
    const [, , device, source, path, ...rest] = line.split(' ');
    const numbers = /^(\d+):(\d+)$/.exec(device ?? '');
    if (numbers === null || path === undefined) return [];
    const type = rest[rest.indexOf('-') + 1] ?? '';
    const ownOptions = rest.at(-1)?.split(',') ?? [];
    const deniesOtherUsers = FUSE_TYPES.test(type) && !ownOptions.includes('allow_other');
    return [
      {
        path: unescapeMountPath(path),
        source: unescapeMountPath(source),
        device: formatDevice(Number(numbers[1]), Number(numbers[2])),
        type,
        ...(source?.endsWith('//deleted') === true ? { isDeleted: true as const } : {}),
        ...(/(?:^|,)(?:ro|noexec)(?:,|$)/.test(rest[0] ?? '') ? { rejectsBinaries: true as const } : {}),
        ...(deniesOtherUsers ? { deniesOtherUsers } : {}),
      },
    ];
  });
}

export function unescapeMountPath(text = ''): string {
  return text.replace(/\\([0-7]{3})/g, (_, digits: string) => String.fromCharCode(Number.parseInt(digits, 8)));
}

export function formatDevice(major: number, minor: number): string {
  return `${major.toString(16).padStart(2, '0')}:${minor.toString(16).padStart(2, '0')}`;
}

/** Splits the number as glibc's gnu_dev_major and gnu_dev_minor do. */
export function deviceOf(dev: number): string {
  const bits = BigInt(dev);
  const major = ((bits >> 8n) & 0xfffn) | ((bits >> 32n) & ~0xfffn);
  const minor = (bits & 0xffn) | ((bits >> 12n) & ~0xffn);
  return formatDevice(Number(major), Number(minor & 0xffffffffn));
}

/** If several mounts have the same path, the last one wins, because it hides the others. */
export function mountOf(path: string, mounts: readonly Mount[]): Mount | undefined {
  return mounts
    .filter((mount) => isWithin(path, mount.path))
    .reduce<Mount | undefined>((best, each) => (best === undefined || each.path.length >= best.path.length ? each : best), undefined);
}

/**
 * A mount inside a directory moves along when the directory is renamed. After the next boot it returns to its old path,
 * where its old data hides the new data.
 */
export function mountIn(directory: string, mounts: readonly Mount[]): string | undefined {
  return mounts.find(({ path }) => isWithin(path, directory))?.path;
}

/** Whether `path` is `directory` or is below it. Both must be absolute and free of symlinks. */
export function isWithin(path: string, directory: string): boolean {
  return path === directory || path.startsWith(directory === '/' ? '/' : `${directory}/`);
}

/** These wait for a server. A lookup below `autofs` waits for its mount. */
const SHARE_TYPES = /^(?:nfs4?|cifs|smb3|ceph|9p|afs|lustre|gpfs|beegfs|pvfs2|virtiofs|autofs)$/;

export function isShare(mount: Mount | undefined): boolean {
  return mount !== undefined && (SHARE_TYPES.test(mount.type) || FUSE_TYPES.test(mount.type));
}
