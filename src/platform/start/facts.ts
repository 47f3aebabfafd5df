/** Gathers what etcd needs for its next start on this host. Changes nothing. */
import { isAbsolute } from 'node:path';
import { withDiskTimeout } from '../../disk/disk-timeout.ts';
import { isScript } from '../instances/binary.ts';
import { isMissing } from '../instances/files.ts';
import type { Launch } from '../instances/types.ts';
import { unknownIn } from '../statefulset/unknown-values.ts';
import { readListenerFacts } from './listeners.ts';
import { readDirectoryFacts } from './storage.ts';
import { readTlsFileFacts } from './tls-files.ts';
import { isDeniedToUser, runTool } from './tools.ts';
import type { Account, BinaryFacts, DirectoryFacts, StartFacts, StartSubject } from './types.ts';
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
