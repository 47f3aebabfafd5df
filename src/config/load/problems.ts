/** Configuration errors. Their messages never contain a secret. */
import { WardenError } from '../../errors.ts';
import { command } from '../../util/quote.ts';
import type { Origin } from '../options/option.ts';
import { isDenied } from '../../util/permission.ts';
import { readFailure } from './file-access.ts';
import { maskQueriesIn, maskQuery } from '../../util/net/mask-query.ts';

export interface ConfigProblem {
  /** `clusters.prod.backup.maxAge`, `--endpoints`, or '' for the whole file. */
  readonly path: string;
  /** Absent for secrets, and for unknown keys, which may be the misspelled name of a secret. */
  readonly value?: string | undefined;
  readonly origin: Origin;
  /** The likely reason for the mistake, with its remedy. It is shown first. */
  readonly cause?: string | undefined;
  /** Follows the word "expected". */
  readonly expected: string;
  readonly suggestion?: string | undefined;
  /** The file that this user may not read. */
  readonly deniedFile?: string | undefined;
  /** The option is valid, but its file or secret is missing or unusable on this host. */
  readonly isUnreadable?: true | undefined;
  /** The file belongs to another program, so it must not be corrected. */
  readonly isForeignFile?: true | undefined;
}

export function unreadable(path: string, error: unknown): Pick<ConfigProblem, 'suggestion' | 'deniedFile'> {
  return { suggestion: readFailure(error), ...(isDenied(error) && { deniedFile: path }) };
}

export class ConfigError extends WardenError {
  readonly problems: readonly ConfigProblem[];

  /**
   * @param file the configuration file, if it is not the default one
   * @param deniedHint how this user can get access to a file, if that is known
   */
  constructor(problems: readonly ConfigProblem[], file?: string, deniedHint?: string) {
    const isUsage = problems.every((problem) => problem.origin.kind === 'flag');
    const denial = deniedHint === undefined ? undefined : describeDenial(problems, deniedHint);
    const { message, hint } = denial ?? describeProblems(problems, isUsage, file);
    super(isUsage ? 'usage' : 'config-invalid', message, { hint });
    this.name = 'ConfigError';
    this.problems = problems.map((problem) => ({ ...problem, deniedFile: undefined, isUnreadable: undefined, isForeignFile: undefined }));
  }
}

interface ErrorText {
  readonly message: string;
  readonly hint: string;
}

/** Nothing may be wrong with the configuration, and other problems may only result from the unread files. */
function describeDenial(problems: readonly ConfigProblem[], hint: string): ErrorText | undefined {
  const files = new Set(problems.flatMap(({ deniedFile }) => deniedFile ?? []));
  if (files.size === 0) return undefined;
  return { message: `this user has no permission to read ${[...files].join(', ')}`, hint };
}

function describeProblems(problems: readonly ConfigProblem[], isUsage: boolean, file: string | undefined): ErrorText {
  const foreign = problems.find(({ isForeignFile }) => isForeignFile);
  if (foreign !== undefined)
    return {
      message: describeProblem(foreign),
      hint: 'leave that file as it is. Without a configuration file, etcd-warden finds the etcd of this host, or takes --endpoints; `etcd-warden init` writes one',
    };
  const subject = isUsage ? 'the command line' : 'the configuration';
  const lines = problems.map(describeProblem);
  const message =
    lines.length === 1
      ? `${subject} has an error: ${lines[0]}`
      : `${subject} has ${lines.length} errors:\n${lines.map((line) => `  - ${line}`).join('\n')}`;
  if (isUsage) return { message, hint: '--help lists the options of the command' };
  if (problems.every((problem) => problem.origin.kind === 'environment'))
    return { message, hint: '`etcd-warden config docs` describes every option and environment variable' };
  const check = command('etcd-warden', 'config', 'check', ...(file === undefined ? [] : ['--config', file]));
  return { message, hint: `\`etcd-warden config docs\` describes every option, and \`${check}\` checks the corrected file` };
}

function describeProblem(problem: ConfigProblem): string {
  const location = describeOrigin(problem.origin);
  const where = problem.path === '' ? location : location === problem.path ? location : `${problem.path} (${location})`;
  // The suggestion would correct a value that the user never meant.
  if (problem.cause !== undefined) return `${where}: ${problem.cause} (expected ${problem.expected})`;
  const found = problem.value === undefined ? '' : `, got ${problem.value}`;
  const suggestion = problem.suggestion === undefined ? '' : `; ${problem.suggestion}`;
  return `${where}: expected ${problem.expected}${found}${suggestion}`;
}

/** Formats an origin as `/etc/etcd-warden/config.yaml:12:5`, `environment ETCDCTL_USER`, `--to` or `default`. */
export function describeOrigin(origin: Origin): string {
  switch (origin.kind) {
    case 'default':
      return 'default';
    case 'file': {
      const position = origin.line === 0 ? '' : `:${origin.line}${origin.column === undefined ? '' : `:${origin.column}`}`;
      return `${origin.isInherited === true ? 'clusterDefaults at ' : ''}${origin.path}${position}`;
    }
    case 'environment':
      return `environment ${origin.name}`;
    case 'credential':
      return `credential ${origin.name}`;
    case 'flag':
      return `--${origin.name}`;
  }
}

/** Quotes and shortens a value and masks secrets in it. A map is not shown, because it could contain a secret. */
export function showValue(value: unknown): string {
  if (value === null || value === undefined) return 'nothing';
  if (Array.isArray(value)) return `[${value.slice(0, 5).map(showValue).join(', ')}${value.length > 5 ? ', …' : ''}]`;
  if (typeof value === 'object') return 'a map';
  if (typeof value !== 'string') return JSON.stringify(value) ?? 'something else';
  // An invalid URL may lack its scheme.
  const masked = maskText(/\?\S*=/.test(value) ? maskQuery(value) : value);
  const text = masked.length > 80 ? `${masked.slice(0, 80)}…` : masked;
  return JSON.stringify(text);
}

/** Masks credentials, and the query values of URLs. */
export function maskText(text: string): string {
  return maskQueriesIn(maskCredentials(text));
}

/** Masks age private keys, Azure keys and signatures, and user names and passwords in URLs. */
export function maskCredentials(text: string): string {
  return text
    .replaceAll(/AGE-SECRET-KEY-[^\s,"']*/gi, 'AGE-SECRET-KEY-********')
    .replaceAll(/\b(AccountKey=|sig=)[^\s&;"']+/gi, '$1********')
    .replaceAll(/(\/\/)[^\s/]*@/g, '$1********@');
}
