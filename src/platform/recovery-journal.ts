/** Locates the journals of `recover`, and reads from them what other commands must know. Only root may read them. */
import { once } from 'node:events';
import { readdir, readFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { join } from 'node:path';
import { succeeds } from '../util/waiting.ts';

export const JOURNAL_DIRECTORY = '/var/lib/etcd-warden-recover';

/** The fields that every release writes. */
export interface JournalHead {
  readonly stamp: string;
  readonly state: 'running' | 'finished' | 'undoing' | 'undone';
  readonly done: readonly string[];
  readonly wasStopped?: boolean;
  readonly member: {
    readonly platform: string;
    readonly unit: string;
    readonly name: string;
    readonly peerUrls: readonly string[];
    readonly localUrl: string;
    readonly clientUrl: string;
  };
  /** The flags for the stores and the connection. Journals of 1.0.0 lack them. */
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
}

/** Never rejects. */
export async function readOpenJournals(directory = JOURNAL_DIRECTORY): Promise<OpenJournals> {
  const names = await readdir(directory).catch(({ code }: NodeJS.ErrnoException) => (code === 'ENOENT' ? [] : undefined));
  if (names === undefined) return { open: [], unreadable: [directory] };
  const [open, unreadable]: [OpenJournal[], string[]] = [[], []];
  for (const path of names.filter((name) => name.endsWith('.json')).map((name) => join(directory, name))) {
    const head = await readHead(path);
    if (head === undefined) unreadable.push(path);
    else if (head.state === 'running' || head.state === 'undoing')
      open.push({ ...head, isLocked: await isSocketListening(path.replace(/\.json$/, '.lock')) });
  }
  return { open, unreadable };
}

async function readHead(path: string): Promise<JournalHead | undefined> {
  try {
    const head = JSON.parse(await readFile(path, 'utf8')) as JournalHead;
    return Array.isArray(head.done) && Array.isArray(head.member.peerUrls) ? head : undefined;
  } catch {
    return undefined;
  }
}

export async function isSocketListening(path: string): Promise<boolean> {
  const socket = connect(path);
  return succeeds(once(socket, 'connect')).finally(() => socket.destroy());
}
