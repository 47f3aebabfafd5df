/** What can happen to the store `other`. */
import { join } from 'node:path';
import type { Site } from './site.ts';

export interface Fault {
  /** `away`: the store cannot be listed. `unwritable`: it can be read. */
  readonly effect: 'away' | 'unwritable';
  /** The store is a bucket with this behavior, instead of a share. */
  readonly bucket?: 'refuses' | 'hangs';
  /** The fault begins once a spool exists, so it applies only to commands that stream a snapshot. */
  readonly isDuringWrite?: true;
  inject?(site: Site): Promise<void>;
}

const hang = ({ namespace, mountPoint }: Site): Promise<void> => namespace.hang(mountPoint);
const unmount = ({ namespace, mountPoint }: Site): Promise<void> => namespace.run('umount', '--lazy', mountPoint);

/** Runs the script until it fails for lack of space. Its first argument is a path on the share. */
function exhaust(script: string): (site: Site) => Promise<void> {
  return ({ namespace, mountPoint }) => namespace.run('bash', '-c', `! { ${script}; } 2>/dev/null`, 'bash', join(mountPoint, 'ballast'));
}

export const FAULTS = {
  unmounted: { effect: 'away', inject: unmount },
  hung: { effect: 'away', inject: hang },
  'withdrawn during a write': { effect: 'away', isDuringWrite: true, inject: unmount },
  'hung during a write': { effect: 'away', isDuringWrite: true, inject: hang },
  full: { effect: 'unwritable', inject: exhaust('cat /dev/zero >"$1"') },
  // As under a quota, the share reports free space, and only a write fails.
  'out of inodes': {
    effect: 'unwritable',
    async inject(site) {
      await site.namespace.run('mount', '-o', 'remount,nr_inodes=100', site.mountPoint);
      await exhaust('for n in {1..100}; do : >"$1$n" || break; done; : >"$1"')(site);
    },
  },
  'read-only': { effect: 'unwritable', inject: ({ namespace, mountPoint }) => namespace.run('mount', '-o', 'remount,ro', mountPoint) },
  'a bucket that refuses': { effect: 'away', bucket: 'refuses' },
  'a bucket that hangs': { effect: 'away', bucket: 'hangs' },
} as const satisfies Record<string, Fault>;

export type FaultName = keyof typeof FAULTS;
