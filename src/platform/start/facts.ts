/** Gathers what etcd needs for its next start on this host. Changes nothing. */
import { createPrivateKey, type KeyObject } from 'node:crypto';
import { once } from 'node:events';
import { readFile, readlink } from 'node:fs/promises';
import { createServer, isIP } from 'node:net';
import { hostname } from 'node:os';
import { basename, isAbsolute, join } from 'node:path';
import { tryParseEndpoint, type Endpoint } from '../../config/formats/endpoint.ts';
import { withDiskTimeout } from '../../disk/disk-timeout.ts';
import { isForClients } from '../../util/net/certificates.ts';
import { withoutBrackets } from '../../util/net/host.ts';
import { orUndefined } from '../../util/values.ts';
import { certificatesIn, isIssuedBy, isNamed } from '../certificates.ts';
import { isMissing, isSameFile, listNames, readText } from '../instances/files.ts';
import { type HostProcess, listProcesses, readEtcdProcesses } from '../instances/processes.ts';
import type { Launch } from '../instances/types.ts';
import { conditionsIn, readUnitFiles, splitWords, withSpecifiers } from '../instances/unit-files.ts';
import { isScript } from '../instances/units.ts';
import { settingOf } from '../settings.ts';
import { unknownIn } from '../statefulset/unknown-values.ts';
import { usesTls } from './obstacles.ts';
import { readDirectoryFacts } from './storage.ts';
import { isDeniedToUser, runTool, showUnits, startsAtBoot, type Properties } from './tools.ts';
import type { Account, BinaryFacts, DirectoryFacts, ListenerFacts, StartFacts, StartSubject, TlsFileFacts, UnitFacts } from './types.ts';

const DISK_TIMEOUT_MS = 20_000;

/** @throws WardenError `disk-failed` if a disk of etcd hangs */
export async function readStartFacts(given: StartSubject, now: Date, signal: AbortSignal): Promise<StartFacts> {
  const { platform, label, unit, next, hasOwnNetwork } = given;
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
    hasOwnNetwork === true ? [] : readListenerFacts(subject, signal),
    readTlsFileFacts(next, account, signal),
  ]);
  return { ...subject, nowMs: now.getTime(), service, binary, directories, listeners, tlsFiles };
}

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

// Reads whether systemd would run the command of a unit, and as which user.

/** @returns undefined if systemd does not run */
export async function readUnitFacts(name: string, signal: AbortSignal): Promise<UnitFacts | undefined> {
  const [unit] = await showUnits([name], signal);
  if (unit === undefined) return undefined;
  const wordsOf = (property: string): string[] => unit(property).flatMap(splitWords);
  const needed = neededPathsOf(unit);
  const [required, failedConditions, account, areMissing] = await Promise.all([
    showUnits(['Requires', 'Requisite', 'BindsTo'].flatMap(wordsOf), signal),
    findFailedConditions(name, signal),
    readAccount(unit, signal),
    Promise.all(needed.map(({ path }) => isMissing(path))),
  ]);
  const stateDirectories = wordsOf('StateDirectory').map((each) => join('/var/lib', each.split(':')[0]!));
  const writable = ['ReadWritePaths', 'BindPaths'].flatMap(wordsOf).map((path) => path.replace(/^[-+]+/, '').split(':')[0]!);
  return {
    name,
    unloadable: [unit, ...required]
      .map((each) => ({ unit: each('Id')[0] ?? '', state: each('LoadState')[0]! }))
      .filter(({ state }) => state !== 'loaded'),
    refusesManualStart: unit('RefuseManualStart')[0] === 'yes',
    hitStartLimit: unit('Result')[0] === 'start-limit-hit',
    startsAtBoot: startsAtBoot(unit),
    failedConditions,
    ...account,
    missing: needed.filter((_, index) => areMissing[index]),
    stateDirectories,
    writablePaths: unit('ProtectSystem')[0] === 'strict' ? [...stateDirectories, ...writable] : undefined,
    prepares: unit('ExecStartPre').length > 0,
  };
}

/** Returns the masked services whose names start with `etcd`. Their settings cannot be read, so no list of instances has them. */
export async function listMaskedUnits(signal: AbortSignal): Promise<string[]> {
  const { stdout } = await runTool(['systemctl', 'list-unit-files', '--no-legend', '--no-pager', 'etcd*.service'], signal);
  return stdout.match(/^etcd(?!-warden)\S*(?=\s+masked)/gm) ?? [];
}

/** Leaves out the paths that may be missing, patterns, and those that systemd creates or looks up in another root. */
function neededPathsOf(unit: Properties): UnitFacts['missing'] {
  const matching = (property: string, pattern: RegExp): string[] => unit(property).flatMap((value) => pattern.exec(value)?.[1] ?? []);
  const command = /^\{ path=(.*?) ; .* ignore_errors=no /;
  const inRoot = {
    ExecStartPre: matching('ExecStartPre', command),
    // An earlier command may install the binary.
    ExecStart: unit('ExecStartPre').length > 0 ? [] : matching('ExecStart', command),
    WorkingDirectory: unit('WorkingDirectory'),
    ReadWritePaths: unit('ReadWritePaths').flatMap(splitWords),
  };
  const paths = {
    EnvironmentFile: matching('EnvironmentFiles', /^([^*?[]*) \(ignore_errors=no\)$/),
    ...(['RootDirectory', 'RootImage', 'BindPaths'].flatMap(unit).length === 0 && inRoot),
  };
  const created = Object.entries({ StateDirectory: '/var/lib', RuntimeDirectory: '/run', LogsDirectory: '/var/log' }).flatMap(
    ([directive, parent]) => unit(directive).flatMap((value) => splitWords(value).map((name) => join(parent, name))),
  );
  return Object.entries(paths)
    .flatMap(([directive, each]) => each.map((path) => ({ directive, path: path.replace(/(?<=.)\/$/, '') })))
    .filter(({ path }) => path.startsWith('/') && !created.includes(path));
}

/** systemd shows only the result of the last start, so it evaluates them again. Our own drop-in keeps etcd stopped on purpose. */
async function findFailedConditions(name: string, signal: AbortSignal): Promise<string[]> {
  const files = (await readUnitFiles(name, '/'))?.files.filter(({ path }) => !basename(path).startsWith('etcd-warden')) ?? [];
  const host = { name: hostname(), machineId: undefined };
  const conditions = conditionsIn(files.map(({ text }) => text)).map((text) => withSpecifiers(text, name, host));
  if (conditions.length === 0 || conditions.some(unknownIn)) return [];
  const { code, stdout, stderr } = await runTool(['systemd-analyze', 'condition', ...conditions], signal);
  return code === 1 ? Array.from(`${stdout}${stderr}`.matchAll(/((?:Condition|Assert)\w+=.*) failed\.$/gm), ([, text]) => text!) : [];
}

async function readAccount(unit: Properties, signal: AbortSignal): Promise<Pick<UnitFacts, 'account' | 'unknownAccount'>> {
  const [[name], [group]] = [unit('User'), unit('Group')];
  const none = { account: undefined, unknownAccount: undefined };
  if (name === undefined || unit('DynamicUser')[0] === 'yes') return none;
  const named = [...(group === undefined ? [] : [group]), ...unit('SupplementaryGroups').flatMap(splitWords)];
  const [user, listed, ...groups] = await Promise.all([
    runTool(['getent', 'passwd', name], signal),
    runTool(['id', '-G', name], signal),
    ...named.map((each) => runTool(['getent', 'group', each], signal)),
  ]);
  // getent exits with 2 for an unknown name. systemd accepts a number without an entry.
  const unknownAccount = [name, ...named].find((each, index) => [user, ...groups][index]!.code === 2 && !/^\d+$/.test(each));
  if ([user, listed, ...groups].some(({ code }) => code !== 0)) return { ...none, unknownAccount };
  const [, , uid = 0, gid = 0] = user.stdout.split(':').map(Number);
  const ids = groups.map(({ stdout }) => Number(stdout.split(':')[2]));
  if (uid === 0 || unit('AmbientCapabilities').join().includes('cap_dac')) return none;
  const all = [...listed.stdout.trim().split(' ').map(Number), ...ids];
  return { ...none, account: { name, uid, gid: group === undefined ? gid : ids[0]!, groups: all } };
}

/** Reads the certificates and keys that etcd loads when it starts. */
async function readTlsFileFacts(launch: Launch, account: Account | undefined, signal: AbortSignal): Promise<TlsFileFacts[]> {
  const files = launch.tlsFiles ?? {};
  const used = Object.entries(files).filter(([flag]) => usesTls(launch, flag.startsWith('peer-') ? 'peer' : 'client'));
  const found = await Promise.all(
    used.map(async ([flag, path]) => {
      if (await isMissing(path)) return { flag, path, state: 'missing' as const };
      return (await isDeniedToUser(account, '-r', path, signal))
        ? { flag, path, state: 'denied' as const }
        : readTlsFile(flag, path, launch);
    }),
  );
  return found.filter((each) => each !== undefined);
}

/** @returns undefined if this user cannot read the file */
export async function readTlsFile(flag: string, path: string, launch?: Launch): Promise<TlsFileFacts | undefined> {
  const readOther = async (other: string): Promise<string> => (await readText(launch?.tlsFiles?.[other] ?? '')) ?? '';
  const text = await readText(path);
  if (text === undefined) return undefined;
  if (flag.endsWith('key-file')) return { flag, path, state: keyIn(text) === undefined ? 'invalid' : 'usable' };
  const chain = certificatesIn(text);
  const isBundle = flag.endsWith('ca-file');
  const [certificate] = isBundle ? chain.toSorted((a, b) => b.validToDate.getTime() - a.validToDate.getTime()) : chain;
  if (certificate === undefined) return { flag, path, state: 'invalid' };
  const key = isBundle ? undefined : keyIn(await readOther(flag.replace('cert-file', 'key-file')));
  const state = key === undefined || certificate.checkPrivateKey(key) ? 'usable' : 'other-key';
  const validity = { fromMs: certificate.validFromDate.getTime(), toMs: certificate.validToDate.getTime() };
  if (flag !== 'peer-cert-file' || launch === undefined) return { flag, path, state, validity };
  const hosts = launch.peerUrls
    .map((url) => tryParseEndpoint(url, false))
    .flatMap((each) => ('url' in each && each.secure ? each.host : []));
  const cas = certificatesIn(await readOther('peer-trusted-ca-file'));
  const faults = {
    name: hosts.length > 0 && !hosts.some((host) => isNamed(certificate, host)),
    issuer: cas.length > 0 && !isIssuedBy(chain, cas),
    usage: cas.length > 0 && !isForClients(certificate) && !settingOf(launch, 'peer-client-cert-file'),
  };
  return { flag, path, state, validity, peerFault: (['name', 'issuer', 'usage'] as const).find((fault) => faults[fault]) };
}

function keyIn(text: string): KeyObject | undefined {
  return orUndefined(() => createPrivateKey(text));
}
