/** Finds the etcd binaries on this host, and their versions. */
import { architectureEnvironment } from '../../platform/start/tools.ts';
import { runBinary } from '../../util/run-binary.ts';
import { ETCD_MINORS, type EtcdMinor } from './types.ts';

export interface EtcdBinary {
  readonly path: string;
  /** The version as the binary prints it, such as `3.6.16`. */
  readonly version: string;
  readonly minor: EtcdMinor;
}

const VERSION_TIMEOUT_MS = 10_000;
const ETCD_VERSION = /^etcd Version: (\d+\.\d+\.\d+\S*)/m;
const TOOL_VERSION = /^etcd(?:utl|ctl) version: (\d+\.\d+\.\d+)/m;

/**
 * Passes on nothing else from our environment: the etcd binaries treat ETCD_*, ETCDUTL_* and ETCDCTL_* environment
 * variables as flags, and need no credentials. Without ETCDCTL_API, some builds of etcdctl 3.4 use the v2 API.
 */
export function minimalEnvironment(): NodeJS.ProcessEnv {
  return { PATH: process.env['PATH'], LANG: 'C', ETCDCTL_API: '3', ...architectureEnvironment() };
}

/** @returns the version of the etcd on the PATH; undefined when there is none */
export async function readInstalledEtcdVersion(signal: AbortSignal): Promise<string | undefined> {
  const output = await runVersionCommand('etcd', '--version', signal);
  return typeof output === 'string' ? ETCD_VERSION.exec(output)?.[1] : undefined;
}

/**
 * Finds the etcd binary that a drill starts.
 * @param configured a path or name; undefined means `etcd` on the PATH
 * @param label names a temporary copy in the reason
 * @returns the binary, or the reason why none is usable
 */
export async function findEtcd(configured: string | undefined, signal: AbortSignal, label?: string): Promise<EtcdBinary | string> {
  const path = configured ?? 'etcd';
  const output = await runVersionCommand(path, '--version', signal);
  const version = typeof output === 'string' ? ETCD_VERSION.exec(output)?.[1] : undefined;
  if (version === undefined)
    return configured === undefined ? 'there is no etcd on the PATH' : `${label ?? configured} is not a working etcd`;
  const minor = supportedMinorOf(version);
  return minor === undefined
    ? `${label ?? path} is etcd ${version}, and only ${ETCD_MINORS.join(', ')} are supported`
    : { path, version, minor };
}

export function restoreTool(minor: EtcdMinor): 'etcdctl' | 'etcdutl' {
  return minor === '3.4' ? 'etcdctl' : 'etcdutl';
}

/**
 * @param path the path or name of etcdutl or etcdctl
 * @returns the binary, or the reason why it cannot be used
 */
export async function findRestoreTool(path: string, minor: EtcdMinor, signal: AbortSignal): Promise<EtcdBinary | string> {
  const output = await runVersionCommand(path, 'version', signal);
  if (typeof output !== 'string') {
    if (output.code === 'ENOENT') return path.includes('/') ? `${path} does not exist` : `there is no ${path} on the PATH`;
    return `${path} cannot be run: ${output.message.split('\n')[0]}`;
  }
  const version = TOOL_VERSION.exec(output)?.[1];
  if (version === undefined) return `${path} does not print its version in the format of etcdutl`;
  if (supportedMinorOf(version) !== minor) return `${path} is from etcd ${version}, but the data directory is for etcd ${minor}`;
  return { path, version, minor };
}

function supportedMinorOf(version: string): EtcdMinor | undefined {
  return ETCD_MINORS.find((minor) => version.startsWith(`${minor}.`));
}

async function runVersionCommand(path: string, argument: string, signal: AbortSignal): Promise<string | (Error & { code?: unknown })> {
  const limits = { timeoutMs: VERSION_TIMEOUT_MS, killSignal: 'SIGKILL', maxBuffer: 64 * 1024 } as const;
  const { stdout, error } = await runBinary(path, [argument], { ...limits, env: minimalEnvironment(), signal });
  return error ?? stdout;
}
