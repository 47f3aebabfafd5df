/** Bundles etcd-warden and its dependencies into a few files, for the single executable or the npm package. */
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { basename, join, relative } from 'node:path';
import { build, transform, type BuildOptions, type Plugin } from 'esbuild';
import { version } from '../../src/version.ts';

export const ROOT = join(import.meta.dirname, '../..');

export interface Bundle {
  /** CommonJS modules by name: the entry points, and the chunks that they load lazily. */
  readonly modules: ReadonlyMap<string, string>;
  /** The source map of each module, keyed by file name, such as `main.js.map` (src/util/runtime/source-maps.ts). */
  readonly maps: ReadonlyMap<string, string>;
  /** The absolute paths of the bundled packages. */
  readonly packages: readonly string[];
}

const OPTIONS = { platform: 'node', target: 'node22.18', legalComments: 'none', logLevel: 'silent' } as const satisfies BuildOptions;

/** Identifiers are not minified, because some classes are identified by their name. */
const MINIFY_OPTIONS = { minifyWhitespace: true, minifySyntax: true, sourcesContent: false } as const satisfies BuildOptions;

/** Supports `import()` of a CommonJS package. esbuild generates only a default export, whereas Node also adds the named exports. */
const NAMED_EXPORTS = 'module.exports={__esModule:true,...module.exports.default,default:module.exports.default};';

/** Replaces `import.meta.url`, which CommonJS lacks, in modules that are written as files. */
const MODULE_URL_NAME = 'MODULE_URL';
const MODULE_URL_BANNER = `const ${MODULE_URL_NAME}=require('node:url').pathToFileURL(__filename).href;`;

/** The scripts of worker threads: see src/util/runtime/worker.ts. */
const WORKERS = ['src/archive/hash-worker.ts', 'src/store/local/stat-worker.ts'];

interface MapOptions {
  /** Without source maps, the build is faster. Stack traces then name functions, but no lines of the source. */
  readonly sourceMaps: boolean;
}

const WITH_MAPS: MapOptions = { sourceMaps: true };

/** Builds the bundle for the single executable. */
export function bundle(): Promise<Bundle> {
  // Code that uses `import.meta` never runs in the single executable.
  return bundleFrom(['src/cli/executable.ts', ...WORKERS], { logOverride: { 'empty-import-meta': 'silent' } }, WITH_MAPS);
}

/** Builds the bundle for one directory, in which the entry points of jobs and worker threads are next to the main module. */
export function bundleAsFiles(maps: MapOptions = WITH_MAPS): Promise<Bundle> {
  const entryPoints = ['src/cli/main.ts', 'src/daemon/child-main.ts', ...WORKERS];
  return bundleFrom(entryPoints, { define: { 'import.meta.url': MODULE_URL_NAME } }, maps);
}

/** Returns the package.json that src/version.ts reads in a bundle. The hash distinguishes builds with the same version. */
export function manifestOf(modules: Bundle['modules']): string {
  const hash = createHash('sha256');
  for (const name of [...modules.keys()].toSorted()) hash.update(`${name}\0${modules.get(name)}`);
  return `${JSON.stringify({ name: 'etcd-warden', version, bundleHash: hash.digest('hex') })}\n`;
}

/** Splits the code into chunks, because a single file would keep 10 MiB of source text in the idle daemon's memory. */
async function bundleFrom(
  entryPoints: string[],
  more: Pick<BuildOptions, 'define' | 'logOverride'>,
  { sourceMaps }: MapOptions,
): Promise<Bundle> {
  const options = { ...OPTIONS, ...MINIFY_OPTIONS, ...more };
  const { outputFiles, metafile, warnings } = await build({
    ...options,
    absWorkingDir: ROOT,
    entryPoints,
    bundle: true,
    // Otherwise the source maps would contain the target of a symlinked node_modules, and builds would not be reproducible.
    preserveSymlinks: true,
    // esbuild supports code splitting only for this format.
    format: 'esm',
    splitting: true,
    // Prefer the ES modules of a package, which can be tree-shaken.
    mainFields: ['module', 'main'],
    plugins: [bundledRequirePlugin],
    entryNames: '[name]',
    chunkNames: '[name]-[hash]',
    outdir: 'out',
    metafile: true,
    write: false,
    // The second pass reads this source map and produces a combined one.
    sourcemap: sourceMaps && 'inline',
  });
  const modules = new Map<string, string>();
  const maps = new Map<string, string>();
  for (const { path, text } of outputFiles) {
    const name = basename(path);
    const { entryPoint = '', inputs } = metafile.outputs[relative(ROOT, path)]!;
    const isOurs = Object.keys(inputs).every((input) => input.startsWith('src/'));
    const {
      code,
      map,
      warnings: more,
    } = await transform(isOurs ? withPlainExports(text) : text, {
      ...options,
      format: 'cjs',
      sourcefile: name,
      logOverride: { ...options.logOverride, 'commonjs-variable-in-esm': 'silent' },
      sourcemap: sourceMaps && 'external',
      supported: { 'dynamic-import': false },
      ...(text.includes(MODULE_URL_NAME) ? { banner: MODULE_URL_BANNER } : {}),
    });
    warnings.push(...more);
    if (sourceMaps) maps.set(`${name}.map`, map);
    modules.set(name, metafile.inputs[entryPoint]?.format === 'cjs' ? code + NAMED_EXPORTS : code);
  }
  if (warnings.length > 0)
    throw new Error(warnings.map(({ text, location }) => `esbuild: ${location?.file}:${location?.line}: ${text}`).join('\n'));
  const packages = new Set(Object.keys(metafile.inputs).flatMap((path) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path) ?? []));
  return { modules, maps, packages: [...packages].toSorted().map((directory) => join(ROOT, directory)) };
}

/**
 * Replaces the export statement at the end of a chunk with a plain object. For CommonJS, esbuild would put each export
 * behind two getters, which slow down every call between chunks. The source has no mutable exports (a lint rule), but
 * esbuild assigns those of a module that is loaded with `require` later, in `__esm`.
 */
function withPlainExports(text: string): string {
  if (text.includes('__esm')) return text;
  return text.replace(/\bexport\{([\w$, ]+)\};(?=\n(?:\/\/# sourceMappingURL=|$))/, (_, list: string) => {
    const properties = list.split(',').map((entry) => entry.split(' as ').toReversed().join(':'));
    return `module.exports={__esModule:true,${properties.join(',')}};`;
  });
}

/** A lazy load through `createRequire` would search the file system. esbuild's own `require` uses the bundle, and is just as lazy. */
const bundledRequirePlugin: Plugin = {
  name: 'require',
  setup(builder) {
    builder.onLoad({ filter: /[\\/]src[\\/].*\.ts$/ }, ({ path }) => {
      const text = readFileSync(path, 'utf8');
      if (!text.includes('createRequire')) return undefined;
      return { loader: 'ts', contents: replaceOnce(text, 'const require = createRequire(import.meta.url);', '', path) };
    });
  },
};

function replaceOnce(text: string, before: string, after: string, path: string): string {
  const parts = text.split(before);
  if (parts.length !== 2) throw new Error(`${path} has changed: expected exactly one occurrence of: ${before}`);
  return parts.join(after);
}
