import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { fakeProcess } from '../../test/support/fake-proc.ts';
import { removeDirectory, temporaryDirectory } from '../../test/support/watchdog.ts';
import { readUsedSettings } from './used-settings.ts';

const VIEW = { clusterId: 1n, members: [{ id: 1n, name: 'm1', peerUrls: [], clientUrls: ['http://10.0.0.1:2379'] }] };
const { signal } = new AbortController();
const OWN = ['--name=m1', '--advertise-client-urls', 'http://10.0.0.1:2379'];

let proc: string;
beforeEach(() => (proc = temporaryDirectory('proc')));
afterEach(() => removeDirectory(proc));

function processWith(args: readonly string[], environment?: readonly string[], files: Readonly<Record<string, string>> = {}): void {
  fakeProcess(proc, 17, { argv: args, ...(environment && { environment }), files });
}

async function found(): Promise<string[] | undefined> {
  const used = (await readUsedSettings(VIEW, signal, proc)).get(1n);
  return used?.settings.map(({ name, value, source }) => `${source} ${name}=${value}`);
}

test('flags are read in all forms, along with environment variables', async () => {
  processWith(['/usr/bin/etcd', ...OWN, '-debug', '--enable-v2=false'], ['PATH=/bin', 'ETCD_LOG_OUTPUT=stderr']);
  expect(await found()).toEqual([
    'flag name=m1',
    'flag advertise-client-urls=http://10.0.0.1:2379',
    'flag debug=true',
    'flag enable-v2=false',
    'variable log-output=stderr',
  ]);
});

test('the configuration file is found in the working directory of the process', async () => {
  const content = `name: 'm1' # ours\nadvertise-client-urls: http://10.0.0.1:2379\nenable-v2: true\npeer-transport-security:\n  debug: 1\n`;
  processWith(['etcd', '--config-file', 'etcd.yaml'], ['ETCD_DEBUG=1'], { 'etcd.yaml': content });
  expect(await found()).toEqual([
    'file name=m1',
    'file advertise-client-urls=http://10.0.0.1:2379',
    'file enable-v2=true',
    'file peer-transport-security=',
    'file peer-debug=1',
    'flag config-file=etcd.yaml',
  ]);
});

test("the settings are incomplete if another user's environment cannot be read", async () => {
  processWith(['etcd', ...OWN]);
  expect((await readUsedSettings(VIEW, signal, proc)).get(1n)?.complete).toBe(false);
});

test.each([
  ['a different binary', ['/bin/vi', 'etcd', ...OWN]],
  ['a member with the same name in a different cluster', ['etcd', '--name=m1', '--advertise-client-urls=http://10.0.9.9:2379']],
  ['a member with the defaults', ['etcd']],
])('%s does not count', async (_, args) => {
  processWith(args, []);
  expect(await found()).toBeUndefined();
  expect(await readUsedSettings(VIEW, signal, join(proc, 'missing'))).toEqual(new Map());
});
