/** One section of the configuration (the top level, a cluster or a store) while it is validated and converted. */
import type { FormatName, Option, Use } from '../options/option.ts';
import { isEmptyList } from './given-values.ts';
import { HIDDEN_PATH_NOTE, mayBePastedSecret, resolveSecret, type SecretContext } from './secret.ts';
import { type ConfigProblem, unreadable } from './problems.ts';
import { setNested, type Entry } from './schema.ts';
import { fieldOf, type Schedule, type Secret, type TimeWindow, type Values } from '../values.ts';

export type Entries = Map<string, Entry>;

type ProblemDetail = 'value' | 'suggestion' | 'deniedFile' | 'isUnreadable';

export interface BuildContext extends SecretContext {
  /** The name of the cluster or store; undefined for the top level. */
  readonly name: string | undefined;
  readonly now: Date;
  readonly stores: readonly string[];
  /** Whether addresses without a scheme always use https. */
  readonly forceTls: boolean;
  readonly fileless: boolean;
  readonly followsSchedule: boolean;
  /** The default file may still add recipients. */
  readonly mayInherit: boolean;
  readonly uses: readonly Use[];
}

export class Section {
  readonly entries: Entries;
  readonly context: BuildContext;

  constructor(entries: Entries, context: BuildContext) {
    this.entries = entries;
    this.context = context;
  }

  entry(path: string): Entry {
    return this.entries.get(path)!;
  }

  /**
   * Returns the value of an option. Use a type with `undefined` for an option without a default. An invalid value is
   * undefined too, but loadConfig then throws at the end.
   */
  get<T>(path: string): T {
    return this.entries.get(path)?.value as T;
  }

  /**
   * Returns the configuration of this section with all computed defaults, and checks its files.
   * @param needsSecret false for the secrets of features that are not in use
   */
  values<Table extends readonly Option[]>(table: Table, needsSecret: (path: string) => boolean = () => true): Values<Table> {
    const values: Record<string, unknown> = {};
    for (const option of table) {
      const { path, format, mayBeMissing } = option;
      if (format === 'file' && mayBeMissing !== true) this.#checkFile(path);
      setNested(values, fieldOf(option), format === 'secret' && !needsSecret(path) ? undefined : this.#value(path, format));
    }
    return values as Values<Table>;
  }

  #value(path: string, format: FormatName): unknown {
    const value = this.get(path);
    if (format === 'secret') return this.secret(path);
    if (format === 'cron') return this.#schedule(path);
    if (format === 'window') return this.#window(path);
    if (format === 'listen' && value === 'off') return undefined;
    return format === 'percent' ? (value as number) / 100 : value;
  }

  /** Sets a computed default, so that `config print` shows it. */
  setDefault(path: string, value: unknown): void {
    const entry = this.entry(path);
    if (entry.value === undefined && value !== undefined) this.entries.set(path, { ...entry, value });
  }

  problem(path: string, expected: string, more: Pick<ConfigProblem, ProblemDetail> = {}): void {
    const { path: fullPath, origin } = this.entry(path);
    this.context.problems.push({ path: fullPath, origin, expected, ...more });
  }

  warn(path: string, text: string): void {
    this.context.warnings.push(`${this.entry(path).path}: ${text}`);
  }

  /** An empty value of a flag usually comes from a shell variable that is not set. */
  hasEmptyFlag(path: string): boolean {
    const { origin, given } = this.entry(path);
    return origin.kind === 'flag' && [given].flat().some(isEmptyList);
  }

  /** Reports an option that is set although `allowed` is false. */
  allowOnlyIf(allowed: boolean, path: string, expected: string): void {
    if (!allowed && this.get(path) !== undefined) this.problem(path, expected);
  }

  /** Reports a certificate without its key, and vice versa. */
  checkPair(first: string, second: string): void {
    this.allowOnlyIf(this.get(second) !== undefined, first, `${second} as well`);
    this.allowOnlyIf(this.get(first) !== undefined, second, `${first} as well`);
  }

  #checkFile(path: string): void {
    const { check, files } = this.context;
    const file = this.get(path);
    if (!check || typeof file !== 'string' || this.entry(path).secret !== undefined) return;
    const found = files.stat(file);
    const value = JSON.stringify(file);
    const report = (details: Pick<ConfigProblem, ProblemDetail>): void =>
      this.problem(path, 'a readable file', { ...details, isUnreadable: true });
    if (mayBePastedSecret(this.entry(path), files)) report({ suggestion: `there is no such file (${HIDDEN_PATH_NOTE})` });
    else if (found === undefined) report({ value, suggestion: 'there is no such file' });
    else if (found.kind === 'directory') report({ value, suggestion: 'it is a directory' });
    else if (found.kind === 'unknown') report({ value, ...unreadable(file, found.error) });
  }

  /** Resolves a secret. Its systemd credential may be specific to this cluster or store, or shared by all that do not say `off`. */
  secret(path: string): Secret | undefined {
    const { name, uses, check } = this.context;
    const { option } = this.entry(path);
    const credential = option.credential ?? option.flag!;
    const own = name === undefined ? [] : [`${name}.${credential}`];
    const isOff = [path, `${path}File`].some((form) => this.entry(form).isOff);
    return resolveSecret(
      {
        entries: this.entries,
        path,
        credentials: isOff ? own : [...own, credential],
        validate: option.validate,
        // A password may end in a space.
        trimSpaces: path !== 'password',
      },
      { ...this.context, check: option.use === undefined ? check : uses.includes(option.use) },
    );
  }

  /** All schedules of a cluster use the time zone of the backups. */
  #schedule(path: string): Schedule {
    const jitter = this.get<number | undefined>(path.replace(/schedule$/, 'jitter'));
    return { cron: this.#cron(path), timeZone: this.get('backup.timeZone'), jitterMs: jitter ?? 0 };
  }

  #window(path: string): TimeWindow | undefined {
    const cron = this.#cron(path);
    return cron === undefined ? undefined : { cron, timeZone: this.get('backup.timeZone'), lengthMs: this.get(`${path}Length`) };
  }

  #cron(path: string): string | undefined {
    const expression = this.get<string | undefined>(path);
    return expression === 'off' ? undefined : expression;
  }
}
