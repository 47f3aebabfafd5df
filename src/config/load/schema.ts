/**
 * Validates one section of the configuration (the top level, a cluster or a store).
 * convict applies the defaults and calls our formats, which parse and check.
 * given-values.ts merges file, environment and flags, because convict does not track where a value comes from. Its own error
 * messages are not used, because they would print all values around a wrong one, including secrets.
 */
import convict from 'convict';
import { withoutLineBreaks } from '../../util/line-breaks.ts';
import { BadValue, FORMATS, type FormatContext } from '../formats/value-formats.ts';
import type { FormatName, Option, Origin, RawValue } from '../options/option.ts';
import type { Secret } from '../values.ts';
import { showValue, type ConfigProblem } from './problems.ts';

export interface GivenValue {
  readonly value: RawValue;
  readonly origin: Origin;
  /** The file says `off`, so the option counts as unset. */
  readonly isOff?: true;
  /** It is protection from a second source. See added-protection.ts. */
  readonly isAdded?: true | undefined;
  /** The secret that this value names, if the default file has resolved it. */
  readonly secret?: Secret | undefined;
}

export type Given = ReadonlyMap<string, GivenValue>;

export interface Entry extends Pick<GivenValue, 'isOff' | 'isAdded' | 'secret'> {
  readonly option: Option;
  /** Full path, such as `clusters.prod.backup.maxAge`. */
  readonly path: string;
  /** Undefined if the option is unset or invalid. */
  readonly value: unknown;
  /** The value as the user wrote it. Never print it: it may be a secret. */
  readonly given?: RawValue | undefined;
  readonly origin: Origin;
  /** Set if the user may have meant a different value. It names the option and both readings. */
  readonly ambiguity?: string;
}

/** An option in convict's schema. `report` is not part of convict, but survives its deep copy. */
interface Leaf {
  format: FormatName;
  default: RawValue | null;
  nullable: boolean;
  sensitive: boolean;
  report: (value: unknown) => void;
}

for (const [name, format] of Object.entries(FORMATS)) {
  convict.addFormat({
    name,
    validate: (value: unknown, leaf: convict.SchemaObj) => (leaf as unknown as Leaf).report(value),
    coerce: (value: string) => (format.coerce === undefined ? value : format.coerce(value)),
  });
}

/**
 * Adds invalid values to `problems`.
 * @param prefix the path of the section with its trailing dot, or ''
 */
export function resolveSection(
  options: readonly Option[],
  prefix: string,
  withOff: Given,
  context: (origin: Origin) => FormatContext,
  problems: ConfigProblem[],
): Map<string, Entry> {
  const given = new Map([...withOff].filter(([, { isOff }]) => isOff !== true));
  const entries = new Map<string, Entry>();
  const tree: Record<string, unknown> = {};
  const unexpected: unknown[] = [];
  for (const option of options) {
    const from = given.get(option.path);
    const origin: Origin = from?.origin ?? { kind: 'default' };
    const path = prefix + option.path;
    const entry: Entry = { ...withOff.get(option.path), option, path, value: undefined, given: from?.value, origin };
    entries.set(option.path, entry);
    if (option.required === true && from === undefined) {
      problems.push({ path, origin, expected: FORMATS[option.format].expected, suggestion: 'this option is required' });
    }
    const readings = typeof from?.value === 'string' ? FORMATS[option.format].readings?.(from.value, option) : undefined;
    const name = origin.kind === 'environment' ? origin.name : describePath(path, origin);
    const ambiguous = readings?.isAmbiguous === true ? { ambiguity: `${name}: ${readings.message}` } : {};
    const leaf: Leaf = {
      format: option.format,
      default: option.default ?? null,
      nullable: true,
      sensitive: option.format === 'secret',
      report: (value) => {
        try {
          entries.set(option.path, { ...entry, value: FORMATS[option.format].check(value, option, context(origin)), ...ambiguous });
        } catch (error) {
          if (!(error instanceof BadValue)) {
            unexpected.push(error);
            throw error;
          }
          const value = hidden(option) || from === undefined ? undefined : showValue(from.value);
          problems.push({
            path: describePath(path, origin),
            value,
            origin,
            expected: error.expected,
            suggestion: error.suggestion ?? readings?.message,
          });
          throw error;
        }
      },
    };
    setNested(tree, option.path, leaf);
  }
  const before = problems.length;
  try {
    // Without `args` and `env`, convict would read those of the process.
    const config = convict(tree as convict.Schema<Record<string, unknown>>, { args: [], env: {} });
    config.load(unflatten(given)).validate({ allowed: 'strict' });
  } catch (error) {
    // `report` has already added each error to `problems`.
    if (unexpected.length > 0) throw unexpected[0];
    if (problems.length === before) throw error;
  }
  return entries;
}

/** Never show these values in errors. `user` may contain `user:password`, and an invalid path may be a pasted secret. */
function hidden(option: Option): boolean {
  return option.format === 'secret' || option.format === 'user' || option.format === 'file';
}

function describePath(path: string, origin: Origin): string {
  return origin.kind === 'flag' ? `--${origin.name}` : path;
}

function unflatten(given: Given): Record<string, unknown> {
  const tree: Record<string, unknown> = {};
  for (const [path, { value }] of given) setNested(tree, path, normalized(value));
  return tree;
}

function normalized(value: RawValue): RawValue {
  // Converted to a string, a number passes the same checks as a quoted value.
  if (typeof value === 'number') return String(value);
  // A YAML block scalar ends in a line break, and so may `$(NAME)` in the arguments of a container.
  return typeof value === 'string' ? withoutLineBreaks(value) : value;
}

/** Sets `a.b.c` in a tree of objects. */
export function setNested(tree: Record<string, unknown>, path: string, value: unknown): void {
  const keys = path.split('.');
  const last = keys.pop()!;
  let node = tree;
  for (const key of keys) node = (node[key] ??= {}) as Record<string, unknown>;
  node[last] = value;
}
