/** Puts the program and all packages that it uses into a few files: for a single executable, or for the npm package. */
import { readFileSync } from 'node:fs';
import { basename, join, relative } from 'node:path';
import { build, transform, type BuildOptions, type Plugin } from 'esbuild';

export const ROOT = join(import.meta.dirname, '../..');

export interface Bundle {
  /** CommonJS by name: the entries, and parts that each loads when it needs them. */
  readonly modules: ReadonlyMap<string, string>;
  /** The source map of each, by the name of its file, such as `main.js.map` (src/stack.ts). */
  readonly maps: ReadonlyMap<string, string>;
  /** The folders of the packages inside, as absolute paths. */
  readonly packages: readonly string[];
}

const OPTIONS = { platform: 'node', target: 'node22.18', legalComments: 'none', logLevel: 'silent' } as const satisfies BuildOptions;

/** Names stay: some classes tell what they are by their name. */
const SMALL = { minifyWhitespace: true, minifySyntax: true, sourcesContent: false } as const satisfies BuildOptions;

/** For `import()` of a CommonJS package: esbuild makes a module with a default export only, where Node adds the names. */
const NAMED_EXPORTS = 'module.exports={__esModule:true,...module.exports.default,default:module.exports.default};';

/** What a module that is a file has in place of `import.meta.url`, which CommonJS lacks. */
const URL_OF_FILE = 'MODULE_URL';
const URL_DEFINED = `const ${URL_OF_FILE}=require('node:url').pathToFileURL(__filename).href;`;

/** For a single executable. */
export function bundle(): Promise<Bundle> {
  // Lines with `import.meta` run only without a single executable.
  return bundleFrom(['src/cli/executable.ts', 'src/archive/hash-worker.ts'], { logOverride: { 'empty-import-meta': 'silent' } });
}

/** To be written into one folder, where the program finds its jobs and threads beside itself. */
export function bundleAsFiles(): Promise<Bundle> {
  return bundleFrom(['src/cli/main.ts', 'src/daemon/child-main.ts', 'src/archive/hash-worker.ts'], {
    define: { 'import.meta.url': URL_OF_FILE },
  });
}

/** One file for everything would keep 10 MiB of source text in the memory of the idle daemon. */
async function bundleFrom(entryPoints: string[], more: Pick<BuildOptions, 'define' | 'logOverride'>): Promise<Bundle> {
  const options = { ...OPTIONS, ...SMALL, ...more };
  const { outputFiles, metafile, warnings } = await build({
    ...options,
    absWorkingDir: ROOT,
    entryPoints,
    bundle: true,
    // The maps would otherwise tell where a linked node_modules lies, and differ from one build to the next.
    preserveSymlinks: true,
    // esbuild splits only modules of this format.
    format: 'esm',
    splitting: true,
    // The modules of a package that a bundler can shorten.
    mainFields: ['module', 'main'],
    plugins: [requireInside],
    entryNames: '[name]',
    chunkNames: '[name]-[hash]',
    outdir: 'out',
    metafile: true,
    write: false,
    // The second step reads it and makes one for both.
    sourcemap: 'inline',
  });
  const modules = new Map<string, string>();
  const maps = new Map<string, string>();
  for (const { path, text } of outputFiles) {
    const name = basename(path);
    const {
      code,
      map,
      warnings: more,
    } = await transform(text, {
      ...options,
      format: 'cjs',
      sourcefile: name,
      sourcemap: 'external',
      supported: { 'dynamic-import': false },
      ...(text.includes(URL_OF_FILE) ? { banner: URL_DEFINED } : {}),
    });
    warnings.push(...more);
    const { entryPoint = '' } = metafile.outputs[relative(ROOT, path)]!;
    maps.set(`${name}.map`, map);
    modules.set(name, metafile.inputs[entryPoint]?.format === 'cjs' ? code + NAMED_EXPORTS : code);
  }
  if (warnings.length > 0)
    throw new Error(warnings.map(({ text, location }) => `esbuild: ${location?.file}:${location?.line}: ${text}`).join('\n'));
  const packages = new Set(Object.keys(metafile.inputs).flatMap((path) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path) ?? []));
  return { modules, maps, packages: [...packages].toSorted().map((folder) => join(ROOT, folder)) };
}

/** A source that loads a package late with `createRequire` would look for files. esbuild's own `require` is as late. */
const requireInside: Plugin = {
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
  if (parts.length !== 2) throw new Error(`${path} has changed: it should contain this once: ${before}`);
  return parts.join(after);
}
