import { readdirSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { describe, expect, test } from 'vitest';
import { PROVIDED_BY, expandPrograms, declaredPrograms, undeclaredMessage, type OtherCommand } from '../../tools/programs.ts';
import { PROGRAMS } from '../../tools/setup/table.cjs';
import { importsOf } from './import-graph.ts';

const ROOT = join(import.meta.dirname, '../..');
const DIRECTORIES = ['test/integration', 'test/support', 'test/stores'];
const texts = new Map(
  DIRECTORIES.flatMap((directory) =>
    readdirSync(join(ROOT, directory), { recursive: true, encoding: 'utf8' }).map((name) => posix.join(directory, name)),
  )
    .filter((path) => path.endsWith('.ts'))
    .map((path) => [path, readFileSync(join(ROOT, path), 'utf8')]),
);

/** Every Debian system has these binaries, and every checkout has git. */
const ALWAYS_INSTALLED =
  'bash chcon chroot cp dpkg dpkg-deb flock fsfreeze git ionice ldd losetup mkfifo mount nsenter script sh sha256sum sleep stat tar timeout umount unshare';
/** Its test also needs root and a file system with attribute flags, so it is listed as skipped on many hosts. */
const OPTIONAL = 'chattr';

/** Lists the binaries that are visible in the source. A test that runs any other binary fails at run time (see tools/programs.ts). */
function programsIn(text: string): string[] {
  const commands = [...text.matchAll(/\bprogram\('([\w-]+)'\)/g)].map(([, command]) => PROVIDED_BY[command as OtherCommand] ?? command!);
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
      const named = declaredPrograms(text);
      const used = new Set([...reachedFrom(path)].flatMap((each) => programsIn(texts.get(each)!)));
      const first = [...used].find((name) => !expandPrograms(named).includes(name));
      return first === undefined ? [] : `${path}: ${undeclaredMessage(first, named)}`;
    });
    expect(missing).toEqual([]);
  });

  test('no binary comes from the host, unless a freshly installed host has it too', () => {
    const allowed = new Set(`${ALWAYS_INSTALLED} ${OPTIONAL}`.split(' '));
    const violations = [...texts].flatMap(([path, text]) =>
      [...text.matchAll(/(?<![.\w])(?:run|spawn|spawnSync|execFileSync|startProcess)\(\s*'([\w-]+)',\s*\[/g)]
        .filter(([, command]) => !allowed.has(command!))
        .map(([, command]) => `${path}: add ${command} to tools/setup/table.cjs, and run program('${command}')`),
    );
    expect(violations).toEqual([]);
  });

  test('each declared name is in the setup table', () => {
    const unknown = files.flatMap(([path, text]) =>
      expandPrograms(declaredPrograms(text)).flatMap((name) => (name in PROGRAMS ? [] : `${path}: ${name}`)),
    );
    expect(unknown).toEqual([]);
  });
});
