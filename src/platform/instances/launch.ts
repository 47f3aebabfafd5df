/** Derives the effective settings and the host's directories from an etcd command line, by etcd's own rules. */
import { dirname, isAbsolute, join, resolve } from 'node:path';
import { configFileOf, givenSettings, type UsedSettings, settingOf, withConfigFile } from '../settings.ts';
import { unknownIn } from '../statefulset/unknown-values.ts';
import { readText } from './files.ts';
import type { Certificates, EtcdCommand, FileView, Launch } from './types.ts';

const DEFAULTS: Readonly<Record<string, string>> = {
  name: 'default',
  'initial-advertise-peer-urls': 'http://localhost:2380',
  'advertise-client-urls': 'http://localhost:2379',
  'listen-client-urls': 'http://localhost:2379',
};

export async function readLaunch(command: EtcdCommand): Promise<Launch> {
  const { args, environment, view } = command;
  const variables = Array.from(environment, (pair) => pair.join('='));
  const given = givenSettings(args, variables);
  const used = await withConfigFile(given, async (path) => {
    const readable = absoluteIn(view, path, view.toReadable);
    return readable === undefined ? undefined : readText(readable);
  });
  const configFile = configFileOf(given);
  const gap = configFile === undefined ? command.gap : used.complete ? undefined : `its configuration file ${configFile} cannot be read`;
  const opaque = command.opaque ?? (configFile === undefined ? computedFlags(args) : undefined);
  const complete = gap === undefined && opaque === undefined;
  const value = (name: string): string | undefined => {
    const text = settingOf(used, name) || (complete ? DEFAULTS[name] : undefined);
    return text === undefined || unknownIn(text) !== undefined ? undefined : text;
  };
  const urls = (name: string): string[] => (value(name) ?? '').split(',').flatMap((url) => url.trim().replace(/\/$/, '') || []);
  return {
    settings: used.settings,
    complete,
    name: value('name'),
    peerUrls: urls('initial-advertise-peer-urls'),
    clientUrls: urls('advertise-client-urls'),
    listenClientUrls: urls('listen-client-urls'),
    ...(opaque === undefined ? directoriesOf(used, view, gap) : unknownDirectories(opaque)),
    certificates: certificatesOf(value, command),
    tlsFiles: tlsFilesOf(ETCD_TLS_FLAGS, value, view),
    logFiles: logFilesIn(value('log-outputs') ?? '', view),
    binary: command.binary,
    image: command.image,
  };
}

/** An argument such as `$(cat flags)` can stand for any flags. */
function computedFlags(args: readonly string[]): string | undefined {
  const computed = args.find((arg, index) => !arg.startsWith('-') && !/^-[^=]*$/.test(args[index - 1] ?? '') && unknownIn(arg));
  return computed && `its flags depend on ${unknownIn(computed)}`;
}

type LaunchDirectories = Pick<Launch, 'dataDir' | 'walDir' | 'unknown' | 'inside' | 'readAt'>;

function unknownDirectories(unknown: string): LaunchDirectories {
  return { dataDir: undefined, walDir: undefined, inside: undefined, readAt: undefined, unknown };
}

function directoriesOf(used: UsedSettings, view: FileView, gap: string | undefined): LaunchDirectories {
  const [data, wal] = [settingOf(used, 'data-dir') || undefined, settingOf(used, 'wal-dir') || undefined];
  if (data === undefined && gap !== undefined) return unknownDirectories(gap);
  const written = data ?? `${settingOf(used, 'name') || DEFAULTS['name']}.etcd`;
  const computed = unknownIn(written) ?? unknownIn(wal ?? '');
  if (computed !== undefined) return unknownDirectories(`the path depends on ${computed}`);
  const relative = [written, wal].find((path) => path !== undefined && !isAbsolute(path));
  if (relative !== undefined && view.cwd === undefined)
    return unknownDirectories(`${relative} is relative to a working directory that is unknown`);
  const cwd = view.cwd ?? '/';
  return directoriesIn(view, resolve(cwd, written), wal && resolve(cwd, wal));
}

/** Converts the absolute paths that etcd uses. */
export function directoriesIn({ toHost, toReadable }: FileView, data: string, wal: string | undefined): LaunchDirectories {
  const walInside = wal ?? join(data, 'member', 'wal');
  const [dataDir, walDir, readData, readWal] = [toHost(data), toHost(walInside), toReadable(data), toReadable(walInside)];
  const common = {
    inside: { dataDir: data, walDir: wal },
    readAt: readData === undefined ? undefined : { dataDir: readData, walDir: readWal },
  };
  if (dataDir === undefined || walDir === undefined) {
    const unknown = `${dataDir === undefined ? data : walInside} is a path in its container, and no directory of this host is known to be mounted there`;
    return { ...common, dataDir: undefined, walDir: undefined, unknown };
  }
  // A container can have a separate volume for the WAL without --wal-dir.
  return { ...common, dataDir, walDir: walDir === join(dataDir, 'member', 'wal') ? undefined : walDir, unknown: undefined };
}

function absoluteIn({ cwd }: FileView, path: string, convert: (path: string) => string | undefined): string | undefined {
  if (unknownIn(path) !== undefined || (cwd === undefined && !isAbsolute(path))) return undefined;
  return convert(resolve(cwd ?? '/', path));
}

/** etcd takes every other value of `log-outputs` for a path, or for a `file:` URL. */
const LOG_STREAMS = /^(?:|default|systemd\/journal|(?:\/dev\/)?std(?:err|out))$/;

function logFilesIn(outputs: string, view: FileView): string[] {
  const written = outputs.split(',').filter((output) => !LOG_STREAMS.test(output));
  return written.flatMap((output) => absoluteIn(view, output.replace(/^file:\/\//, ''), view.toHost) ?? []);
}

const TLS_FILE_FLAGS = ['cert-file', 'key-file', 'trusted-ca-file', 'client-cert-file', 'client-key-file'];
const ETCD_TLS_FLAGS = [...TLS_FILE_FLAGS, ...TLS_FILE_FLAGS.map((flag) => `peer-${flag}`)];

export function tlsFilesOf(flags: readonly string[], value: (name: string) => string | undefined, view: FileView): Record<string, string> {
  const found = flags.flatMap((flag): [string, string][] => {
    const written = value(flag);
    const path = written && absoluteIn(view, written, view.toHost);
    // systemd provides credentials only while the unit runs.
    return path && !path.startsWith('/run/credentials/') ? [[flag, path]] : [];
  });
  return Object.fromEntries(found);
}

/** The client certificates of kubeadm, of RKE2 and k3s, and of k0s, relative to the directory of etcd's CA. */
const CLIENT_CERTIFICATES = ['healthcheck-client', 'client', 'server-client', '../apiserver-etcd-client'];

function certificatesOf(value: (name: string) => string | undefined, { environment, view }: EtcdCommand): Certificates[] {
  const onHost = (path: string | undefined): string | undefined => (path ? absoluteIn(view, path, view.toHost) : undefined);
  // kubespray puts the settings for etcdctl into etcd's environment file. They are paths of the host.
  const [ownCa, cert, key] = ['CACERT', 'CERT', 'KEY'].map((name) => environment.get(`ETCDCTL_${name}`));
  const forEtcdctl = ownCa && isAbsolute(ownCa) ? [{ ca: ownCa, cert: cert || undefined, key: key || undefined }] : [];
  return [...forEtcdctl, ...usualCertificatesOf((flag) => onHost(value(flag)))];
}

/** @param pathOf returns the file that a flag of etcd names, as a path of the host */
export function usualCertificatesOf(pathOf: (flag: string) => string | undefined): Certificates[] {
  const ca = pathOf('trusted-ca-file');
  if (ca === undefined) return [];
  const server = { ca, cert: pathOf('cert-file'), key: pathOf('key-file') };
  return [
    ...CLIENT_CERTIFICATES.map((name) => ({ ca, cert: join(dirname(ca), `${name}.crt`), key: join(dirname(ca), `${name}.key`) })),
    ...(server.cert === undefined || server.key === undefined ? [] : [server]),
  ];
}

/** The launch of an etcd whose settings cannot be read at all. */
export function unknownLaunch(reason: string): Launch {
  const urls = { peerUrls: [], clientUrls: [], listenClientUrls: [] };
  return { settings: [], complete: false, name: undefined, ...urls, ...unknownDirectories(reason), certificates: [] };
}
