/** Sends the program as `recover --statefulset` does. Local processes stand in for `kubectl exec`. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { expect, test } from 'vitest';
import { WardenError } from '../../../src/errors.ts';
import { UnfitImage } from '../../../src/recover/statefulset/helper-pod.ts';
import { type Exec, type Program, ProgramSender, THIS_PROGRAM } from '../../../src/recover/statefulset/program.ts';
import { version } from '../../../src/version.ts';
import { run } from '../../support/processes.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

const ROOT = join(import.meta.dirname, '../../..');
const SINGLE = { executable: '/bin/echo', script: undefined };

const exec: Exec = ([file = '', ...args]) => {
  const child = spawn(file, args, { env: { PATH: `${dirname(process.execPath)}:/usr/bin:/bin` } });
  const ended = Promise.all([once(child, 'close'), text(child.stderr)]);
  return { child, failure: ended.then(([[code], stderr]) => (code === 0 ? undefined : new WardenError('failed', stderr))) };
};

function send(program: Partial<Program>, directory = temporaryDirectory('pod')): Promise<string[]> {
  return new ProgramSender({ ...THIS_PROGRAM, ...program }, directory).send(exec);
}

/** Installs a tiny source as npm installs a repository: next to its dependency. @returns its script */
function installFromGit(dependency: string): string {
  const modules = join(temporaryDirectory('install'), 'node_modules');
  const files = {
    'etcd-warden/package.json': JSON.stringify({ type: 'module', dependencies: { [dependency]: '1' } }),
    'etcd-warden/src/cli/main.ts': "import word from 'hoisted'; console.log(word as string);",
    'hoisted/package.json': JSON.stringify({ peerDependencies: { absent: '1' } }),
    'hoisted/index.js': "module.exports = 'found';",
  };
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(modules, name)), { recursive: true });
    writeFileSync(join(modules, name), content);
  }
  cpSync(join(ROOT, 'bin'), join(modules, 'etcd-warden/bin'), { recursive: true });
  return join(modules, 'etcd-warden/bin/etcd-warden');
}

test('a single executable runs where it was sent', async () => {
  const [sent = ''] = await send(SINGLE);
  expect(await run(sent, ['arrived'])).toBe('arrived\n');
});

test('a single executable for another CPU is refused before it is sent, with what to do, and no other image is tried', async () => {
  const directory = temporaryDirectory('pod');
  const sending = send({ ...SINGLE, architecture: 's390x' }, directory);
  await expect(sending).rejects.toMatchObject({
    code: 'refused',
    message: `the node runs Linux on ${THIS_PROGRAM.architecture}, and this program is built for linux on s390x`,
    hint: expect.stringContaining('use the npm package'),
  });
  await expect(sending).rejects.not.toBeInstanceOf(UnfitImage);
  expect(readdirSync(directory)).toEqual([]);
});

test("an installation from git runs on another CPU with the image's Node, and finds a dependency that is installed next to it", async () => {
  const [node = '', ...args] = await send({ script: installFromGit('hoisted'), architecture: 's390x' });
  expect(await run(node, args)).toBe('found\n');
});

test('an installation that lacks a dependency is refused', async () => {
  await expect(send({ script: installFromGit('missing') })).rejects.toThrow(/the package missing, which .* is not installed/);
});

test('a checkout arrives with all that its dependencies load', async () => {
  const [node = '', script = ''] = await send({ script: join(ROOT, 'bin/etcd-warden') });
  expect(await run(node, [script, '--version'])).toContain(version);
  // These packages refuse an import of their root.
  const entries = JSON.stringify({ '@noble/ciphers': '@noble/ciphers/chacha.js', '@exodus/bytes': '@exodus/bytes/encoding-lite.js' });
  const loadAll = `for (const name in require('./package.json').dependencies) import(${entries}[name] ?? name)`;
  await run(node, ['-e', loadAll], { cwd: join(script, '../..') });
});
