import { expect, test } from 'vitest';
import { unitOf, useFakeHost } from '../../../test/support/fake-host.ts';
import { readKubeletFacts } from './kubelet.ts';

const { signal } = new AbortController();
const host = useFakeHost();
const CONFIG = 'var/lib/kubelet/config.yaml';
const UNIT = 'etc/systemd/system/kubelet.service';
const KIND = 'kind: KubeletConfiguration\n';
const HEADER = 'Filename Type Size Used Priority\n';
const SWAP = { 'proc/swaps': `${HEADER}/swap.img file 1024 0 -2\n`, [CONFIG]: KIND };

test.each<[string, boolean, Record<string, string>]>([
  ['the default', true, {}],
  ['a setting in a comment', true, { [CONFIG]: `${KIND}# failSwapOn: false` }],
  ['no swap', false, { 'proc/swaps': HEADER }],
  ['its configuration', false, { [CONFIG]: `${KIND}failSwapOn: False` }],
  ['its extra arguments', false, { 'etc/sysconfig/kubelet': 'KUBELET_EXTRA_ARGS="--fail-swap-on=false"' }],
  ['a drop-in', false, { [UNIT]: unitOf('ExecStart=kubelet'), [`${UNIT}.d/a.conf`]: unitOf('Environment=A=--fail-swap-on=false') }],
  [
    'a configuration that an environment file names',
    false,
    { [UNIT]: unitOf('EnvironmentFile=-/etc/k.env'), 'etc/k.env': 'A="--config=/etc/k.json"', 'etc/k.json': '{"failSwapOn": false}' },
  ],
  ['a configuration directory', false, { [UNIT]: unitOf('ExecStart=kubelet --config-dir /etc/k'), 'etc/k/1.conf': 'failSwapOn: false' }],
])('with %s, that the kubelet refuses swap is %s', async (_, refusesSwap, files) => {
  host.write({ ...SWAP, ...files });
  expect(await readKubeletFacts(signal, undefined, host.root)).toMatchObject({ refusesSwap });
});

test('a planned configuration counts instead of the present one', async () => {
  host.write({ ...SWAP, [CONFIG]: `${KIND}failSwapOn: false` });
  expect(await readKubeletFacts(signal, new Map([[`/${CONFIG}`, KIND]]), host.root)).toMatchObject({ refusesSwap: true });
});

test.each<[string, Record<string, string>]>([
  ['a flag', { [UNIT]: unitOf('Environment="A= \\', ' --image-service-endpoint=unix:///nonexistent/shim.sock"') }],
  ['its configuration', { [CONFIG]: 'imageServiceEndpoint: "unix:///nonexistent/shim.sock"' }],
  ['a path without a scheme', { [UNIT]: unitOf('ExecStart=kubelet --image-service-endpoint /nonexistent/shim.sock') }],
])("the kubelet's own image service is found in %s", async (_, files) => {
  host.write(files);
  expect(await readKubeletFacts(signal, undefined, host.root)).toMatchObject({ deadImageService: '/nonexistent/shim.sock' });
});
