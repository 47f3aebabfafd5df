/** The static user of the service, and acting as that user. */
import { readFile } from 'node:fs/promises';
import type { Owner } from '../data-dir/files.ts';
import { runBinary } from '../util/run-binary.ts';

export const USER = 'etcd-warden';
export const ADD_USER = [
  'useradd',
  '--system',
  '--user-group',
  '--no-create-home',
  '--home-dir',
  '/',
  '--shell',
  '/usr/sbin/nologin',
  USER,
];
const TIMEOUT_MS = 30_000;

/** Ignores the dynamic user, whose ID can change at each start. */
export async function readServiceUser(): Promise<Owner | undefined> {
  const [, uid, gid] = new RegExp(`^${USER}:[^:]*:(\\d+):(\\d+):`, 'm').exec(await readFile('/etc/passwd', 'utf8')) ?? [];
  return uid === undefined ? undefined : { uid: Number(uid), gid: Number(gid) };
}

export async function ensureServiceUser(signal: AbortSignal): Promise<Owner> {
  const existing = await readServiceUser();
  if (existing !== undefined) return existing;
  const options = { signal, timeoutMs: TIMEOUT_MS, env: { PATH: '/usr/sbin:/usr/bin:/sbin:/bin' } };
  const { error } = await runBinary(ADD_USER[0]!, ADD_USER.slice(1), options);
  if (error !== undefined) throw error;
  return (await readServiceUser())!;
}

/**
 * Runs `work` with the IDs and groups of the service. They apply to the whole process, so nothing else may run
 * meanwhile. Only root can call this.
 */
export async function asServiceUser<Result>({ uid, gid }: Owner, work: () => Promise<Result>): Promise<Result> {
  const [ownGid, ownGroups] = [process.getegid!(), process.getgroups!()];
  try {
    // Node has this function, but its types lack it.
    (process as unknown as { initgroups(user: string, group: number): void }).initgroups(USER, gid);
    process.setegid!(gid);
    process.seteuid!(uid);
    return await work();
  } finally {
    process.seteuid!(0);
    process.setegid!(ownGid);
    process.setgroups!(ownGroups);
  }
}
