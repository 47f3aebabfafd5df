import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { loadedWith, readSources } from './import-graph.ts';

const sources = readSources(join(import.meta.dirname, '../../src'));
const commands = sources.map(({ path }) => path).filter((path) => path.startsWith('cli/commands/'));
/** Every command that reads a local store without a configuration file loads these files. */
const COMMON = [
  'cli/main.ts',
  'cli/args.ts',
  'suggest/current-flags.ts',
  'config/load/load.ts',
  'catalog/load.ts',
  'store/stores.ts',
  'store/local/store.ts',
];
/**
 * Each of these takes longer to load than a command's own work: gRPC and its messages 200 ms, YAML 60 ms, and undici,
 * which node:http loads, 70 ms.
 */
const LARGE = /^(?:@|yaml$|pino$|age-encryption$|node:https?2?$|node:tls$)/;
/** Each of these loads in one or two milliseconds. */
const SMALL = new Set(['@exodus/bytes/encoding-lite.js', '@scure/base', 'damerau-levenshtein', 'get-east-asian-width']);

test('no source file has a `using` declaration, because Node 22 cannot parse it and an installation from git runs the source', () => {
  const newer = sources.filter(({ text }) => /^\s*(?:await )?using \w+ =/m.test(text));
  expect(newer.map(({ path }) => path)).toEqual([]);
});

describe('command startup', () => {
  test('loads only commander and small packages, even for the help of a command', () => {
    const packages = [...loadedWith(sources, ['cli/main.ts', ...commands])].filter((name) => !name.startsWith('node:'));
    expect(packages.filter((name) => !SMALL.has(name))).toEqual(['commander']);
  });

  test.each([
    ['list', ['backup/cleanup/prune.ts']],
    ['show', []],
    ['restore', ['cli/restore/restore.ts']],
    ['get', ['cli/inspect/get.ts']],
    ['diff', ['cli/inspect/diff.ts']],
    ['keys', ['cli/inspect/keys.ts']],
    ['verify', ['verify/verify.ts', 'verify/verify-file.ts']],
    ['prune', ['backup/cleanup/prune.ts']],
    ['export', ['restore/export/export.ts', 'restore/export/file.ts']],
  ])('%s loads nothing large before it is needed', (command, work) => {
    const loaded = [...loadedWith(sources, [...COMMON, commands.find((path) => path.endsWith(`/${command}.ts`))!, ...work])];
    expect(loaded.filter((name) => LARGE.test(name) && !SMALL.has(name))).toEqual([]);
  });

  test('only the S3 and Azure SDKs load undici', () => {
    const importing = sources.filter((file) => loadedWith([file], [file.path]).has('node:http')).map(({ path }) => path);
    expect(importing.filter((path) => !/^store\/(?:s3|azure)\//.test(path))).toEqual([]);
  });

  test('an S3 store loads no Azure or Google package, an Azure store no S3 package, and a store with a key no identity library', () => {
    const packagesOf = (path: string): string[] =>
      [...loadedWith(sources, [path])].filter((name) => /^(?:@aws-sdk\/|@azure\/|google-)/.test(name));
    expect(packagesOf('store/s3/store.ts')).toEqual(['@aws-sdk/client-s3']);
    expect(packagesOf('store/azure/store.ts')).toEqual(['@azure/storage-blob']);
  });
});

describe('the modules that load with a file', () => {
  const file = (path: string, ...lines: string[]): { path: string; text: string } => ({ path, text: lines.join('\n') });

  test('are its transitive value imports, without dynamic imports', () => {
    const files = [
      file(
        'a.ts',
        "import { b } from './b.ts';",
        "import type { C } from 'only-types';",
        "const late = await import('late');",
        "// import 'no';",
      ),
      file('b.ts', "export { c } from './c/c.ts';"),
      file('c/c.ts', 'import {', '  d,', "} from 'package';", "import { a } from '../a.ts';", "import 'node:fs';"),
    ];
    expect([...loadedWith(files, ['a.ts'])].toSorted()).toEqual(['node:fs', 'package']);
  });
});
