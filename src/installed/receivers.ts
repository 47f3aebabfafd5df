/** Finds out for `notify test` why the daemon or a timer would not notify a receiver that this command reaches. */
import { stat } from 'node:fs/promises';
import type { LoadedConfig } from '../config/load/load.ts';
import type { Config, Receiver } from '../config/types.ts';
import { createMetricsParser, fetchMetricsPage, type MetricsParser } from '../etcd/client/metrics-page.ts';
import { TlsMaterial } from '../etcd/transport/tls.ts';
import { localUrlOf } from '../http/address.ts';
import { pushAll } from '../util/values.ts';
import { abortAfter } from '../util/timeouts.ts';
import { runProbe } from './run-probe.ts';
import { findStaleInputs } from './stale-inputs.ts';
import { type InstalledUnit, listUnitsInUse } from './units.ts';

/** One way in which the service differs from this command. */
interface Difference {
  /** The receiver that the service would not notify. Undefined if the effect is uncertain. */
  readonly receiver?: Receiver['kind'];
  readonly message: string;
}

export interface ReceiverCheck {
  /** The first reason for each receiver that would get no notifications. */
  readonly obstacles: ReadonlyMap<string, string>;
  readonly warnings: readonly string[];
}

export async function checkServiceReceivers(loaded: LoadedConfig, inPod: boolean, signal: AbortSignal): Promise<ReceiverCheck> {
  const { config } = loaded;
  const { file } = config;
  const differences = config.notify.receivers.flatMap(undeliveredOf);
  if (file !== undefined) {
    pushAll(differences, await findStaleDifferences(file, config, signal));
    for (const unit of await listUnitsInUse(file, signal)) pushAll(differences, await probeReceivers(unit, config, signal));
  }
  if (file !== undefined || inPod) pushAll(differences, await compareWithDaemon(config, inPod, signal));

  const obstacles = new Map<string, string>();
  const warnings = new Set<string>();
  for (const { receiver, message } of differences) {
    if (receiver === undefined) warnings.add(message);
    else if (isOnlyTried(receiver, loaded))
      warnings.add(`${receiver} is set for this command only, so the test says nothing about the service`);
    else if (!obstacles.has(receiver)) obstacles.set(receiver, message);
  }
  return { obstacles, warnings: [...warnings] };
}

/** An operator may try a receiver before installing it. */
function isOnlyTried(kind: Receiver['kind'], { origins }: LoadedConfig): boolean {
  const sources = [origins[`notify.${kind}Url`], origins[`notify.${kind}UrlFile`]];
  return sources.some((origin) => origin?.kind === 'flag' || origin?.kind === 'environment');
}

function undeliveredOf({ kind, url, secret }: Receiver): Difference[] {
  const message = url.undelivered ?? secret?.undelivered;
  return message === undefined ? [] : [{ receiver: kind, message }];
}

async function findStaleDifferences(file: string, { notify }: Config, signal: AbortSignal): Promise<Difference[]> {
  return (await findStaleInputs(file, signal)).flatMap(({ kind, name, message }) => {
    const usesCredential = ({ url, secret }: Receiver): boolean => [url, secret].some((each) => each?.source?.path.endsWith(`/${name}`));
    const affected = kind === 'variable' ? notify.receivers : notify.receivers.filter(usesCredential);
    return affected.length === 0 ? [{ message }] : affected.map((receiver) => ({ receiver: receiver.kind, message }));
  });
}

async function probeReceivers(unit: InstalledUnit, { notify }: Config, signal: AbortSignal): Promise<Difference[]> {
  const result = await runProbe(unit, 'receivers', signal);
  if (result.kind === 'cannot-start')
    return notify.receivers.map(({ kind }) => ({ receiver: kind, message: `${unit.name} will not start: ${result.reason}` }));
  if (result.kind !== 'reported') return [{ message: `cannot tell whether ${unit.name} reaches the receivers: ${result.reason}` }];
  const differences: Difference[] = result.report.problems.map((problem) => ({ message: `inside ${unit.name}, ${problem}` }));
  for (const { kind } of notify.receivers) {
    const probed = result.report.receivers.find((each) => each.kind === kind);
    if (probed === undefined) {
      const message = `${unit.name} does not get this receiver's credential: add a drop-in (docs/reference/systemd.md#systemd-versions)`;
      differences.push({ receiver: kind, message });
    } else if (probed.error !== undefined) {
      const remedy = 'Give it the proxy and the CAs of this shell (docs/reference/systemd.md#proxy-and-private-ca)';
      differences.push({ receiver: kind, message: `inside ${unit.name}, ${probed.error.message}. ${remedy}` });
    }
  }
  return differences;
}

/** The daemon reads a secret anew for each notification, but looks for new ones only when it loads its configuration. */
async function compareWithDaemon(config: Config, inPod: boolean, signal: AbortSignal): Promise<Difference[]> {
  const reload = inPod ? 'restart the pods with `kubectl rollout restart`' : 'reload it with `systemctl reload etcd-warden` or SIGHUP';
  const daemon = await fetchLocalDaemon(config, signal);
  if (daemon === undefined) return [];
  const { receivers } = config.notify;
  const unloaded = receivers.filter(({ kind }) => !daemon.receivers.has(kind));
  if (unloaded.length > 0)
    return unloaded.map(({ kind }) => ({ receiver: kind, message: `the running daemon has not loaded this receiver: ${reload}` }));

  const paths = [config.file, ...receivers.map(({ secret }) => secret?.source?.path)].filter((path) => path !== undefined);
  for (const path of paths) {
    const found = await stat(path).catch(() => undefined);
    if (found !== undefined && found.mtimeMs > daemon.configLoadedMs)
      return [{ message: `${path} is newer than the configuration of the running daemon: if a receiver has changed, ${reload}` }];
  }
  return [];
}

// Asks the daemon of this host or pod what it has loaded.

const TIMEOUT_MS = 5_000;

export interface LocalDaemon {
  readonly clusters: ReadonlySet<string>;
  readonly receivers: ReadonlySet<string>;
  readonly configLoadedMs: number;
}

/** @returns undefined if no daemon responds at `http.listen`, or if it serves other clusters */
async function fetchLocalDaemon({ http, clusters }: Config, signal: AbortSignal): Promise<LocalDaemon | undefined> {
  if (http.listen === undefined) return undefined;
  try {
    const url = new URL(localUrlOf(http.listen, '/metrics'));
    const { content } = await fetchMetricsPage(url, new TlsMaterial({}), daemonParser(), abortAfter(TIMEOUT_MS, signal));
    const names = Object.keys(clusters);
    const isOurs = names.length === 0 || names.some((name) => content.clusters.has(name));
    return isOurs ? content : undefined;
  } catch {
    signal.throwIfAborted();
    return undefined;
  }
}

function daemonParser(): MetricsParser<LocalDaemon> {
  const clusters = new Set<string>();
  const receivers = new Set<string>();
  let configLoadedMs: number | undefined;
  return createMetricsParser({
    wanted: /^etcd_warden_/,
    series(name, labels, value) {
      const cluster = /\bcluster="([^"]+)"/.exec(labels)?.[1];
      const receiver = /\breceiver="([^"]+)"/.exec(labels)?.[1];
      if (cluster !== undefined) clusters.add(cluster);
      if (receiver !== undefined) receivers.add(receiver);
      if (name === 'etcd_warden_config_loaded_timestamp_seconds') configLoadedMs = value * 1000;
    },
    end: () => (configLoadedMs === undefined ? undefined : { clusters, receivers, configLoadedMs }),
  });
}
