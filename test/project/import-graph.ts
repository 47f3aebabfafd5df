import { readdirSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';

/** A source file: its path relative to src, such as `store/local/store.ts`, and its text. */
export interface SourceFile {
  path: string;
  text: string;
}

// Each directory has one responsibility. It may import from any layer below its own, but never from its own layer or a higher one.
const LAYERS: readonly (readonly string[])[] = [
  ['cli'],
  ['daemon', 'installed', 'all-clusters'],
  ['http', 'notify', 'init', 'recover'],
  ['doctor'],
  ['member', 'drill'],
  ['restore'],
  ['backup', 'maintenance'],
  ['verify'],
  ['inspect', 'runs'],
  ['platform', 'changes', 'suggest'],
  ['catalog', 'etcd', 'data-dir'],
  ['archive'],
  ['store', 'kubernetes', 'retention'],
  ['disk', 'format', 'mvcc'],
  ['boltdb'],
];
// Every directory that is not pure may import these. They import neither each other nor any other directory.
const COMMON = ['config', 'telemetry'];
// Every directory that is not pure may import this too. It imports only the files directly in src.
const FOUNDATION = 'util';
// Layers inside a directory, for value imports. Types and the files directly in the directory are shared by all of them.
// `*` stands for everything that is not named, including those files.
const INNER_LAYERS: Readonly<Record<string, readonly (readonly string[])[]>> = {
  daemon: [['once', 'notified'], ['status'], ['cluster'], ['jobs']],
  restore: [['*'], ['plan'], ['from-member'], ['build']],
  changes: [['recorder'], ['join'], ['segments']],
  etcd: [['coordination', 'hashkv'], ['kv'], ['cluster'], ['client'], ['transport']],
  config: [['load'], ['options'], ['formats']],
};
// Pure directories take and return bytes or plain objects, and use no clock, disk or network. A nested one imports
// nothing from its parent directory either.
const PURE = ['boltdb', 'mvcc', 'format', 'kubernetes', 'retention', 'restore/loss/account', 'maintenance/planner', 'recover/decide'];
const HARMLESS = new Set(['node:buffer', 'node:crypto', 'node:zlib', 'node:util', 'hash-wasm', 'yaml', '@noble/ciphers/salsa.js']);
// Pure directories may import these outside files, which contain only tables, types and pure functions.
const PLAIN_FILES = new Set([
  'errors.ts',
  'etcd/known-bugs.ts',
  'mvcc/login-types.ts',
  'mvcc/raft-index.ts',
  'util/ssh-fields.ts',
  'config/types.ts',
  'util/names.ts',
  'util/net/host.ts',
  'util/words.ts',
  'util/values.ts',
  'util/backoff.ts',
  'util/units.ts',
  'util/values.ts',
  'util/values.ts',
  'etcd/cluster/voters.ts',
  'etcd/cluster/voters.ts',
  'etcd/cluster/split.ts',
  'util/suggestions.ts',
  'util/yaml-errors.ts',
  'util/yaml-limits.ts',
  'util/quote.ts',
  'util/script.ts',
  'step.ts',
  'format/claim.ts',
  'format/history-comparison.ts',
  'restore/loss/account/account.ts',
  'restore/loss/account/types.ts',
  'format/history-comparison.ts',
  'format/succession.ts',
  'format/succession-graph.ts',
  'restore/candidates/rank.ts',
  'restore/candidates/types.ts',
]);
/** Matches the source and data files of this project. */
const PROJECT_FILE = /\.(?:ts|json)$/;
// Matches a statement at the start of a line, as oxfmt formats it, or an `import()` call anywhere.
const IMPORT = /^(?:import|export)\b(?:[\w\s{},*$]*\bfrom)?\s*'([^'\s]+)'|\bimport\(\s*'([^'\s]+)'/gm;
const TYPE_IMPORT = /^(?:import|export) type\b[\w\s{},*$]*\bfrom\s*'[^']+'/gm;
// These functions only parse a string.
const ADDRESS_SYNTAX_IMPORT = /^import \{(?: isIP(?:v[46])?(?: as \w+)?,?)+ \} from 'node:net';/m;
const IMPURE = /\b(?:Date\.now|new Date\(\)|performance\.now|Math\.random|setTimeout|setInterval|setImmediate|fetch)\b|\bprocess\./;

/** Reads every source file under a directory. Tests are not part of the graph. */
export function readSources(directory: string): SourceFile[] {
  return readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.ts') && !path.endsWith('.test.ts'))
    .map((path) => ({ path: path.replaceAll('\\', '/'), text: readFileSync(join(directory, path), 'utf8') }));
}

/**
 * Lists a file's static and dynamic imports, including type imports. Project files appear as paths relative to src, and
 * other modules as written.
 */
export function importsOf(file: SourceFile): string[] {
  const code = withoutComments(file.text);
  const names = [...code.matchAll(IMPORT)].map((match) => match[1] ?? match[2] ?? '');
  // A declaration file has no code, so nothing loads it.
  const modules = names.filter((name) => !name.endsWith('.d.ts'));
  return modules.map((name) => (name.startsWith('.') ? posix.join(posix.dirname(file.path), name) : name));
}

// Like IMPORT, but only for static imports that remain after types are stripped.
const VALUE_IMPORT = /^(?:import|export)\b(?!\s+type\b)(?:[\w\s{},*$]*\bfrom)?\s*'([^'\s]+)'/gm;

/** Lists the packages and Node modules that load together with these files. It follows `import` statements, but not `import()` calls. */
export function loadedWith(files: readonly SourceFile[], entries: readonly string[]): ReadonlySet<string> {
  return new Set([...reachedFrom(files, entries)].filter((name) => !PROJECT_FILE.test(name)));
}

/** Lists the files that these may load, also with `import()`, unless the only way leads through one of the `barriers`. */
export function loadableFrom(files: readonly SourceFile[], entries: readonly string[], barriers: readonly string[]): SourceFile[] {
  const byPath = new Map(files.map((file) => [file.path, file]));
  const reached = new Set(entries);
  for (const path of reached) {
    const text = withoutComments(byPath.get(path)?.text ?? '').replaceAll(TYPE_IMPORT, '');
    for (const name of importsOf({ path, text })) if (!barriers.includes(name)) reached.add(name);
  }
  return files.filter(({ path }) => reached.has(path)).map(({ path, text }) => ({ path, text: withoutComments(text) }));
}

function reachedFrom(files: readonly SourceFile[], entries: readonly string[]): ReadonlySet<string> {
  const texts = new Map(files.map(({ path, text }) => [path, text]));
  const reached = new Set(entries);
  for (const path of reached)
    for (const [, name = ''] of withoutComments(texts.get(path) ?? '').matchAll(VALUE_IMPORT))
      reached.add(name.startsWith('.') ? posix.join(posix.dirname(path), name) : name);
  return reached;
}

/** For a pure directory that calls into other directories: lists the clock, disk and network access in all that it loads. */
export function impuritiesBehind(files: readonly SourceFile[], directory: string): string[] {
  const entries = files.map(({ path }) => path).filter((path) => path.startsWith(`${directory}/`));
  if (entries.length === 0) return [`${directory} has no files`];
  const reached = reachedFrom(files, entries);
  return files
    .filter(({ path }) => reached.has(path))
    .flatMap(({ path, text }) => {
      const code = withoutComments(text).replaceAll(TYPE_IMPORT, '').replace(ADDRESS_SYNTAX_IMPORT, '');
      const modules = importsOf({ path, text: code }).filter((name) => !PROJECT_FILE.test(name) && !HARMLESS.has(name));
      const calls = [IMPURE, /\bimport\(/].flatMap((pattern) => pattern.exec(code)?.[0] ?? []);
      return [...modules, ...calls].map((name) => `${path} uses ${name}, but ${directory} loads it and is pure`);
    });
}

/** Describes each import that violates the layering, in one sentence. */
export function layerViolations(files: readonly SourceFile[]): string[] {
  return files.flatMap((file) => {
    return importsOf(file)
      .filter((target) => target.endsWith('.ts'))
      .flatMap((target) => {
        const reason = violationReason(file.path, target);
        return reason === undefined ? [] : [`${file.path} imports ${target}: ${reason}`];
      });
  });
}

/** Lists the forbidden imports and APIs that pure directories use. */
export function impurities(files: readonly SourceFile[]): string[] {
  return files.flatMap((file) => {
    const pure = pureDirectoryOf(file.path);
    if (pure === undefined) return [];
    const foreign = importsOf(file).filter((name) => !PROJECT_FILE.test(name) && !HARMLESS.has(name));
    const used = IMPURE.exec(withoutComments(file.text));
    return [
      ...foreign.map((name) => `${file.path} imports ${name}, but ${pure} is pure`),
      ...(used === null ? [] : [`${file.path} uses ${used[0]}, but ${pure} is pure`]),
    ];
  });
}

/** Lists the packages that the source imports but that are not runtime dependencies. */
export function undeclared(files: readonly SourceFile[], dependencies: readonly string[]): string[] {
  return files.flatMap((file) =>
    importsOf(file)
      .filter((name) => !PROJECT_FILE.test(name) && !name.startsWith('node:'))
      .filter((name) => !dependencies.some((each) => name === each || name.startsWith(`${each}/`)))
      .map((name) => `${file.path} imports ${name}, which a production install does not have`),
  );
}

/** Lists the import cycles, each as the path around the cycle. */
export function cycles(files: readonly SourceFile[]): string[] {
  const graph = new Map(files.map((file) => [file.path, importsOf(file).filter((target) => target.endsWith('.ts'))]));
  const done = new Set<string>();
  const found: string[] = [];
  const visit = (path: string, trail: readonly string[]): void => {
    const start = trail.indexOf(path);
    if (start !== -1) {
      found.push([...trail.slice(start), path].join(' -> '));
      return;
    }
    if (done.has(path)) return;
    for (const target of graph.get(path) ?? []) visit(target, [...trail, path]);
    done.add(path);
  };
  for (const path of graph.keys()) visit(path, []);
  return found;
}

/** Describes each value import that violates the layers inside a directory. */
export function innerLayerViolations(files: readonly SourceFile[]): string[] {
  return files.flatMap(({ path, text }) => {
    const [directory = '', from = ''] = path.split('/');
    const layers = INNER_LAYERS[directory] ?? [];
    const groupOf = (name: string): string => (layers.flat().includes(name) ? name : '*');
    const innerLayerOf = (name: string): number => layers.findIndex((layer) => layer.includes(groupOf(name)));
    return importsOf({ path, text: text.replaceAll(TYPE_IMPORT, '') }).flatMap((target) => {
      const [targetDirectory, to = ''] = target.split('/');
      const [upper, lower] = [innerLayerOf(from), innerLayerOf(to)];
      const isAllowed = targetDirectory !== directory || groupOf(from) === groupOf(to) || upper === -1 || lower === -1 || upper < lower;
      return isAllowed ? [] : [`${path} imports ${target}: ${to} is not in a layer below ${from}`];
    });
  });
}

function violationReason(path: string, target: string): string | undefined {
  const [from, to] = [directoryOf(path), directoryOf(target)];
  const pure = pureDirectoryOf(path);
  if (to === '..' || target.startsWith('../')) return 'it is outside src';
  if (pure !== undefined && PLAIN_FILES.has(target)) return undefined;
  if (to === '') return pure === undefined ? undefined : `${pure} is pure`;
  if (pure !== undefined && pure !== from) return target.startsWith(`${pure}/`) ? undefined : `${pure} is pure`;
  if (from === to) return undefined;
  if (from === FOUNDATION) return `${from} must not import any other directory`;
  if (to === FOUNDATION && from !== '') return pure === undefined ? undefined : `${pure} is pure`;
  if (path === 'context.ts') return COMMON.includes(to) ? undefined : 'every directory imports it';
  if (from === '') return 'a file directly in src must not import from a directory';
  if (COMMON.includes(from)) return `${from} must not import any other directory`;
  if (COMMON.includes(to)) return pure === undefined ? undefined : `${pure} is pure`;
  const [upper, lower] = [layerOf(from), layerOf(to)];
  if (upper === -1 || lower === -1) return `${upper === -1 ? from : to} belongs to no layer`;
  return upper < lower ? undefined : `${to} is not in a layer below ${from}`;
}

function pureDirectoryOf(path: string): string | undefined {
  return PURE.find((directory) => path.startsWith(`${directory}/`));
}

function layerOf(directory: string): number {
  return LAYERS.findIndex((layer) => layer.includes(directory));
}

/** Returns the top-level directory of a path relative to src, or an empty string for a file directly in src. */
function directoryOf(path: string): string {
  return path.includes('/') ? path.slice(0, path.indexOf('/')) : '';
}

function withoutComments(text: string): string {
  return text.replaceAll(/\/\*[\s\S]*?\*\//g, '').replaceAll(/^\s*\/\/.*$/gm, '');
}
