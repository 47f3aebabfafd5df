import { expect, test } from 'vitest';
import type { Environment, Flags } from '../../config/load/given-values.ts';
import { loadConfig, type LoadedConfig } from '../../config/load/load.ts';
import type { DataSource } from '../../restore/candidates/types.ts';
import { splitCommand } from '../../suggest/complete.ts';
import { settingsForFile } from '../selection.ts';
import { planOnOtherHost } from './candidates-report.ts';

const RECIPIENT = 'age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p';
const DISK: DataSource = {
  kind: 'disk',
  name: 'm2',
  place: '/data',
  host: 'b',
  clusterId: '1',
  revision: '7',
  time: undefined,
  doubts: [],
};
const PLAN = ['etcd-warden', 'recover', '--data-dir', '/data', '--plan'];
const PROTECTION = `keyPrefix: /own/, encryption: {recipients: [${RECIPIENT}]}, signing: {keyFile: /key}, backup: {files: [kubeadm, /my files]}`;

function load(flags: Flags, env: Environment = {}, text = ''): LoadedConfig {
  const files = { read: () => text, stat: (path: string) => (path === '/key' ? ({ kind: 'file', mode: 0o600 } as const) : undefined) };
  return loadConfig({ flags, env, cwd: '/', files, uses: [] });
}

function loadFile(settings: string, env: Environment = {}): LoadedConfig {
  const text = `{stores: {disk: {type: local, path: /backups}}, clusters: {main: {endpoints: [a:1], ${settings}}}}`;
  return load({ config: '/w.yaml' }, env, text);
}

function printedBy(loaded: LoadedConfig): readonly string[] {
  const ranked = { sources: [DISK], best: DISK, why: 'it is the newest', open: [] };
  const { json } = planOnOtherHost(ranked, DISK, () => 'unused', settingsForFile(loaded), []);
  return splitCommand((json as { steps: { commands: string[] }[] }).steps[0]!.commands[0]!).words;
}

function environmentOf(words: readonly string[]): Environment {
  return Object.fromEntries(words.slice(1, -PLAN.length).map((word) => word.split('=') as [string, string]));
}

test('a plan on another host without a file protects its backup as the file of this host does', () => {
  expect(settingsForFile(load({}, environmentOf(printedBy(loadFile(PROTECTION)))))).toMatchObject({
    keyPrefix: '/own/',
    encryption: { recipients: [RECIPIENT] },
    signing: { key: { printablePath: '/key' } },
    backup: { files: ['kubeadm', '/my files'] },
  });
});

test('a host with a file warns of those environment variables only if its file differs', () => {
  const env = environmentOf(printedBy(loadFile(PROTECTION)));
  const warningsWith = (settings: string): string[] => loadFile(settings, env).warnings.filter((each) => each.includes('ETCD_WARDEN'));
  expect(warningsWith(PROTECTION)).toEqual([]);
  expect(warningsWith(PROTECTION.replace('keyFile: /key', 'keyFile: /other'))).toEqual([
    expect.stringContaining('ETCD_WARDEN_SIGNING_KEY_FILE'),
  ]);
});

test('the other host gets the recipients of a flag, but neither the store nor the identity, which it may lack', () => {
  const loaded = load({ from: ['/backups'], identityFile: '/key', recipients: [RECIPIENT] });
  expect(printedBy(loaded)).toEqual(['env', `ETCD_WARDEN_RECIPIENTS=${RECIPIENT}`, ...PLAN]);
});

test('without protection, the command needs no environment', () => {
  expect(printedBy(loadFile(''))).toEqual(PLAN);
});
