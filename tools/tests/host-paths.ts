/** The paths of etcd-warden, etcd and Kubernetes on the host that runs the tests. No test may change them. */
import { spawnSync } from 'node:child_process';
import { existsSync, type FSWatcher, readdirSync, statSync, watch } from 'node:fs';
import { access } from 'node:fs/promises';
import { homedir } from 'node:os';
import { join } from 'node:path';

const PARENTS = [
  '/etc',
  '/etc/default',
  '/etc/systemd/system',
  '/run',
  '/var/backups',
  '/var/lib',
  '/var/lib/private',
  join(homedir(), '.local/state'),
];
const GUARDED_NAME = /^(?:etcd|kubernetes$|kubelet$|credstore)/;

function listHostPaths(): string[] {
  return PARENTS.flatMap((parent) => {
    const names = attempt(() => readdirSync(parent)) ?? [];
    return names.filter((name) => GUARDED_NAME.test(name)).map((name) => join(parent, name));
  });
}

/**
 * Also notices other processes, and a file that is removed again. A mount namespace with its own copies is not noticed.
 * @returns a function that ends the watch, and returns the paths that have changed
 */
export function watchHostPaths(): () => Promise<string[]> {
  const before = listHostPaths();
  const changed = new Set<string>();
  function watchIn(directory: string, { recursive, names }: { recursive: boolean; names: RegExp }): FSWatcher | undefined {
    const note = (_event: string, name: string | null): unknown => name !== null && names.test(name) && changed.add(join(directory, name));
    return attempt(() => watch(directory, { persistent: false, recursive }, note).on('error', () => undefined));
  }
  // The host's own etcd and kubelet keep writing to their directories.
  const own = before.filter((path) => path.includes('/etcd-warden') && isDirectory(path));
  const watchers = [
    ...PARENTS.map((parent) => watchIn(parent, { recursive: false, names: GUARDED_NAME })),
    ...own.map((directory) => watchIn(directory, { recursive: true, names: /^/ })),
  ];
  return async () => {
    // Each call takes a turn of the event loop, which delivers the last events.
    for (const _turn of [1, 2]) await access('/');
    for (const watcher of watchers) watcher?.close();
    // A parent that did not exist had no watcher.
    const created = listHostPaths().filter((path) => !before.includes(path));
    return [...new Set([...changed, ...created])];
  };
}

/**
 * Hides an installation on this host from root's tests, which could otherwise read its configuration or change its data.
 * @returns the words that precede a command; none if there is nothing to hide, or this user cannot mount
 */
export function hidingPrefix(): string[] {
  const directories = listHostPaths().filter(isDirectory);
  if (directories.length === 0 || process.getuid?.() !== 0) return [];
  const script = 'while [ "$1" != -- ]; do mount -t tmpfs -o mode=755 hidden "$1" || exit; shift; done; shift; exec "$@"';
  const args = ['--mount', 'sh', '-c', script, 'sh', ...directories, '--'];
  return spawnSync('unshare', [...args, 'true']).status === 0 ? ['unshare', ...args] : [];
}

function isDirectory(path: string): boolean {
  return existsSync(path) && statSync(path).isDirectory();
}

/** Other users may not read some of these directories, and cannot change them either. */
function attempt<T>(work: () => T): T | undefined {
  try {
    return work();
  } catch {
    return undefined;
  }
}
