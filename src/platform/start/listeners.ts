/** Reads whether etcd could listen at its URLs. It binds none of their ports, because etcd may be starting. */
import { once } from 'node:events';
import { readFile, readlink } from 'node:fs/promises';
import { createServer, isIP } from 'node:net';
import { basename } from 'node:path';
import { type Endpoint, tryParseEndpoint } from '../../config/formats/endpoint.ts';
import { withoutBrackets } from '../../util/net/host.ts';
import { isSameFile, listNames } from '../instances/files.ts';
import { type HostProcess, listProcesses, readEtcdProcesses } from '../instances/processes.ts';
import { settingOf } from '../settings.ts';
import type { ListenerFacts, StartSubject } from './types.ts';

/** Each with etcd's default. */
const LISTEN_FLAGS = {
  'listen-peer-urls': 'http://localhost:2380',
  'listen-client-urls': 'http://localhost:2379',
  'listen-client-http-urls': '',
  'listen-metrics-urls': '',
};
const WILDCARDS: ReadonlySet<string> = new Set(['0.0.0.0', '::']);

export async function readListenerFacts(subject: StartSubject, signal: AbortSignal): Promise<ListenerFacts[]> {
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
