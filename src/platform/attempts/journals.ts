/** Locates the journals of `recover`, and reads from them what other commands must know. Only root may read them. */
import { once } from 'node:events';
import { readdir, readFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { join } from 'node:path';
import { resolveLinks } from '../../data-dir/paths.ts';
import { listNames } from '../../data-dir/set-aside.ts';
import { command } from '../../util/quote.ts';
import { succeeds } from '../../util/waiting.ts';

export const JOURNAL_DIRECTORY = '/var/lib/etcd-warden-recover';
/** The name of a journal that a later run has replaced, in the directory of its stamp. */
export const RETIRED_JOURNAL = 'journal.json';

/** The fields that other commands read. Older journals lack some of the optional ones. */
export interface JournalHead {
  readonly stamp: string;
  readonly state: 'running' | 'finished' | 'undoing' | 'undone';
  readonly done: readonly string[];
  readonly wasStopped?: boolean;
  /** The ID of the new cluster. It is set before any data is moved. */
  readonly successor?: string;
  readonly mayHaveServed?: boolean;
  readonly member: {
    readonly platform: string;
    readonly unit: string;
    readonly name: string;
    readonly dataDir: string;
    readonly peerUrls: readonly string[];
    readonly localUrl: string;
    readonly clientUrl: string;
    readonly hasData?: boolean;
    /** The units of the control plane, and those that stop with etcd. */
    readonly units?: readonly string[];
    readonly dependents?: readonly string[];
  };
  /** The flags for the stores and the connection. Older journals lack them. */
  readonly flags?: readonly string[];
  /** `named` is quoted for a shell. */
  readonly rebuild?: { readonly named: string };
  readonly joining?: { readonly host: string };
}

export interface OpenJournal extends JournalHead {
  /** A `recover` process holds the lock of this member. */
  readonly isLocked: boolean;
}

export interface OpenJournals {
  /** The runs that have not ended. Some may have changed nothing yet. */
  readonly open: readonly OpenJournal[];
  /** The paths that exist but cannot be read. */
  readonly unreadable: readonly string[];
  /** The restart policy of a container may be suspended. */
  readonly hasHolds?: boolean;
}

/** Never rejects. */
export async function readOpenJournals(directory = JOURNAL_DIRECTORY): Promise<OpenJournals> {
  const names = await readdir(directory).catch(({ code }: NodeJS.ErrnoException) => (code === 'ENOENT' ? [] : undefined));
  if (names === undefined) return { open: [], unreadable: [directory] };
  const [open, unreadable]: [OpenJournal[], string[]] = [[], []];
  for (const path of names.filter((name) => name.endsWith('.json')).map((name) => join(directory, name))) {
    const head = await readHead(path);
    if (head === undefined) unreadable.push(path);
    else if (isOpen(head)) open.push(await withLockState(head, path));
  }
  return { open, unreadable, ...(names.some((name) => name.endsWith('.hold')) && { hasHolds: true }) };
}

/** Returns the journals of one data directory, including the retired ones. Never rejects. */
export async function readJournalsOf(
  dataDir: string,
  directory = JOURNAL_DIRECTORY,
): Promise<{ readonly all: readonly JournalHead[]; readonly unfinished: OpenJournal | undefined }> {
  const real = await resolveLinks(dataDir);
  const all: JournalHead[] = [];
  let unfinished: OpenJournal | undefined;
  for (const name of await listNames(directory)) {
    const isRetired = !name.endsWith('.json');
    const path = isRetired ? join(directory, name, RETIRED_JOURNAL) : join(directory, name);
    const head = await readHead(path);
    if (typeof head?.member.dataDir !== 'string' || (await resolveLinks(head.member.dataDir)) !== real) continue;
    all.push(head);
    if (!isRetired && isOpen(head)) unfinished = await withLockState(head, path);
  }
  return { all, unfinished };
}

export function journalPathOf({ platform, unit }: Pick<JournalHead['member'], 'platform' | 'unit'>): string {
  return join(JOURNAL_DIRECTORY, `${platform}-${encodeURIComponent(unit)}.json`);
}

/** @throws if the file cannot be read, or is not JSON */
export async function readJournalFile(path: string): Promise<unknown> {
  return JSON.parse(await readFile(path, 'utf8'));
}

/** Whether the run has done more than wait for other hosts. Pure. */
export function hasBegun({ state, done, wasStopped }: JournalHead): boolean {
  return state === 'undoing' || wasStopped === true || done.some((step) => step !== 'stop-others');
}

export function resumeCommandOf({ rebuild, joining, flags = [] }: JournalHead): string {
  const recover = command('etcd-warden', 'recover', ...(joining === undefined ? [] : ['--join', joining.host]));
  return [recover, rebuild?.named, command(...flags)].filter(Boolean).join(' ');
}

export function undoCommandOf({ flags = [] }: JournalHead): string {
  return command('etcd-warden', 'recover', '--undo', ...flags);
}

function isOpen({ state }: JournalHead): boolean {
  return state === 'running' || state === 'undoing';
}

async function withLockState(head: JournalHead, path: string): Promise<OpenJournal> {
  return { ...head, isLocked: await isSocketListening(path.replace(/\.json$/, '.lock')) };
}

async function readHead(path: string): Promise<JournalHead | undefined> {
  try {
    const head = (await readJournalFile(path)) as JournalHead;
    return Array.isArray(head.done) && Array.isArray(head.member.peerUrls) ? head : undefined;
  } catch {
    return undefined;
  }
}

export async function isSocketListening(path: string): Promise<boolean> {
  const socket = connect(path);
  return succeeds(once(socket, 'connect')).finally(() => socket.destroy());
}
