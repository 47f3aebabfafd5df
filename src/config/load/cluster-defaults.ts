/** Applies `clusterDefaults`. The Helm chart merges by the same rules, in its template `etcd-warden.mergeOptions`. */
import type { Option } from '../options/option.ts';
import { OPTIONS } from '../options/table.ts';
import type { ConfigProblem } from './problems.ts';
import type { Given, GivenValue } from './schema.ts';

export const CLUSTER_DEFAULTS = 'clusterDefaults';

/** A cluster that inherited its endpoints would store the backups of another cluster under its own name. */
export const INHERITABLE_OPTIONS: readonly Option[] = OPTIONS.cluster.filter(({ path }) => path !== 'endpoints');

const SECRETS = OPTIONS.cluster.filter(({ format }) => format === 'secret').map(({ path }) => path);

const EMPTY_DEFAULTS = new Set(['', '0', '0s']);

/**
 * `off` unsets an option that is unset or empty by default. With any other default, such as the hour of `maintenance.keep`
 * or the stores of `backup.stores`, it would turn something on.
 */
export function canBeOff(option: Option): boolean {
  return INHERITABLE_OPTIONS.includes(option) && option.format !== 'names' && EMPTY_DEFAULTS.has(String(option.default ?? ''));
}

/** Helm reads YAML 1.1, which turns `off` into `false`. */
export function meansOff(option: Option, { value }: GivenValue): boolean {
  return canBeOff(option) && (value === false || (typeof value === 'string' && value.toLowerCase() === 'off'));
}

/** Each option of the cluster replaces its default, also a list. `password` and `passwordFile` count as one option. */
export function withClusterDefaults(own: Given, defaults: Given): Given {
  const inherited = new Map([...defaults].map(([path, given]) => [path, asInherited(given)]));
  for (const secret of SECRETS) {
    const forms = [secret, `${secret}File`];
    if (forms.some((path) => own.has(path))) for (const path of forms) inherited.delete(path);
  }
  if (own.get('user')?.isOff === true) for (const path of ['password', 'passwordFile']) inherited.delete(path);
  return new Map([...inherited, ...own]);
}

function asInherited({ origin, ...given }: GivenValue): GivenValue {
  return { ...given, origin: origin.kind === 'file' ? { ...origin, isInherited: true } : origin };
}

/**
 * Moves a problem that every cluster inherits, or that the default has by itself, to its path in `clusterDefaults`. The
 * copies are then equal. A default that conflicts with the options of only some clusters stays a problem of those.
 */
export function blameClusterDefaults(problems: readonly ConfigProblem[], clusterCount: number): ConfigProblem[] {
  const copies = Map.groupBy(problems, (problem) => JSON.stringify(inClusterDefaults(problem)));
  return problems.map((problem) => {
    const moved = inClusterDefaults(problem);
    const paths = new Set(copies.get(JSON.stringify(moved))!.map(({ path }) => path));
    const isCommon = paths.has(moved.path) || paths.size === clusterCount;
    return isCommon ? moved : problem;
  });
}

function inClusterDefaults(problem: ConfigProblem): ConfigProblem {
  if (problem.origin.kind !== 'file' || problem.origin.isInherited !== true) return problem;
  const { isInherited: _, ...origin } = problem.origin;
  return { ...problem, path: problem.path.replace(/^clusters\.[^.]+/, CLUSTER_DEFAULTS), origin };
}
