import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { screenLinesOf } from '../step.ts';
import { withBlocks } from '../../test/support/command-forms.ts';
import { changeHostPath, heldPathOf, stopPods, unparkPods } from './static-pods.ts';

const FLAG = `--listen-peer-urls=https://[fd00::1]:2380,https://pod-${process.pid}.test:2380`;

async function start(arg: string, prelude = ''): Promise<ChildProcess> {
  const child = spawn('sh', ['-c', `${prelude}echo; read -r line`, 'sh', arg]);
  onTestFinished(() => void child.kill('SIGKILL'));
  await once(child.stdout, 'data');
  return child;
}

/** Runs the commands after the restart of the kubelet. */
async function stop(manifest: string, seconds = 180): Promise<{ code: unknown; output: string }> {
  const root = mkdtempSync(join(tmpdir(), 'warden-pods-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  writeFileSync(join(root, 'etcd.yaml'), manifest);
  const script = stopPods('etcd')
    .slice(2)
    .flatMap(screenLinesOf)
    .join('\n')
    .replace(heldPathOf('etcd'), join(root, 'etcd.yaml'))
    .replace('timeout 180', `timeout ${seconds}`);
  // On standard input, the script itself is in no command line.
  const shell = spawn('sh');
  shell.stdin.end(`exec 2>&1\n${script}`);
  const [[code], output] = await Promise.all([once(shell, 'exit'), text(shell.stdout)]);
  return { code, output };
}

test.each([`    - ${FLAG}\n`, `    - "${FLAG}"\r\n`, `    - exec etcd ${FLAG} --name=a\n`])(
  'only the process with exactly the flag of %j is stopped',
  async (manifest) => {
    const [own, other] = await Promise.all([start(FLAG), start(`${FLAG}1`)]);
    expect(await stop(manifest)).toEqual({ code: 0, output: '' });
    expect([own.signalCode, other.signalCode]).toEqual(['SIGTERM', null]);
  },
);

test('a process that does not exit fails the commands at their deadline', async () => {
  const { pid } = await start(FLAG, 'trap "" TERM; ');
  expect(await stop(`- ${FLAG}\n`, 0.1)).toEqual({ code: 1, output: `${pid} is still running\n` });
});

test('a manifest without that flag stops nothing, and says so', async () => {
  const child = await start('');
  expect((await stop('')).output).toContain('stop the pods manually');
  expect(child.signalCode).toBeNull();
});

test('a manifest can be moved out and back twice, and no move overwrites another', () => {
  const root = mkdtempSync(join(tmpdir(), 'warden-pods-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const manifest = join(root, 'manifests/etcd.yaml');
  mkdirSync(join(root, 'manifests'));
  writeFileSync(manifest, 'current');
  writeFileSync(heldPathOf(manifest), 'earlier');
  const [[out], [back]] = [stopPods(manifest), unparkPods(manifest)];
  expect(spawnSync('sh', ['-ec', withBlocks([back, out, out, back, back]).join('\n')]).status).toBe(0);
  expect([manifest, `${heldPathOf(manifest)}.~1~`].map((path) => readFileSync(path, 'utf8'))).toEqual(['current', 'earlier']);
});

function moveVolume(manifest: string): { readonly code: number | null; readonly text: string } {
  const root = mkdtempSync(join(tmpdir(), 'warden-pods-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const path = join(root, 'etcd.yaml');
  writeFileSync(path, manifest);
  const script = changeHostPath('etcd', '/var/lib/etcd', "/srv/a&b #'c").join('\n').replaceAll(heldPathOf('etcd'), path);
  return { code: spawnSync('sh', ['-ec', script]).status, text: readFileSync(path, 'utf8') };
}

test.each([
  ['      path: ', '/var/lib/etcd', '\n'],
  ['      path: ', "'/var/lib/etcd/'", ' # data\r\n'],
  ['  volumes: [{hostPath: {path: ', '/var/lib/etcd', '}}]\n'],
  ['  "path": ', '"/var/lib/etcd"', ',\n'],
])('only the hostPath changes in %j%j', (before, value, after) => {
  const others = '- --data-dir=/var/lib/etcd\n- mountPath: /var/lib/etcd\n  path: /var/lib/etcd-certs\n';
  expect(moveVolume(others + before + value + after)).toEqual({ code: 0, text: `${others}${before}"/srv/a&b #'c"${after}` });
});

test('a manifest without that hostPath fails the commands', () => {
  expect(moveVolume('path: /var/lib\n')).toEqual({ code: 1, text: 'path: /var/lib\n' });
});
