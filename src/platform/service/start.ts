/** Starts etcd, and notices when that fails. */
import { connect } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { WardenError } from '../../errors.ts';
import { lastRunOf } from '../../etcd/log/diagnosis.ts';
import { parseEndpoint } from '../../etcd/transport/endpoint.ts';
import { AGAIN, poll, wait } from '../../util/waiting.ts';
import { abortAfter } from '../../util/timeouts.ts';
import { formatDurationShort } from '../../util/units.ts';
import { aliasLookup } from '../../util/net/host-aliases.ts';
import { type UsedSettings, settingOf } from '../settings.ts';
import type { SettingChange } from './settings-text.ts';
import type { EtcdService } from './types.ts';

/** etcd reads its entire database before it serves. */
export const START_TIMEOUT_MS = 10 * 60_000;
const POLL_MS = 100;
const EXIT_POLL_MS = 1_000;
/** The service manager may not have logged the end of the process yet. */
const LOG_DELAY_MS = 300;
/** The HTTP/2 preface with empty settings. Every port of etcd responds to it, whether it serves gRPC or HTTP/1. */
const GREETING = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\u0004\0\0\0\0\0';

/** Returns the error of a start that has failed. It polls the service at most once a second. */
export type StartWatch = (signal: AbortSignal) => Promise<WardenError | undefined>;

/** Also accepts an etcd that is running already. Returns before etcd serves clients. */
export async function startWatched(service: EtcdService, signal: AbortSignal, changes?: readonly SettingChange[]): Promise<StartWatch> {
  const sinceMs = Date.now();
  await service.start(signal, changes);
  let polledMs = performance.now();
  return async (inner) => {
    if (performance.now() - polledMs < EXIT_POLL_MS) return undefined;
    polledMs = performance.now();
    const exit = await service.findExit(sinceMs, inner);
    if (exit === undefined) return findMismatch(service, inner);
    await wait(LOG_DELAY_MS, inner);
    const reason = lastRunOf(await service.readLog(inner, sinceMs)).exit?.text;
    const { log } = service.commands;
    return new WardenError('surprise', `${service.name} ${exit}${reason === undefined ? '' : `: ${reason}`}`, {
      hint: `fix that (${log === undefined ? 'see' : `\`${log}\` shows`} its log), then run the same command again`,
    });
  };
}

async function findMismatch(service: EtcdService, signal: AbortSignal): Promise<WardenError | undefined> {
  const ignored = (await service.findIgnoredSettings?.(signal)) ?? [];
  if (ignored.length === 0) return undefined;
  return new WardenError('surprise', `etcd runs with other settings than ${service.name} has: ${ignored.join(', ')}`, {
    hint: 'remove the other definition of this pod that the kubelet reads, then run the same command again',
  });
}

/**
 * @param url a client URL, which responds only with a quorum, or a peer URL, which responds once the data is loaded
 * @throws WardenError `surprise` with the last error of etcd, or `timeout`
 */
export async function waitUntilServing(service: EtcdService, url: string, findFailure: StartWatch, signal: AbortSignal): Promise<void> {
  return poll({ timeoutMs: START_TIMEOUT_MS, intervalMs: POLL_MS, signal }, async ({ isOverdue }) => {
    const isUp = await isServing(url, signal);
    const failure = isUp ? await findMismatch(service, signal) : await findFailure(signal);
    if (failure !== undefined) throw failure;
    if (isUp) return;
    if (isOverdue()) {
      const log = await findLogAdvice(service, signal);
      throw new WardenError('timeout', `${service.name} does not respond at ${url} after ${formatDurationShort(START_TIMEOUT_MS)}`, {
        hint: `${log}, then run the same command again`,
      });
    }
    return AGAIN;
  });
}

async function findLogAdvice(service: EtcdService, signal: AbortSignal): Promise<string> {
  if (service.commands.log === undefined) return 'read its log';
  // Only a static pod can lack a log.
  const hasLog = (await service.readLog(signal)).length > 0;
  return hasLog ? `read its log with \`${service.commands.log}\`` : 'it has not started: read `journalctl -u kubelet`';
}

/** An open port proves nothing, because etcd listens before it reads its data. This sends no credentials, and trusts no response. */
export function isServing(url: string, signal: AbortSignal): Promise<boolean> {
  const { host, port, secure } = parseEndpoint(url, false);
  const { promise, resolve } = Promise.withResolvers<boolean>();
  const options = { host, port, ...aliasLookup(), signal: abortAfter(EXIT_POLL_MS, signal) };
  const socket = secure ? connectTls({ ...options, rejectUnauthorized: false }) : connect(options, () => socket.write(GREETING));
  socket.once(secure ? 'secureConnect' : 'data', () => resolve(true));
  // A TLS alert, as for the missing client certificate, is a response too.
  socket.on('error', ({ code = '' }: NodeJS.ErrnoException) => resolve(code.startsWith('ERR_SSL_')));
  socket.once('close', () => resolve(false));
  return promise.finally(() => socket.destroy());
}

export function listenPeerUrlsOf(used: UsedSettings): string[] {
  return (settingOf(used, 'listen-peer-urls') ?? 'http://localhost:2380').split(',').filter((url) => /^https?:/.test(url));
}

/** The advertised URL may lead through a proxy. */
export function listenPeerUrlOf(used: UsedSettings): string {
  return /https?:[^,]+/.exec(settingOf(used, 'listen-peer-urls') ?? '')?.[0] ?? 'http://localhost:2380';
}
