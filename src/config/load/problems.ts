/** Configuration errors. Their messages never contain a secret. */
import { WardenError } from '../../errors.ts';
import { command } from '../../util/quote.ts';
import type { Origin } from '../options/option.ts';

export interface ConfigProblem {
  /** `clusters.prod.backup.maxAge`, `--endpoints`, or '' for the whole file. */
  readonly path: string;
  /** Absent for secrets, and for unknown keys, which may be the misspelled name of a secret. */
  readonly value?: string | undefined;
  readonly origin: Origin;
  /** Follows the word "expected". */
  readonly expected: string;
  readonly suggestion?: string | undefined;
}

export class ConfigError extends WardenError {
  readonly problems: readonly ConfigProblem[];

  /** @param file the configuration file, if it is not the default one */
  constructor(problems: readonly ConfigProblem[], file?: string) {
    const isFromEnvironment = problems.every((problem) => problem.origin.kind === 'environment');
    const usage = problems.every((problem) => problem.origin.kind === 'flag');
    const subject = usage ? 'the command line' : 'the configuration';
    const lines = problems.map(describeProblem);
    const check = command('etcd-warden', 'config', 'check', ...(file === undefined ? [] : ['--config', file]));
    const message =
      lines.length === 1
        ? `${subject} has an error: ${lines[0]}`
        : `${subject} has ${lines.length} errors:\n${lines.map((line) => `  - ${line}`).join('\n')}`;
    super(usage ? 'usage' : 'config-invalid', message, {
      hint: usage
        ? '--help lists the options of the command'
        : isFromEnvironment
          ? '`etcd-warden config docs` describes every option and environment variable'
          : `\`etcd-warden config docs\` describes every option, and \`${check}\` checks the corrected file`,
    });
    this.name = 'ConfigError';
    this.problems = problems;
  }
}

function describeProblem(problem: ConfigProblem): string {
  const location = describeOrigin(problem.origin);
  const where = problem.path === '' ? location : location === problem.path ? location : `${problem.path} (${location})`;
  const found = problem.value === undefined ? '' : `, got ${problem.value}`;
  const suggestion = problem.suggestion === undefined ? '' : `; ${problem.suggestion}`;
  return `${where}: expected ${problem.expected}${found}${suggestion}`;
}

/** Formats an origin as `/etc/etcd-warden/config.yaml:12:5`, `environment ETCDCTL_USER`, `--to` or `default`. */
export function describeOrigin(origin: Origin): string {
  switch (origin.kind) {
    case 'default':
      return 'default';
    case 'file':
      return origin.line === 0 ? origin.path : `${origin.path}:${origin.line}${origin.column === undefined ? '' : `:${origin.column}`}`;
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
  const masked = maskText(value);
  const text = masked.length > 80 ? `${masked.slice(0, 80)}…` : masked;
  return JSON.stringify(text);
}

/** Masks age private keys, Azure keys and signatures, and user names and passwords in URLs. */
export function maskText(text: string): string {
  return text
    .replaceAll(/AGE-SECRET-KEY-[^\s,"']*/gi, 'AGE-SECRET-KEY-********')
    .replaceAll(/\b(AccountKey=|sig=)[^\s&;"']+/gi, '$1********')
    .replaceAll(/(\/\/)[^\s/]*@/g, '$1********@');
}
