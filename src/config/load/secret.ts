/**
 * Resolves secrets from files, environment variables, systemd credentials or the configuration file. Secrets are checked
 * during loading, so that a missing secret is a configuration error instead of a failure of the next backup.
 */
import { dirname, join, resolve } from 'node:path';
import { WardenError } from '../../errors.ts';
import { isImageInPod, secretKeyHint } from '../../util/container.ts';
import { orUndefined } from '../../util/values.ts';
import { withoutLineBreaks } from '../../util/line-breaks.ts';
import { howToMakePrivate, isDenied, permissionHintFor } from '../../util/permission.ts';
import type { SecretValidator } from '../formats/secret-validators.ts';
import type { Origin } from '../options/option.ts';
import type { Secret, SecretSource } from '../values.ts';
import { type FileAccess, readFailure } from './file-access.ts';
import type { ConfigProblem } from './problems.ts';
import type { Entry } from './schema.ts';

export interface SecretContext {
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly files: FileAccess;
  readonly problems: ConfigProblem[];
  readonly warnings: string[];
  /** False for commands that do not use the secret. */
  readonly check: boolean;
  /** Without a configuration file, the secrets of the service belong to other clusters and stores. */
  readonly fileless?: boolean;
  /** Set for a check of the service's next start: the files that its unit names for its credentials. */
  readonly credentialSources?: ReadonlyMap<string, string> | undefined;
}

export interface SecretRequest {
  readonly entries: Map<string, Entry>;
  readonly path: string;
  /** Names of systemd credentials to try if the option is unset. */
  readonly credentials: readonly string[];
  readonly validate: SecretValidator | undefined;
  readonly trimSpaces: boolean;
}

export class UnusableSecret extends WardenError {
  readonly expected: string;

  constructor(expected: string, origin: string) {
    super('config-invalid', `the secret from ${origin} cannot be used: expected ${expected}`);
    this.expected = expected;
  }
}

/** This user may not read the file of the secret. */
class DeniedSecret extends WardenError {
  readonly file: string;

  constructor(file: string, origin: string, error: unknown) {
    super('config-invalid', `the secret from ${origin} cannot be read: ${readFailure(error)}`, { hint: permissionHintFor(error) });
    this.file = file;
  }
}

export function resolveSecret(request: SecretRequest, context: SecretContext): Secret | undefined {
  const inherited = request.entries.get(request.path)!.secret ?? request.entries.get(`${request.path}File`)!.secret;
  if (inherited !== undefined) return inherited;
  const found = find(request, context);
  if (found === undefined) return undefined;
  const { entry } = found;
  const secret = checked(found.secret, request);
  if (!context.check) return secret;
  const { path, origin } = entry;
  if (secret.undelivered !== undefined) context.warnings.push(`${path}: ${secret.undelivered}`);
  try {
    secret.read();
  } catch (error) {
    context.problems.push(
      error instanceof UnusableSecret
        ? { path, origin, expected: `${error.expected} in ${secret.origin}`, isUnreadable: true }
        : {
            path,
            origin,
            expected: 'a readable secret',
            isUnreadable: true,
            suggestion: (error as Error).message,
            ...(error instanceof DeniedSecret && { deniedFile: error.file }),
          },
    );
  }
  return secret;
}

/** Opens a secret that another process has resolved. */
export function secretAt(source: SecretSource, origin: string, files: FileAccess): Secret {
  return checked(fileSecret(source.path, files, origin), source);
}

function checked(secret: Secret, { validate, trimSpaces = false }: Omit<SecretSource, 'path'>): Secret {
  const { origin, source } = secret;
  return {
    ...secret,
    source: source && { ...source, validate, trimSpaces },
    read() {
      const text = trimSpaces ? secret.read().trim() : withoutLineBreaks(secret.read());
      if (text === '') throw new UnusableSecret('a secret that is not empty', origin);
      // Bytes that are not UTF-8 become U+FFFD. UTF-16 without a byte order mark contains zeros.
      if (/[\0\uFFFD]/.test(text)) throw new UnusableSecret('UTF-8 text', origin);
      const expected = validate?.(text);
      if (expected !== undefined) throw new UnusableSecret(expected, origin);
      return text;
    },
  };
}

function find(request: SecretRequest, context: SecretContext): { secret: Secret; entry: Entry } | undefined {
  const direct = request.entries.get(request.path)!;
  const byFile = request.entries.get(`${request.path}File`)!;
  const name = request.credentials.find((candidate) => credentialFile(candidate, context) !== undefined);
  // An environment variable beside a file must not replace the key that the service has.
  const givesWay = name !== undefined && (direct.isAdded ?? byFile.isAdded) === true;
  if (givesWay) request.entries.set(byFile.option.path, { ...byFile, value: undefined, origin: { kind: 'default' } });
  const [text, path] = givesWay ? [] : [textOf(direct), textOf(byFile)];
  if (text !== undefined && path !== undefined && rank(direct.origin) === rank(byFile.origin)) {
    const expected = `only one of ${direct.option.path} and ${byFile.option.path}`;
    context.problems.push({ path: direct.path, origin: byFile.origin, expected });
    return undefined;
  }
  if (path !== undefined && (text === undefined || rank(byFile.origin) > rank(direct.origin))) {
    if (context.check) warnWhenReadable(path, byFile.path, context);
    const hiddenOrigin = mayBePastedSecret(byFile, context.files) ? `${byFile.path} (${HIDDEN_PATH_NOTE})` : undefined;
    const secret = { ...fileSecret(path, context.files, hiddenOrigin), file: path };
    return { secret: hiddenOrigin === undefined ? secret : { ...secret, printablePath: undefined }, entry: byFile };
  }
  if (text !== undefined) {
    const secret = reference(text, direct, context);
    return secret === undefined ? undefined : { secret, entry: direct };
  }
  if (name === undefined) return undefined;
  const entry: Entry = { ...direct, value: `credential:${name}`, origin: { kind: 'credential', name } };
  request.entries.set(request.path, entry);
  return { secret: credentialSecret(name, context), entry };
}

function textOf({ value }: Entry): string | undefined {
  return typeof value === 'string' ? value : undefined;
}

/** Only the configuration file may refer to another source, as in `env:NAME`. The value of an environment variable is the secret itself. */
function reference(text: string, entry: Entry, context: SecretContext): Secret | undefined {
  if (entry.origin.kind === 'environment') return environmentSecret(entry.origin.name, context.env, text);
  const match = /^(env|file|credential):(.+)$/s.exec(text);
  if (match === null) return { origin: 'the configuration file', read: () => text };
  const name = match[2]!.trim();
  if (match[1] === 'env') return environmentSecret(name, context.env);
  if (match[1] === 'file') {
    const path = entry.origin.kind === 'file' ? resolve(dirname(entry.origin.path), name) : resolve(name);
    if (context.check) warnWhenReadable(path, entry.path, context);
    return fileSecret(path, context.files);
  }
  if (!/[/\p{Cc}]|^\.\.?$/u.test(name)) return credentialSecret(name, context);
  const expected = 'credential:NAME with the name of a file in the credentials directory';
  context.problems.push({ path: entry.path, origin: entry.origin, expected });
  return undefined;
}

export function isPlain(entry: Entry): boolean {
  return (
    entry.origin.kind === 'file' &&
    entry.option.format === 'secret' &&
    typeof entry.value === 'string' &&
    !/^(env|file|credential):./s.test(entry.value)
  );
}

/** These paths name a different file in each process. */
const PER_PROCESS_PATH = /^\/(?:proc\/|dev\/fd\/|dev\/stdin$)/;

function fileSecret(path: string, files: FileAccess, credentialOrigin?: string): Secret {
  const origin = credentialOrigin ?? `file ${path}`;
  const isShared = !PER_PROCESS_PATH.test(path);
  let cached: string | undefined;
  return {
    origin,
    printablePath: isShared ? path : undefined,
    file: credentialOrigin === undefined ? path : undefined,
    source: isShared ? { path } : undefined,
    read() {
      if (cached !== undefined) return cached;
      let text: string;
      try {
        text = files.read(path);
      } catch (error) {
        if (isDenied(error)) throw new DeniedSecret(path, origin, error);
        return fail(origin, readFailure(error));
      }
      if (files.stat(path)?.kind === 'stream') cached = text;
      return text;
    },
  };
}

/** The systemd credentials directory of the service. Commands outside the service check it too. */
export const UNIT_CREDENTIALS = '/run/credentials/etcd-warden.service';
/** The cgroup of the service, with cgroup v2 and v1. */
const UNIT_CGROUPS = ['/sys/fs/cgroup', '/sys/fs/cgroup/systemd'].map((root) => `${root}/system.slice/etcd-warden.service`);
/**
 * Where LoadCredential= looks up a name without a path (systemd.exec). Only root can read these directories, but they
 * also exist while the service is stopped.
 */
const CREDENTIAL_STORES = ['/etc/credstore', '/run/credstore', '/usr/lib/credstore'];

export function credentialStorePath(name: string, store = CREDENTIAL_STORES[0]!): string {
  return join(store, `etcd-warden.${name}`);
}

/**
 * Returns the path of a certificate or key that is a credential. Outside the service, a credential store comes first:
 * that path stays valid while the service is stopped, also in printed commands.
 */
export function findCredentialPath(name: string, env: SecretContext['env'], files: FileAccess): string {
  const directory = env['CREDENTIALS_DIRECTORY'] ?? '';
  if (directory !== '') return join(directory, name);
  const delivered = join(UNIT_CREDENTIALS, name);
  const found = [...storedPathsOf(name), delivered].find((path) => files.stat(path)?.kind === 'file');
  return found ?? findUnknownCredential(name, files) ?? delivered;
}

/** Returns the first location that could not be checked. The credential may be there, so it is not reported as missing. */
function findUnknownCredential(name: string, files: FileAccess): string | undefined {
  return storedPathsOf(name).find((path) => files.stat(path)?.kind === 'unknown');
}

function credentialFile(name: string, { env, files, fileless, credentialSources }: SecretContext): string | undefined {
  const directory = env['CREDENTIALS_DIRECTORY'] ?? '';
  const outside = fileless === true ? [] : pathsOutsideService(name, credentialSources);
  return (directory === '' ? outside : [join(directory, name)]).find((path) => files.stat(path)?.kind === 'file');
}

/**
 * The copy of the running service comes first, because a drop-in may take it from elsewhere than a credential store.
 * For the next start, that copy may be outdated.
 */
function pathsOutsideService(name: string, nextSources: SecretContext['credentialSources']): string[] {
  const delivered = join(UNIT_CREDENTIALS, name);
  if (nextSources === undefined) return [delivered, ...storedPathsOf(name)];
  return [nextSources.get(name) ?? [], storedPathsOf(name), delivered].flat();
}

function storedPathsOf(name: string): string[] {
  return CREDENTIAL_STORES.map((store) => credentialStorePath(name, store));
}

/**
 * Whether the service is running, and has only the secrets that systemd passed at its start. systemd 254 and 255 omit an
 * empty credentials directory, but still name it in the environment.
 */
function runsWithCredentials(files: FileAccess): boolean {
  if (files.stat(UNIT_CREDENTIALS) !== undefined) return true;
  const read = (path: string): string => orUndefined(() => files.read(path)) ?? '';
  const pids = UNIT_CGROUPS.flatMap((cgroup) => read(join(cgroup, 'cgroup.procs')).match(/^\d+$/gm) ?? []);
  return pids.some((pid) => read(`/proc/${pid}/environ`).includes(`CREDENTIALS_DIRECTORY=${UNIT_CREDENTIALS}\0`));
}

function credentialSecret(name: string, context: SecretContext): Secret {
  const { env, files } = context;
  const origin = `credential ${name}`;
  const directory = env['CREDENTIALS_DIRECTORY'] ?? '';
  const path = credentialFile(name, context) ?? (directory === '' ? undefined : join(directory, name));
  if (isImageInPod(env)) return podCredentialSecret(name, path, files);
  if (path !== undefined) {
    const isDelivered = directory !== '' || files.stat(join(UNIT_CREDENTIALS, name))?.kind === 'file';
    const isUndelivered = !isDelivered && runsWithCredentials(files);
    const undelivered = `the running service lacks the credential ${name}: restart it. If that does not help, as before systemd 251, first add \`LoadCredential=${name}:${path}\` with \`systemctl edit etcd-warden\``;
    return { ...fileSecret(path, files, origin), ...(isUndelivered && { undelivered }) };
  }
  const unknown = findUnknownCredential(name, files);
  if (unknown !== undefined) return fileSecret(unknown, files, origin);
  // The error is deferred, because commands that do not use the secret must work outside the service.
  const reason = `CREDENTIALS_DIRECTORY is not set (systemd sets it for the service), and /etc/credstore/etcd-warden.${name} does not exist`;
  return { origin, read: () => fail(origin, reason) };
}

/** The kubelet updates a mounted Secret, so a missing key can appear later. */
function podCredentialSecret(name: string, path: string | undefined, files: FileAccess): Secret {
  const origin = `credential ${name}`;
  if (path === undefined) return { origin, read: () => fail(origin, `CREDENTIALS_DIRECTORY is not set; ${secretKeyHint(name)}`) };
  const secret = fileSecret(path, files, origin);
  const read = (): string =>
    files.stat(path) === undefined ? fail(origin, `there is no such file; ${secretKeyHint(name)}`) : secret.read();
  return { ...secret, read };
}

/** @param text the secret, if it is only part of the environment variable (`ETCDCTL_USER=root:secret`) */
function environmentSecret(name: string, env: SecretContext['env'], text?: string): Secret {
  const origin = `environment ${name}`;
  return { origin, variable: name, read: () => text ?? env[name] ?? fail(origin, 'the environment variable is not set') };
}

function fail(origin: string, reason: string): never {
  throw new WardenError('config-invalid', `the secret from ${origin} cannot be read: ${reason}`);
}

/** This is only a warning, because Kubernetes mounts Secrets with mode 0644 by default. */
function warnWhenReadable(path: string, option: string, context: SecretContext): void {
  const fileInfo = context.files.stat(path);
  if (fileInfo?.kind === 'file' && (fileInfo.mode & 0o004) !== 0) {
    context.warnings.push(`${option}: every user on this host can read ${path}; ${howToMakePrivate(path, context.env)}`);
  }
}

/** Flags override environment variables, which override the file, as for other options. */
function rank(origin: Origin): number {
  if (origin.kind === 'environment') return origin.name.startsWith('ETCDCTL_') ? 1 : 2;
  return origin.kind === 'flag' ? 3 : 0;
}

// Keeps a secret out of errors if it was pasted in place of the path of its file.

export const HIDDEN_PATH_NOTE = 'its value is not shown, because it may be a secret instead of a path';

const EVIDENT_PATH = /^(?:\.{0,2}\/|credential:)|\.[a-z]{3,4}$/;
/** An encoded key can start with a slash too. */
const BASE64_KEY = /^[A-Za-z0-9+/]{40,}=*$/;

/** Whether the value of a file option neither looks like a path nor names a file. */
export function mayBePastedSecret({ given, value }: Entry, files: FileAccess): boolean {
  if (given === undefined) return false;
  const text = String(given).trim();
  const looksLikePath = EVIDENT_PATH.test(text) && !BASE64_KEY.test(text);
  return !looksLikePath && files.stat(String(value)) === undefined;
}
