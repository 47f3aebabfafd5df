import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { readRancherNode } from './distributions.ts';
import { K3S } from '../rancher.ts';

const CONFIG = '/etc/rancher/k3s/config.yaml';
const UNIT = '/etc/systemd/system/k3s.service';

function read(files: Readonly<Record<string, string>>): ReturnType<typeof readRancherNode> {
  const root = mkdtempSync(join(tmpdir(), 'warden-rancher-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  }
  return readRancherNode(K3S, root);
}

test('a node that Rancher provisioned is recognized by the JSON file that Rancher writes', async () => {
  const path = `${CONFIG}.d/50-rancher.yaml`;
  expect(await read({ [path]: '{\n  "disable-apiserver": true\n}' })).toEqual({ managedBy: path, splitRoles: true });
});

test.each([
  [{}, false],
  [{ [CONFIG]: '# disable-apiserver: true\n' }, false],
  [{ [CONFIG]: '- [not a map' }, false],
  [{ [CONFIG]: 'disable-etcd: "true"\n' }, true],
  [{ [CONFIG]: 'disable-apiserver: true\n', [`${CONFIG}.d/a.yml`]: 'disable-apiserver: false\n' }, false],
  [{ [UNIT]: "[Service]\nExecStart=/usr/local/bin/k3s \\\n    server \\\n\t'--disable-apiserver' \\\n" }, true],
  [{ [UNIT]: '[Service]\n# --disable-apiserver\nExecStart=k3s server --disable-etcd=false\n' }, false],
])('the roles of a standalone server with %j are split: %s', async (files, splitRoles) => {
  expect(await read(files)).toEqual({ managedBy: undefined, splitRoles });
});
