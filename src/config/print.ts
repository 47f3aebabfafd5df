/** The output of `config print`. */
import { maximum } from '../util/values.ts';
import { FORMATS } from './formats/value-formats.ts';
import type { LoadedConfig } from './load/load.ts';
import { describeOrigin, maskText } from './load/problems.ts';
import { setNested, type Entry } from './load/schema.ts';
import { yaml } from './load/yaml-file.ts';

const MASK = '********';

export interface PrintedConfig {
  readonly file: string | null;
  /** The values, structured as in a configuration file, with secrets masked. */
  readonly values: Readonly<Record<string, unknown>>;
  /** By full path; see {@link describeOrigin}. */
  readonly origins: Readonly<Record<string, string>>;
  readonly warnings: readonly string[];
}

export function printedConfig(loaded: LoadedConfig): PrintedConfig {
  const set = loaded.entries.filter((entry) => entry.value !== undefined || entry.isOff === true);
  const values: Record<string, unknown> = {};
  for (const entry of set) setNested(values, entry.path, printedValue(entry));
  return {
    file: loaded.config.file ?? null,
    values,
    origins: Object.fromEntries(set.map((entry) => [entry.path, describeOrigin(entry.origin)])),
    warnings: loaded.warnings,
  };
}

/** Returns YAML with the origin of each value. Loading this YAML gives the same configuration, except for masked secrets. */
export function printConfig(loaded: LoadedConfig): string {
  const printed = printedConfig(loaded);
  const unset = new Set(loaded.entries.filter(isShownAsUnset).map(({ path }) => path));
  const head = printed.file === null ? '# no configuration file' : `# ${printed.file}`;
  const lines: { text: string; origin?: string }[] = [];
  write(printed.values, '', 0);
  const width = Math.min(60, maximum([0, ...lines.filter((line) => line.origin !== undefined).map((line) => line.text.length)]));
  return `${[head, ...lines.map((line) => (line.origin === undefined ? line.text : `${line.text.padEnd(width)}  # ${line.origin}`))].join('\n')}\n`;

  function write(group: Readonly<Record<string, unknown>>, prefix: string, depth: number): void {
    for (const [key, value] of Object.entries(group)) {
      const indent = '  '.repeat(depth);
      const path = prefix + key;
      const origin = printed.origins[path];
      if (origin === undefined) {
        lines.push({ text: `${indent}${key}:` });
        write(value as Record<string, unknown>, `${path}.`, depth + 1);
      } else if (unset.has(path)) {
        lines.push({ text: `${indent}# ${key}:`, origin: `unset (${scalar(value)})` });
      } else {
        lines.push({ text: `${indent}${key}: ${scalar(value)}`, origin });
      }
    }
  }
}

/** A copy of these defaults would change behaviour. A computed one would stop following the options that it derives from. */
function isShownAsUnset({ option, origin }: Entry): boolean {
  return origin.kind === 'default' && (option.meansMoreIfSet === true || option.filled === true);
}

function printedValue(entry: Entry): unknown {
  const { value, option, origin } = entry;
  if (value === undefined) return 'off';
  if (option.format === 'secret') {
    const isReference =
      origin.kind === 'file' || origin.kind === 'credential' ? /^(env|file|credential):.+$/s.test(value as string) : false;
    return isReference ? value : MASK;
  }
  // Printing one reading would decide the question for a user who copies the output.
  if (entry.ambiguity !== undefined) return entry.given;
  const printed = FORMATS[option.format].print?.(value) ?? value;
  return typeof printed === 'string' ? maskText(printed) : printed;
}

function scalar(value: unknown): string {
  return yaml()
    .stringify(value, {
      collectionStyle: 'flow',
      lineWidth: 0,
      defaultStringType: typeof value === 'string' && value.includes('\n') ? 'QUOTE_DOUBLE' : 'PLAIN',
      flowCollectionPadding: false,
    })
    .trimEnd();
}
