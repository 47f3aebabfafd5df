/**
 * Explains references to environment variables, such as `${NAME}`, which other tools expand. Here they are literal text,
 * because a released file may contain them in a password or a prefix.
 */
import type { Option, Origin } from '../options/option.ts';
import type { ChosenFile } from './choose-file.ts';
import type { Environment } from './given-values.ts';
import type { ConfigProblem } from './problems.ts';
import type { Entry } from './schema.ts';

/** `${NAME}`, `${NAME:-default}` and `${env:NAME}`, and `$(NAME)` of Kubernetes. */
const BRACKETED = /\$\{(?:env:)?([A-Za-z_]\w*)(?:[:=?+-][^}]*)?\}|\$\(([A-Za-z_]\w*)\)/;
/** Only upper case, because Azure has the containers `$root` and `$web`. */
const BARE = /\$([A-Z_][A-Z\d_]+)\b/;
/** This form works for a secret in the file, and nowhere else. */
const SECRET_REFERENCE = /^env:([A-Z_][A-Z\d_]*)$/;

const RENDER_FIRST = 'write the value itself, or render the file first with `envsubst`';
const COMMENT = /(?:^|[ \t])#.*/;

export interface UnexpandedValue {
  /** The path of the option in its section, such as `accessKeyId`. */
  readonly option: string;
  readonly warning: string;
}

export function unexpandedValuesOf(entries: readonly Entry[], env: Environment): UnexpandedValue[] {
  return entries.flatMap((entry) => {
    const explanation = explainEntry(entry, env);
    return explanation === undefined ? [] : [{ option: entry.option.path, warning: `${entry.path}: ${explanation}` }];
  });
}

/** Gives the problems that a reference has caused their `cause`, and lists them first. */
export function withUnexpanded(
  problems: readonly ConfigProblem[],
  { entries, env }: { readonly entries: readonly Entry[]; readonly env: Environment },
  file: ChosenFile | undefined,
): ConfigProblem[] {
  const lines = (file?.text ?? '').split('\n');
  const explained = problems.map((problem) => {
    const entry = entries.find(({ path, origin }) => path === problem.path && origin === problem.origin);
    const cause = entry === undefined ? explainProblem(problem, lines) : explainEntry(entry, env);
    return cause === undefined ? problem : { ...problem, cause };
  });
  return explained.toSorted((a, b) => Number(a.cause === undefined) - Number(b.cause === undefined));
}

function explainEntry({ option, origin, given }: Entry, env: Environment): string | undefined {
  const texts = [given].flat().filter((each) => typeof each === 'string');
  const explanations = texts.map((text) =>
    isConfidential(option) ? explainConfidential(text, option, origin, env) : explainText(text, origin),
  );
  return explanations.find((explanation) => explanation !== undefined);
}

/** `user` may contain `user:password`. */
function isConfidential({ format }: Option): boolean {
  return format === 'secret' || format === 'user';
}

/** Without an entry, the problem is in a flag, a key or the YAML syntax. An unquoted `${NAME}` breaks `[…]` and `{…}`. */
function explainProblem({ path, value, origin }: ConfigProblem, lines: readonly string[]): string | undefined {
  if (origin.kind !== 'file') return explainText(value ?? '', origin);
  const line = (lines[origin.line - 1] ?? '').replace(COMMENT, '');
  const isSyntaxError = path === '';
  if (isSyntaxError && BRACKETED.test(line)) return `\${NAME} is not expanded; for a secret, write env:NAME; otherwise ${RENDER_FIRST}`;
  return explainText(path, origin) ?? explainText(value ?? '', origin);
}

function explainText(text: string, origin: Origin): string | undefined {
  const advice = origin.kind === 'file' ? RENDER_FIRST : 'pass the value itself';
  if (SECRET_REFERENCE.test(text)) return `${text} is not expanded, because env: works only for secrets in the file; ${advice}`;
  // The password in a URL may contain a dollar sign.
  const withoutPassword = text.replace(/(?<=\/\/)[^\s/]*@/, (user) => (BRACKETED.test(user) ? '${NAME}@' : ''));
  const [, braces, parentheses] = BRACKETED.exec(withoutPassword) ?? [];
  const reference = braces ? `\${${braces}}` : parentheses ? `$(${parentheses})` : BARE.exec(withoutPassword)?.[0];
  return reference === undefined ? undefined : `${reference} is not expanded; ${advice}`;
}

/** A part of the text is shown only if it names a variable that is set. Otherwise it could be part of a real password. */
function explainConfidential(text: string, { format }: Option, origin: Origin, env: Environment): string | undefined {
  const [reference, ...names] = BRACKETED.exec(text) ?? BARE.exec(text) ?? [];
  const setName = names.find((name) => name !== undefined && env[name] !== undefined);
  if (setName === undefined && !BRACKETED.test(text)) return undefined;
  const name = setName ?? 'NAME';
  const finding = `\${${name}} is not expanded`;
  if (origin.kind !== 'file') return `${finding}; pass the value itself`;
  const isWholeSecret = format === 'secret' && (text === reference || text === `env:${reference}`);
  return `${finding}; ${isWholeSecret ? `write env:${name} to read the environment variable` : RENDER_FIRST}`;
}
