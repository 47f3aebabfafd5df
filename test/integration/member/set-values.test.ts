// @programs etcd
/** Writes each kind of value into each form of settings, starts etcd with the result, and reads what it uses from its log. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { parseEnvironmentFile } from '../../../src/platform/instances/unit-files.ts';
import { readUnitCommand } from '../../../src/platform/instances/units.ts';
import { type SettingChange, withPodFlag } from '../../../src/platform/service/settings-text.ts';
import { planUnitEdits } from '../../../src/platform/service/systemd.ts';
import { variableOf } from '../../../src/platform/settings.ts';
import { minorsUnderTest, program } from '../../../tools/programs.ts';
import { podOf, unitOf, useFakeHost } from '../../support/fake-host.ts';
import { freePorts, startProcess, until } from '../../support/processes.ts';

type Settings = Readonly<Record<string, string>>;
type Form = (settings: Settings, changes: readonly SettingChange[]) => Promise<{ args: readonly string[]; env?: Settings }>;

const UNIT = '/etc/systemd/system/etcd.service';
const host = useFakeHost();
const read = (path: string): string => (existsSync(join(host.root, path)) ? readFileSync(join(host.root, path), 'utf8') : '');
const flagsOf = (settings: Settings): string[] => Object.entries(settings).map(([flag, value]) => `--${flag}=${value}`);

async function editUnit(files: Settings, changes: readonly SettingChange[]): Promise<void> {
  host.write(files);
  const edits = await planUnitEdits('etcd.service', changes, new AbortController().signal, { root: host.root });
  for (const { path, text } of edits) writeFileSync(path, text);
}

function configFile(format: (settings: Settings) => string): Form {
  return async (settings, changes) => {
    await editUnit({ [UNIT]: unitOf('ExecStart=/usr/bin/etcd --config-file /etcd.conf'), '/etcd.conf': format(settings) }, changes);
    return { args: ['--config-file', join(host.root, 'etcd.conf')] };
  };
}

const FORMS: Readonly<Record<string, Form>> = {
  'a YAML file': configFile(stringify),
  'a JSON file': configFile(JSON.stringify),
  async 'an environment file'(settings, changes) {
    const lines = Object.entries(settings).map(([flag, value]) => `${variableOf(flag)}="${value}"\n`);
    await editUnit({ [UNIT]: unitOf('EnvironmentFile=/etcd.env', 'ExecStart=/usr/bin/etcd'), '/etcd.env': lines.join('') }, changes);
    return { args: [], env: Object.fromEntries(parseEnvironmentFile(read('etcd.env'))) };
  },
  async 'the flags of a unit'(settings, changes) {
    const flags = [...flagsOf(settings), ...changes.map(({ flag }) => `--${flag}=0`)];
    await editUnit({ [UNIT]: unitOf(`ExecStart=/usr/bin/etcd ${flags.join(' ')}`) }, changes);
    return { args: (await readUnitCommand('etcd.service', host.root)).slice(1) };
  },
  async 'a static pod'(settings, changes) {
    const manifest = changes.reduce(withPodFlag, stringify(parse(podOf(['etcd', ...flagsOf(settings)]))));
    const { spec } = parse(manifest) as { spec: { containers: [{ command: string[] }] } };
    return { args: spec.containers[0].command.slice(1) };
  },
};

describe.each(minorsUnderTest())('etcd %s', (minor) => {
  test.each(Object.entries(FORMS))('uses a number, a duration, a Boolean, a list, a text and a TLS setting in %s', async (_, form) => {
    const [client = '', peer = ''] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
    const settings = {
      'data-dir': join(host.root, 'data'),
      'listen-client-urls': client,
      'advertise-client-urls': client,
      'listen-peer-urls': peer,
      logger: 'zap',
      // A configuration file has it in quotes, which etcd rejects.
      'snapshot-count': '5000',
    };
    const values = {
      'quota-backend-bytes': '4294967296',
      'snapshot-count': '5000',
      [`${minor < '3.6' ? 'experimental-' : ''}corrupt-check-time`]: '1h30m',
      'initial-election-tick-advance': 'false',
      'log-outputs': `stderr,${join(host.root, 'log')}`,
      'initial-cluster-token': '2024',
      'peer-auto-tls': 'true',
    };
    const changes = Object.entries(values).map(([flag, value]) => ({ flag, value }));
    const { args, env = {} } = await form(settings, changes);
    const etcd = startProcess(program('etcd', minor), args, { env });
    onTestFinished(() => etcd.kill('SIGKILL'));
    const findStart = (): string | undefined => /^.*"starting an etcd server".*\n/m.exec(read('log'))?.[0];
    await until(() => findStart() !== undefined || etcd.result() !== undefined, 'etcd did not start');
    etcd.kill('SIGKILL');
    await etcd.exited;
    expect(findStart() ?? etcd.output()).toMatch(/"quota-[a-z]+-bytes":4294967296/);
    expect(JSON.parse(findStart() ?? '')).toMatchObject({
      'snapshot-count': 5_000,
      'corrupt-check-time-interval': '1h30m0s',
      'initial-election-tick-advance': false,
      'initial-cluster-token': '2024',
    });
    expect(read('data/fixtures/peer/cert.pem')).toContain('CERTIFICATE');
  });
});
