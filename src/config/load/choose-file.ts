/** Chooses and reads the configuration file, and summarizes it. */
import { createHash } from 'node:crypto';
import { resolve } from 'node:path';
import { isStandaloneContainer } from '../../util/container.ts';
import { isDenied, permissionHint, SUDO_HINT } from '../../util/permission.ts';
import { command } from '../../util/quote.ts';
import { envNameOfFlag, type Origin } from '../options/option.ts';
import { OPTIONS } from '../options/table.ts';
import type { LoadContext } from './context.ts';
import { DEFAULT_FILE } from './default-file.ts';
import { readFailure } from './file-access.ts';
import type { Environment, Flags } from './given-values.ts';
import { maskCredentials, unreadable } from './problems.ts';
import type { FileContent, FileSection } from './yaml-file.ts';

export interface ChosenFile {
  /** An absolute path. */
  readonly path: string;
  /** Undefined if the file is unreadable, which has already been reported. */
  readonly text: string | undefined;
}

/** Uses `--config`, else `ETCD_WARDEN_CONFIG`, else {@link DEFAULT_FILE} if it exists and no flag specifies a cluster or store. */
export function chooseFile({ flags, env, cwd, files, problems, warnings }: LoadContext): ChosenFile | undefined {
  const named = namedFile(flags, env);
  if (named !== undefined && flags['noConfig'] === true)
    problems.push({ path: '--config', origin: named.origin, expected: 'only one of --config and --no-config' });
  if (named === undefined) {
    const found = flags['noConfig'] === true || isDefaultFilePutAside(flags, env) ? undefined : files.stat(DEFAULT_FILE);
    if (found === undefined) return undefined;
    // The file may not exist, and the environment may have all settings.
    if (found.kind === 'unknown') {
      const remedy = isStandaloneContainer(env) ? permissionHint(env) : `to use it, ${SUDO_HINT}`;
      const advice = isDenied(found.error) && remedy !== undefined ? `; ${remedy}` : '';
      const isSilenced = isDenied(found.error) && flags['quiet'] === true;
      if (!isSilenced) warnings.push(`${DEFAULT_FILE} is not used: ${readFailure(found.error)}${advice}`);
      return undefined;
    }
  }
  const path = named === undefined ? DEFAULT_FILE : resolve(cwd, named.path);
  const origin: Origin = named?.origin ?? { kind: 'file', path, line: 0 };
  try {
    const text = files.read(path);
    if (!text.includes('\0')) return { path, text };
    problems.push({ path: '', origin, expected: 'a configuration file in UTF-8, or in UTF-16 with a byte order mark' });
    return { path, text: undefined };
  } catch (error) {
    problems.push({
      path: '',
      origin,
      value: JSON.stringify(path),
      expected: 'a readable configuration file',
      ...unreadable(path, error),
      // Often only root can read the file, but the service runs as another user.
      ...(isDenied(error) && {
        suggestion: `${readFailure(error)}; run ${command('chmod', '0644', path)}, and keep secrets in separate files or credentials`,
      }),
    });
    return { path, text: undefined };
  }
}

/** Whether flags say where, so that the default file gives only protection. */
export function isDefaultFilePutAside(flags: Flags, env: Environment): boolean {
  const saysWhere = ['endpoints', 'to', 'from'].some((flag) => flags[flag] !== undefined);
  return saysWhere && flags['noConfig'] !== true && namedFile(flags, env) === undefined;
}

function namedFile(flags: Flags, env: Environment): { path: string; origin: Origin } | undefined {
  if (typeof flags['config'] === 'string') return { path: flags['config'], origin: { kind: 'flag', name: 'config' } };
  if (flags['noConfig'] === true) return undefined;
  const name = envNameOfFlag('config');
  const variable = env[name];
  return variable === undefined || variable === '' ? undefined : { path: variable, origin: { kind: 'environment', name } };
}

// Summarizes a configuration file, so that `status` can tell whether the daemon has loaded it.

/** Comments and the order of the keys do not count. Secrets do not either, because the digest is stored in etcd. */
export function fileDigestOf({ daemon, clusters, stores }: FileContent): string {
  const lines = [
    ...linesOf('', daemon),
    ...[...clusters].flatMap(([name, section]) => linesOf(`clusters.${name}.`, section)),
    ...[...stores].flatMap(([name, section]) => linesOf(`stores.${name}.`, section)),
  ];
  return createHash('sha256').update(JSON.stringify(lines.toSorted())).digest('hex').slice(0, 16);
}

function linesOf(prefix: string, { scope, given }: FileSection): string[] {
  return (scope === undefined ? [] : OPTIONS[scope]).flatMap(({ path, format }) => {
    const value = given.get(path)?.value;
    if (value === undefined) return [];
    const text = String(value);
    const isPlainSecret = format === 'secret' && !/^(env|file|credential):/.test(text);
    return [`${prefix}${path}=${isPlainSecret ? '' : maskCredentials(text)}`];
  });
}
