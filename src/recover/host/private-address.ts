/** Runs the new member at a client address that no client knows, so that it is verified before anything is written to it. */
import { once } from 'node:events';
import { readFile, rm } from 'node:fs/promises';
import { type AddressInfo, createServer } from 'node:net';
import { parseEndpoint } from '../../etcd/transport/endpoint.ts';
import { writeEdit } from '../../data-dir/files.ts';
import { settingOf } from '../../platform/settings.ts';
import { accessAt, type MemberAccess, type RecoverContext } from '../context.ts';
import { type Journal, saveJournal } from '../journal.ts';
import { reloadUnits, serviceOf } from './service.ts';
import type { SettingChange } from '../../platform/service/settings-text.ts';
import { ignoreErrno } from '../../util/errno.ts';
import type { LocalMember } from './types.ts';

/** The second serves the same API over HTTP, if it is set. */
const LISTEN_FLAGS = ['listen-client-urls', 'listen-client-http-urls'];

/** The first change has the private URL. It keeps the scheme, so clients still need their certificates. */
export async function readPrivateChanges(member: LocalMember, signal: AbortSignal): Promise<SettingChange[]> {
  const launch = await serviceOf(member).readLaunch(signal);
  const local = parseEndpoint(member.localUrl, false);
  const host = local.host === '::1' ? local.host : '127.0.0.1';
  const flags = LISTEN_FLAGS.filter((flag, index) => index === 0 || Boolean(settingOf(launch, flag)));
  const servers = flags.map(() => createServer().listen(0, host));
  await Promise.all(servers.map((server) => once(server, 'listening')));
  const ports = servers.map((server) => (server.address() as AddressInfo).port);
  await Promise.all(servers.map((server) => once(server.close(), 'close')));
  const base = `${local.secure ? 'https' : 'http'}://${host.includes(':') ? `[${host}]` : host}`;
  // With listen-client-urls, etcd no longer has a default for the advertised URLs.
  const advertised = settingOf(launch, 'advertise-client-urls')
    ? []
    : [{ flag: 'advertise-client-urls', value: launch.clientUrls.join(',') }];
  return [...flags.map((flag, index) => ({ flag, value: `${base}:${ports[index]}` })), ...advertised];
}

/** etcd must be stopped. @returns the access to the private address */
export async function enterPrivateAddress(journal: Journal, context: RecoverContext): Promise<MemberAccess> {
  const { member } = journal;
  const { signal } = context;
  await leavePrivateAddress(journal, signal);
  const changes = await readPrivateChanges(member, signal);
  const edits = await serviceOf(member).planEdits(changes, signal);
  journal.temporary = await Promise.all(edits.map(async (edit) => ({ ...edit, before: await readIfThere(edit.path) })));
  await saveJournal(journal);
  for (const edit of edits) await writeEdit(edit, signal);
  const access = accessAt(context, changes[0]!.value!);
  const local = parseEndpoint(member.localUrl, false);
  // The certificate names the usual address, which need not be the loopback address.
  return local.secure ? { ...access, tls: { ...access.tls, serverName: access.tls?.serverName ?? local.host } } : access;
}

/** etcd must be stopped. */
export async function leavePrivateAddress(journal: Journal, signal: AbortSignal): Promise<void> {
  if (journal.temporary === undefined) return;
  for (const { path, text, before } of journal.temporary) {
    const now = await readIfThere(path);
    if (now === undefined || now === before) continue;
    if (now !== text) await writeEdit({ path, text: withLinesOf(before ?? '', text, now) }, signal);
    else if (before === undefined) await rm(path);
    else await writeEdit({ path, text: before }, signal);
  }
  await reloadUnits(journal.member, signal);
  journal.temporary = undefined;
  await saveJournal(journal);
}

/** Takes back only the temporary lines, because an operator has edited the file since, perhaps to make etcd start. Pure. */
export function withLinesOf(before: string, temporary: string, now: string): string {
  const [original, written] = [before.split('\n'), temporary.split('\n')];
  const replaced = original.filter((line) => !written.includes(line));
  const added = written.filter((line) => !original.includes(line));
  return now
    .split('\n')
    .flatMap((line) => (added.includes(line) ? (replaced[added.indexOf(line)] ?? []) : line))
    .join('\n');
}

function readIfThere(path: string): Promise<string | undefined> {
  return readFile(path, 'utf8').catch(ignoreErrno('ENOENT'));
}
