/**
 * Computes what a disk may hold after a power loss, from the system calls of a real run.
 *
 * The run is traced with strace. Its calls are replayed on a model of the directory that tracks both what processes see
 * and what is durable. The model assumes only what POSIX guarantees: data is durable after fsync or fdatasync of its
 * file, and a directory entry (created, renamed or removed) after fsync of its directory. Until then each may or may
 * not be on disk, in any combination and regardless of call order. Some file systems guarantee more (the ext4 journal
 * orders directory changes), but not all do, and not with every mount option. Based on T. S. Pillai et al., "All File
 * Systems Are Not Created Equal", OSDI 2014.
 */
import { mkdirSync, readdirSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { basename, dirname, join, normalize } from 'node:path';
import type { Call } from '../strace.ts';

interface FileNode {
  readonly kind: 'file';
  readonly number: number;
  now: Buffer;
  durable: Buffer;
  /** Counts changes, so that states can be compared without comparing their contents. */
  version: number;
  durableVersion: number;
}

interface DirectoryNode {
  readonly kind: 'folder';
  readonly now: Map<string, Node>;
  readonly durable: Map<string, Node>;
  /** The changes since the directory was last synced, in call order. */
  pending: Change[];
}

type Node = FileNode | DirectoryNode;

interface Change {
  readonly name: string;
  /** Undefined if the entry was removed. */
  readonly node: Node | undefined;
  /** The old name in a rename within one directory, which is a single atomic change. */
  readonly leaves?: string | undefined;
}

/** What happened to unsynced data: it was lost, only the file length reached the disk, or it was kept. */
const DATA = ['lost', 'zeros', 'kept'] as const;

/** One possible state of the directory, keyed by relative path. null stands for a subdirectory. */
export interface DiskState {
  /** Equal states of one replay have equal keys. */
  readonly key: string;
  readonly description: string;
  readonly files: ReadonlyMap<string, Buffer | null>;
}

/** With more changes than this, only these combinations are tried: none, all, each alone, and all but each. */
const MAX_EXHAUSTIVE_CHANGES = 7;

/** Models a directory both as processes see it and as the disk holds it. */
export class DiskModel {
  readonly #root: string;
  readonly #tree: DirectoryNode = newDirectory();
  readonly #descriptors = new Map<number, { node: Node; offset: number }>();
  readonly #begun = new Map<number, { node: Node; bytes: Buffer | undefined; version: number; changes: readonly Change[] }>();
  #files = 0;
  /** Whether the process has written to its standard output. */
  reported = false;

  readonly #ignoreSyncOf: Node['kind'] | undefined;

  /**
   * The current contents of `root` are considered durable.
   * @param ignoreSyncOf ignores syncs of this kind of node, to simulate code that omits them
   */
  constructor(root: string, ignoreSyncOf?: Node['kind']) {
    this.#root = realpathSync(root);
    this.#ignoreSyncOf = ignoreSyncOf;
    this.#load(this.#root, this.#tree);
  }

  #load(path: string, directory: DirectoryNode): void {
    for (const entry of readdirSync(path, { withFileTypes: true })) {
      const node: Node = entry.isDirectory() ? newDirectory() : this.#newFile(readFileSync(join(path, entry.name)));
      if (node.kind === 'folder') this.#load(join(path, entry.name), node);
      directory.now.set(entry.name, node);
      directory.durable.set(entry.name, node);
    }
  }

  #newFile(bytes: Buffer): FileNode {
    return { kind: 'file', number: ++this.#files, now: bytes, durable: bytes, version: 0, durableVersion: 0 };
  }

  /** @returns whether the call may have changed what the disk holds */
  apply(call: Call): boolean {
    if (call.name === 'fsync' || call.name === 'fdatasync') return this.#sync(call);
    if (call.name === 'close') return this.#close(call);
    if (call.phase === 'begin' || call.result < 0) return false;
    const { name, numbers, strings, result } = call;
    const [first = Buffer.alloc(0), second = Buffer.alloc(0)] = strings;
    const descriptor = Number(numbers[0]);
    switch (name) {
      case 'open':
      case 'openat':
      case 'creat':
        return this.#open(pathOf(first), name === 'creat' ? 'O_CREAT|O_TRUNC' : numbers.join(','), result);
      case 'write':
      case 'writev':
      case 'pwrite64':
      case 'pwritev':
        return this.#write(call);
      case 'ftruncate':
        return this.#truncate(this.#descriptors.get(descriptor)?.node, Number(numbers[1]));
      case 'mkdir':
      case 'mkdirat':
        return this.#change(pathOf(first), newDirectory());
      case 'link':
      case 'linkat':
        return this.#change(pathOf(second), this.#sourceOf(pathOf(first), pathOf(second)));
      case 'unlink':
      case 'unlinkat':
      case 'rmdir':
        return this.#change(pathOf(first), undefined);
      case 'rename':
      case 'renameat':
      case 'renameat2': {
        const [from, to] = [pathOf(first), pathOf(second)];
        const node = this.#sourceOf(from, to);
        if (dirname(from) === dirname(to)) return this.#change(to, node, basename(from));
        // A rename between two directories is not guaranteed to be atomic on disk.
        const added = this.#change(to, node);
        return this.#change(from, undefined) || added;
      }
      default:
        if (this.#descriptors.has(descriptor) || strings.some((path) => this.#names(pathOf(path)) !== undefined))
          throw new Error(`the replay does not model the system call ${name}`);
        return false;
    }
  }

  #open(path: string, flags: string, descriptor: number): boolean {
    this.#descriptors.delete(descriptor);
    const isOutside = path !== this.#root && this.#names(path) === undefined;
    if (isOutside) return false;
    const created = flags.includes('O_CREAT') && this.#find(path) === undefined;
    const node = created ? this.#newFile(Buffer.alloc(0)) : this.#require(path);
    this.#descriptors.set(descriptor, { node, offset: 0 });
    if (created) return this.#change(path, node);
    return flags.includes('O_TRUNC') && this.#truncate(node, 0);
  }

  /** Linux releases the descriptor early, and even if close fails. Another thread may get it before close returns. */
  #close({ phase, numbers }: Call): boolean {
    if (phase === 'begin') this.#descriptors.delete(Number(numbers[0]));
    return false;
  }

  #write({ name, numbers, strings, result }: Call): boolean {
    const descriptor = Number(numbers[0]);
    if (descriptor === 1) this.reported = true;
    const open = this.#descriptors.get(descriptor);
    if (open?.node.kind !== 'file') return descriptor === 1;
    const offset = name.startsWith('p') ? Number(numbers.at(-1)) : open.offset;
    // A full disk may accept only part of the write.
    const bytes = Buffer.concat(strings).subarray(0, result);
    const { node } = open;
    const next = Buffer.alloc(Math.max(node.now.length, offset + bytes.length));
    node.now.copy(next);
    bytes.copy(next, offset);
    node.now = next;
    node.version++;
    if (!name.startsWith('p')) open.offset += bytes.length;
    return true;
  }

  #truncate(node: Node | undefined, length: number): boolean {
    if (node?.kind !== 'file') return false;
    const next = Buffer.alloc(length);
    node.now.copy(next);
    node.now = next;
    node.version++;
    return true;
  }

  /** A sync covers the state at its start, and takes effect when it returns. */
  #sync({ phase, id, numbers, result }: Call): boolean {
    if (phase === 'begin') {
      const node = this.#descriptors.get(Number(numbers[0]))?.node;
      if (node?.kind === 'file') this.#begun.set(id, { node, bytes: node.now, version: node.version, changes: [] });
      else if (node !== undefined) this.#begun.set(id, { node, bytes: undefined, version: 0, changes: [...node.pending] });
      return false;
    }
    const begun = this.#begun.get(id);
    this.#begun.delete(id);
    if (begun === undefined || result < 0) return false;
    const { node, bytes, version, changes } = begun;
    if (node.kind === this.#ignoreSyncOf) return false;
    if (node.kind === 'file') {
      if (version < node.durableVersion) return false;
      node.durable = bytes!;
      node.durableVersion = version;
    } else {
      // A sync that started later may have returned already.
      const stillPending = changes.filter((change) => node.pending.includes(change));
      for (const change of stillPending) put(node.durable, change);
      node.pending = node.pending.filter((change) => !changes.includes(change));
    }
    return true;
  }

  #change(path: string, node: Node | undefined, leaves?: string): boolean {
    const names = this.#names(path);
    const parent = names === undefined ? undefined : this.#require(dirname(path));
    if (parent?.kind !== 'folder') return false;
    const change = { name: names!.at(-1)!, node, leaves };
    put(parent.now, change);
    parent.pending.push(change);
    return true;
  }

  /** Returns what a link or a rename puts at `to`, or undefined if that is outside the root. */
  #sourceOf(from: string, to: string): Node | undefined {
    return this.#names(to) === undefined ? undefined : this.#require(from);
  }

  /** To skip a call on an unknown path would make a gap in the replay look like lost data. */
  #require(path: string): Node {
    const node = this.#find(path);
    if (node === undefined) throw new Error(`the replay does not know ${path}, but a system call on it succeeded`);
    return node;
  }

  #find(path: string): Node | undefined {
    let node: Node | undefined = this.#tree;
    for (const name of this.#names(path) ?? (path === this.#root ? [] : ['']))
      node = node?.kind === 'folder' ? node.now.get(name) : undefined;
    return node;
  }

  /** Returns undefined for a path outside the root. */
  #names(path: string): string[] | undefined {
    return path.startsWith(`${this.#root}/`) ? path.slice(this.#root.length + 1).split('/') : undefined;
  }

  /** Yields every state that the disk might hold after a power loss now. */
  *afterPowerLoss(): Generator<DiskState> {
    const pending = [...pendingIn(this.#tree)];
    for (const chosen of choices(pending)) {
      for (const data of DATA) {
        const files = new Map<string, Buffer | null>();
        const keys: string[] = [];
        collect(this.#tree, '', { chosen: new Set(chosen), data, files, keys });
        const names = chosen.map(({ name, node }) => `${node === undefined ? '-' : '+'}${name}`).join(' ');
        yield {
          key: keys.join('\n'),
          description: `unsynced bytes ${data}, of ${pending.length} unsynced names: ${names || 'none'}`,
          files,
        };
      }
    }
  }
}

/** Writes a state to an empty directory. */
export function materialize(state: DiskState, directory: string): void {
  rmSync(directory, { recursive: true, force: true });
  mkdirSync(directory, { recursive: true });
  for (const [path, bytes] of state.files) {
    if (bytes === null) mkdirSync(join(directory, path));
    else writeFileSync(join(directory, path), bytes);
  }
}

function pathOf(argument: Buffer): string {
  return normalize(argument.toString()).replace(/\/$/, '');
}

function newDirectory(): DirectoryNode {
  return { kind: 'folder', now: new Map(), durable: new Map(), pending: [] };
}

function put(entries: Map<string, Node>, { name, node, leaves }: Change): void {
  if (leaves !== undefined) entries.delete(leaves);
  if (node === undefined) entries.delete(name);
  else entries.set(name, node);
}

/** Includes directories whose own entry is not durable, because that entry may reach the disk independently. */
function* pendingIn(directory: DirectoryNode, seen = new Set<Node>()): Generator<Change> {
  if (seen.has(directory)) return;
  seen.add(directory);
  yield* directory.pending;
  for (const node of [...directory.durable.values(), ...directory.now.values()]) if (node.kind === 'folder') yield* pendingIn(node, seen);
}

function* choices(pending: readonly Change[]): Generator<Change[]> {
  if (pending.length <= MAX_EXHAUSTIVE_CHANGES) {
    for (let bits = 0; bits < 2 ** pending.length; bits++) yield pending.filter((_, index) => (bits >> index) % 2 === 1);
    return;
  }
  yield [];
  yield [...pending];
  for (const one of pending) {
    yield [one];
    yield pending.filter((other) => other !== one);
  }
}

interface CollectContext {
  readonly chosen: ReadonlySet<Change>;
  readonly data: (typeof DATA)[number];
  readonly files: Map<string, Buffer | null>;
  readonly keys: string[];
}

function collect(directory: DirectoryNode, below: string, into: CollectContext): void {
  const entries = new Map(directory.durable);
  for (const change of directory.pending) if (into.chosen.has(change)) put(entries, change);
  for (const [name, node] of [...entries].sort(([a], [b]) => (a < b ? -1 : 1))) {
    const path = below + name;
    if (node.kind === 'folder') {
      into.files.set(path, null);
      into.keys.push(`${path}/`);
      collect(node, `${path}/`, into);
    } else {
      const synced = into.data === 'lost' || node.version === node.durableVersion;
      into.files.set(path, synced ? node.durable : into.data === 'kept' ? node.now : zeroed(node));
      into.keys.push(`${path} ${node.number}.${synced ? node.durableVersion : `${node.version}${into.data}`}`);
    }
  }
}

/** Returns the file at its current length, with zeros in place of unsynced data. */
function zeroed({ now, durable }: FileNode): Buffer {
  const bytes = Buffer.alloc(now.length);
  durable.copy(bytes);
  return bytes;
}
