import { readdirSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { describe, expect, test } from 'vitest';
import { BRINGS, expandPrograms, namedPrograms, unnamed, type OtherCommand } from '../../tools/programs.ts';
import { PROGRAMS } from '../../tools/setup/table.cjs';
import { importsOf } from './import-graph.ts';

const ROOT = join(import.meta.dirname, '../..');
const FOLDERS = ['test/integration', 'test/support', 'test/stores'];
const texts = new Map(
  FOLDERS.flatMap((folder) =>
    readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' }).map((name) => posix.join(folder, name)),
  )
    .filter((path) => path.endsWith('.ts'))
    .map((path) => [path, readFileSync(join(ROOT, path), 'utf8')]),
);

/** Every Debian system has these binaries, and every checkout has git. */
const EVERYWHERE =
  'bash chcon chroot cp dpkg dpkg-deb flock fsfreeze git ionice ldd losetup mkfifo script sh sha256sum sleep stat tar timeout unshare';
/** Tests that need these binaries are skipped on a host without them. */
const OPTIONAL = 'chattr python3';

/** Lists the binaries that are visible in the source. A test that runs any other binary fails at run time (see tools/programs.ts). */
function programsIn(text: string): string[] {
  const commands = [...text.matchAll(/\bprogram\('([\w-]+)'\)/g)].map(([, command]) => BRINGS[command as OtherCommand] ?? command!);
  const minors = [...text.matchAll(/\bminor: '(3\.\d)'|\bprogram\('\w+', '(3\.\d)'\)/g)].map(([, a, b]) => `etcd-${a ?? b}`);
  return [...commands, ...minors];
}

function reachedFrom(path: string): ReadonlySet<string> {
  const reached = new Set([path]);
  for (const each of reached)
    for (const name of importsOf({ path: each, text: (texts.get(each) ?? '').replaceAll(/^import type .*$/gm, '') }))
      if (texts.has(name)) reached.add(name);
  return reached;
}

describe('the binaries that integration tests use', () => {
  const files = [...texts].filter(([path]) => path.endsWith('.test.ts'));

  test('each test file declares the binaries that it runs', () => {
    const missing = files.flatMap(([path, text]) => {
      const named = namedPrograms(text);
      const used = new Set([...reachedFrom(path)].flatMap((each) => programsIn(texts.get(each)!)));
      const first = [...used].find((name) => !expandPrograms(named).includes(name));
      return first === undefined ? [] : `${path}: ${unnamed(first, named)}`;
    });
    expect(missing).toEqual([]);
  });

  test('no binary comes from the host, unless a freshly installed host has it too', () => {
    const allowed = new Set(`${EVERYWHERE} ${OPTIONAL}`.split(' '));
    const taken = [...texts].flatMap(([path, text]) =>
      [...text.matchAll(/(?<![.\w])(?:run|spawn|spawnSync|execFileSync|startProcess)\(\s*'([\w-]+)',\s*\[/g)]
        .filter(([, command]) => !allowed.has(command!))
        .map(([, command]) => `${path}: add ${command} to tools/setup/table.cjs, and run program('${command}')`),
    );
    expect(taken).toEqual([]);
  });

  test('each declared name is in the setup table', () => {
    const unknown = files.flatMap(([path, text]) =>
      expandPrograms(namedPrograms(text)).flatMap((name) => (name in PROGRAMS ? [] : `${path}: ${name}`)),
    );
    expect(unknown).toEqual([]);
  });
});
