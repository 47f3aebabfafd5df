/** Gathers what etcd needs for its next start on this host. Changes nothing. */
import { once } from 'node:events';
import { readFile, readlink } from 'node:fs/promises';
import { createServer, isIP } from 'node:net';
import { basename, isAbsolute } from 'node:path';
import { type Endpoint, tryParseEndpoint } from '../../config/formats/endpoint.ts';
import { withDiskTimeout } from '../../disk/disk-timeout.ts';
import { withoutBrackets } from '../../util/net/host.ts';
import { isMissing, isSameFile, listNames } from '../instances/files.ts';
import { type HostProcess, listProcesses, readEtcdProcesses } from '../instances/processes.ts';
import type { Launch } from '../instances/types.ts';
import { isScript } from '../instances/units.ts';
import { settingOf } from '../settings.ts';
import { unknownIn } from '../statefulset/unknown-values.ts';
import { readDirectoryFacts } from './storage.ts';
import { readTlsFileFacts } from './tls.ts';
import { isDeniedToUser, runTool } from './tools.ts';
import type { Account, BinaryFacts, DirectoryFacts, ListenerFacts, StartFacts, StartSubject } from './types.ts';
import { readUnitFacts } from './unit.ts';

const DISK_TIMEOUT_MS = 20_000;

/** @throws WardenError `disk-failed` if a disk of etcd hangs */
export async function readStartFacts({ platform, label, unit, next }: StartSubject, now: Date, signal: AbortSignal): Promise<StartFacts> {
  const subject = { platform, label, unit, next };
  const service = platform === 'systemd' && unit !== undefined ? await readUnitFacts(`${unit}.service`, signal) : undefined;
  const { dataDir, walDir, image } = next;
  // A unit that starts a container has another user than etcd.
  const account = image === undefined ? service?.account : undefined;
  const read = (role: DirectoryFacts['role'], path: string | undefined): Promise<DirectoryFacts>[] =>
    path === undefined || dataDir === undefined
      ? []
      : [
          withDiskTimeout(path, () => readDirectoryFacts({ dataDir, walDir }, role, account, signal), {
            signal,
            timeoutMs: DISK_TIMEOUT_MS,
          }),
        ];
  const [binary, directories, listeners, tlsFiles] = await Promise.all([
    service === undefined ? undefined : probeBinary(next, account, signal),
    Promise.all([...read('data', dataDir), ...read('wal', walDir)]),
    readListenerFacts(subject, signal),
    readTlsFileFacts(next, account, signal),
  ]);
  return { ...subject, nowMs: now.getTime(), service, binary, directories, listeners, tlsFiles };
}

/** Returns the release that a unit would start. */
export async function readEtcdVersion({ unit, next }: StartSubject, signal: AbortSignal): Promise<string | undefined> {
  const service = await readUnitFacts(`${unit}.service`, signal);
  return (await probeBinary({ ...next, settings: [] }, service?.account, signal))?.version;
}

/**
 * Runs the binary of a unit with its flags and `--version`. etcd parses all flags before it prints its version and exits.
 * @returns undefined if the binary is unknown, is a script, or is in a container
 */
async function probeBinary(launch: Launch, account: Account | undefined, signal: AbortSignal): Promise<BinaryFacts | undefined> {
  const { binary: path, image } = launch;
  // A shell computes some values only at the start.
  const settings = launch.settings.filter(({ value }) => unknownIn(value) === undefined);
  if (path === undefined || !isAbsolute(path) || image !== undefined || (await isScript(path))) return undefined;
  if (await isMissing(path)) return { path, version: undefined, error: 'ENOENT', unknownFlag: undefined };
  const flags = settings.flatMap(({ name, value, source }) => (source === 'flag' ? `--${name}=${value}` : []));
  const { code, stdout, stderr } = await runTool([path, '--version', ...flags], signal, account);
  const isUnusable = await isDeniedToUser(account, '-x', path, signal);
  return {
    path,
    version: /^etcd Version: (\S+)/m.exec(stdout)?.[1],
    error: isUnusable ? 'EACCES' : account === undefined && typeof code === 'string' ? code : undefined,
    invalidFlag: /^invalid (?:boolean )?value ".*" for (?:flag )?-([\w-]+): /m.exec(stderr)?.[1],
    unknownFlag: /flag provided but not defined: -(\S+)/.exec(`${stderr}${stdout}`)?.[1],
  };
}

// Reads whether etcd could listen at its URLs. It binds none of their ports, because etcd may be starting.

/** Each with etcd's default. */
const LISTEN_FLAGS = {
  'listen-peer-urls': 'http://localhost:2380',
  'listen-client-urls': 'http://localhost:2379',
  'listen-client-http-urls': '',
  'listen-metrics-urls': '',
};
const WILDCARDS: ReadonlySet<string> = new Set(['0.0.0.0', '::']);

async function readListenerFacts(subject: StartSubject, signal: AbortSignal): Promise<ListenerFacts[]> {
  const { next, platform } = subject;
  const wanted = Object.entries(LISTEN_FLAGS).flatMap(([flag, fallback]) =>
    (settingOf(next, flag) || (next.complete ? fallback : '')).split(',').flatMap((url) => {
      const endpoint = tryParseEndpoint(url, false);
      return 'url' in endpoint ? [{ flag, endpoint }] : [];
    }),
  );
  // The container of a unit may have a network of its own.
  const sockets = platform === 'systemd' && next.image !== undefined ? [] : await listSockets();
  const found: ListenerFacts[] = [];
  for (const { flag, endpoint } of wanted) {
    const host = endpoint.host === 'localhost' ? '127.0.0.1' : endpoint.host;
    const socket = sockets.find(
      (each) => each.port === endpoint.port && (each.host === host || [each.host, host].some((one) => WILDCARDS.has(one))),
    );
    const takenBy = socket && (await findOtherHolder(socket.inode, subject, signal));
    found.push({ flag, url: endpoint.url, address: isIP(host) === 0 ? 'name' : await probeAddress(host), takenBy });
  }
  return found;
}

async function probeAddress(host: string): Promise<ListenerFacts['address']> {
  const server = createServer().listen(0, host);
  const error = await once(server, 'listening').then(
    () => void server.close(),
    (thrown: NodeJS.ErrnoException) => thrown,
  );
  return error?.code === 'EADDRNOTAVAIL' ? 'missing' : 'present';
}

/** Lists the listening sockets. An address has 32-bit words in the byte order of the host, and 0A is LISTEN: see proc_net(5). */
async function listSockets(): Promise<(Pick<Endpoint, 'host' | 'port'> & { readonly inode: string })[]> {
  const tables = await Promise.all(['tcp', 'tcp6'].map((name) => readFile(`/proc/net/${name}`, 'utf8').catch(() => '')));
  return Array.from(tables.join('').matchAll(/^ *\d+: (\w+):(\w+) \S+ 0A(?: +\S+){5} +(\d+)/gm), ([, address, port, inode]) => {
    const bytes = Buffer.from(address!, 'hex').swap32();
    const host =
      bytes.length === 4 ? bytes.join('.') : new URL(`http://[${bytes.toString('hex').replaceAll(/.{4}(?!$)/g, '$&:')}]`).hostname;
    return { host: withoutBrackets(host), port: Number.parseInt(port!, 16), inode: inode! };
  });
}

async function findOtherHolder(inode: string, subject: StartSubject, signal: AbortSignal): Promise<ListenerFacts['takenBy']> {
  const all = await listProcesses('/', signal);
  const nameOf = ({ argv }: HostProcess): string => basename(argv[0] ?? '');
  // A busy node has many open files, and the holder is nearly always etcd.
  for (const each of all.toSorted((a, b) => Number(nameOf(b).startsWith('etcd')) - Number(nameOf(a).startsWith('etcd')))) {
    signal.throwIfAborted();
    const directory = `/proc/${each.pid}/fd`;
    const links = await Promise.all((await listNames(directory)).map((name) => readlink(`${directory}/${name}`).catch(() => '')));
    if (links.includes(`socket:[${inode}]`)) return (await isOwn(each, subject)) ? undefined : { pid: each.pid, name: nameOf(each) };
  }
  return undefined;
}

/** Stopping a unit does not stop an etcd that an operator has started on the same data. */
async function isOwn(process: HostProcess, { platform, unit, next }: StartSubject): Promise<boolean> {
  if (platform === 'systemd')
    return (await readFile(`/proc/${process.pid}/cgroup`, 'utf8').catch(() => `/${unit}.service`)).includes(`/${unit}.service`);
  const [etcd] = await readEtcdProcesses([process], '/');
  const { dataDir = next.dataDir } = etcd?.launch ?? {};
  return etcd !== undefined && (dataDir === undefined || next.dataDir === undefined || isSameFile('/', dataDir, next.dataDir));
}
