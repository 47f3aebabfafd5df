import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import {
  cycles,
  impurities,
  impuritiesBehind,
  importsOf,
  innerLayerViolations,
  layerViolations,
  readSources,
  undeclared,
} from './import-graph.ts';

const ROOT = join(import.meta.dirname, '../..');
const sources = readSources(join(ROOT, 'src'));
const { dependencies } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as { dependencies: Record<string, string> };

describe('the import graph of src', () => {
  test('imports between directories point only to lower layers', () => {
    expect(layerViolations(sources)).toEqual([]);
  });

  test('value imports between the subdirectories of daemon, restore, changes, etcd and config point only to lower layers', () => {
    expect(innerLayerViolations(sources)).toEqual([]);
  });

  test('the everyday job stands without the disaster tools', () => {
    const everyday = sources.filter(({ path }) => /^(backup|retention|maintenance|verify)\//.test(path));
    expect(everyday.flatMap(importsOf).filter((target) => /^(restore|recover|member)\//.test(target))).toEqual([]);
  });

  test('pure directories use no clock, disk or network', () => {
    expect(impurities(sources)).toEqual([]);
  });

  test.each(['doctor/assessment', 'catalog/generations'])('%s, with all that it loads, uses no clock, disk or network', (directory) => {
    expect(impuritiesBehind(sources, directory)).toEqual([]);
  });

  test('there are no import cycles', () => {
    expect(cycles(sources)).toEqual([]);
  });

  test('the source imports only packages that a production install has', () => {
    expect(undeclared(sources, Object.keys(dependencies))).toEqual([]);
  });
});

describe('the layout of src', () => {
  test('at most six files are directly in src', () => {
    const files = readdirSync(join(ROOT, 'src'), { withFileTypes: true }).filter((entry) => entry.isFile());
    expect(files.length).toBeLessThanOrEqual(6);
  });

  test('ARCHITECTURE.md names every top-level directory', () => {
    const page = readFileSync(join(ROOT, 'ARCHITECTURE.md'), 'utf8');
    const directories = new Set(sources.flatMap(({ path }) => (path.includes('/') ? path.split('/', 1) : [])));
    expect([...directories].filter((name) => !page.includes(`\`${name}\``))).toEqual([]);
  });
});

test('only src/catalog lists backups without the trust checks that the configuration requires', () => {
  const callers = sources.filter(({ path, text }) => !path.startsWith('catalog/') && /\breadCatalog\b/.test(text));
  expect(callers.map(({ path }) => path)).toEqual([]);
});

describe('the import graph check', () => {
  const file = (path: string, ...lines: string[]): { path: string; text: string } => ({ path, text: lines.join('\n') });

  test('finds imports in every form, and ignores those in comments', () => {
    const text = file(
      'cli/a.ts',
      "import { x } from './b.ts';",
      'import {',
      '  type Y,',
      "} from '../backup/c.ts';",
      "import type { Z } from '../store/d.ts';",
      "export { q } from '../archive/e.ts';",
      "import 'side-effect';",
      "const lazy = await import('./commands/f.ts');",
      "// import { no } from './no.ts';",
      "/* import { no } from './no.ts'; */",
    );
    expect(importsOf(text)).toEqual(['cli/b.ts', 'backup/c.ts', 'store/d.ts', 'archive/e.ts', 'side-effect', 'cli/commands/f.ts']);
  });

  test('accepts an import that skips layers downwards, and an import within a directory', () => {
    const good = [file('cli/a.ts', "import '../format/x.ts';", "import './b.ts';", "import '../config/c.ts';", "import '../errors.ts';")];
    expect(layerViolations(good)).toEqual([]);
  });

  test.each([
    ['upwards', 'store/a.ts', '../backup/x.ts'],
    ['sideways', 'format/a.ts', '../mvcc/x.ts'],
    ['from a pure directory to config', 'retention/a.ts', '../config/x.ts'],
    ['from a pure directory to a file that is not on the allowlist', 'format/a.ts', '../version.ts'],
    ['from a pure directory to its parent directory', 'maintenance/planner/a.ts', '../types.ts'],
    ['from a nested pure directory to a lower layer', 'maintenance/planner/a.ts', '../../etcd/x.ts'],
    ['from config to telemetry', 'config/a.ts', '../telemetry/x.ts'],
    ['from config downwards', 'config/a.ts', '../store/x.ts'],
    ['from the root downwards', 'errors.ts', './store/x.ts'],
    ['to a directory that belongs to no layer', 'cli/a.ts', '../utils/x.ts'],
    ['from util to another directory', 'util/a.ts', '../config/x.ts'],
    ['from a pure directory to util', 'format/a.ts', '../util/x.ts'],
    ['out of src', 'cli/a.ts', '../../tools/x.ts'],
  ])('rejects an import %s', (_, path, target) => {
    expect(layerViolations([file(path, `import { x } from '${target}';`)])).toHaveLength(1);
  });

  test.each([
    ['upwards', 'etcd/transport/a.ts', '../client/x.ts'],
    ['to the unnamed rest', 'restore/build/a.ts', '../perform.ts'],
    ['sideways', 'etcd/hashkv/a.ts', '../coordination/x.ts'],
  ])('rejects a value import %s inside a directory, and accepts a type import', (_, path, target) => {
    expect(innerLayerViolations([file(path, `import { x } from '${target}';`)])).toHaveLength(1);
    expect(innerLayerViolations([file(path, `import type { X } from '${target}';`)])).toEqual([]);
  });

  test('rejects clock and disk access in a pure directory, and allows them elsewhere', () => {
    const lines = ["import { readFile } from 'node:fs/promises';", 'export const now = Date.now();'];
    const files = ['boltdb/a.ts', 'maintenance/planner/a.ts', 'maintenance/a.ts', 'store/a.ts'].map((path) => file(path, ...lines));
    expect(impurities(files)).toHaveLength(4);
  });

  test('follows the value imports of a pure directory to clock and disk access, but not its type imports', () => {
    const impure = file('b/y.ts', "import { readFile } from 'node:fs/promises';", 'export const now = Date.now();');
    expect(impuritiesBehind([file('a/x.ts', "import { now } from '../b/y.ts';"), impure], 'a')).toHaveLength(2);
    expect(impuritiesBehind([file('a/x.ts', "import type { Y } from '../b/y.ts';"), impure], 'a')).toEqual([]);
  });

  test('finds a cycle of three files', () => {
    const cycle = [file('a/x.ts', "import './y.ts';"), file('a/y.ts', "import './z.ts';"), file('a/z.ts', "import './x.ts';")];
    expect(cycles(cycle)).toEqual(['a/x.ts -> a/y.ts -> a/z.ts -> a/x.ts']);
  });

  test('rejects a development dependency in the source', () => {
    expect(undeclared([file('cli/a.ts', "import fc from 'fast-check';", "import 'convict/x';")], ['convict'])).toHaveLength(1);
  });
});
