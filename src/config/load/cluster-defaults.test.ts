import { describe, expect, test } from 'vitest';
import { printConfig, printedConfig } from '../print.ts';
import { DEFAULT_FILE } from './default-file.ts';
import type { FileAccess } from './file-access.ts';
import { readHostFile } from './host-file.ts';
import { loadConfig, type LoadedConfig, type LoadInput } from './load.ts';
import { ConfigError } from './problems.ts';

const RECIPIENT = 'age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p';
const OTHER_RECIPIENT = 'age1lggyhqrw2nlhcxprm67z43rta597azn8gknawjehu9d9dl0jq3yqqvfafg';
const STORES = 'stores: {local: {type: local, path: /backups}}';

/** The defaults are on line 1, and the clusters `a` and `b` on lines 3 and 4. */
function fileWith(defaults: string, a = '', b = ''): string {
  return `clusterDefaults: {${defaults}}\nclusters:\n  a: {endpoints: 'https://a:1', ${a}}\n  b: {endpoints: 'https://b:1', ${b}}\n${STORES}`;
}

function inputOf(text: string, mode = 0o600): LoadInput {
  const files: FileAccess = { read: () => text, stat: (path) => (path === DEFAULT_FILE ? { kind: 'file', mode } : undefined) };
  return { files, env: {}, uses: [] };
}

const load = (text: string): LoadedConfig => loadConfig(inputOf(text));

function errorOf(text: string, mode?: number): ConfigError {
  try {
    loadConfig(inputOf(text, mode));
  } catch (error) {
    if (error instanceof ConfigError) return error;
    throw error;
  }
  throw new Error('the file has no error');
}

describe('a cluster', () => {
  test('overrides single options of a group, also with 0 and false', () => {
    const defaults = 'retention: {keepDaily: 7, keepWeekly: 5}, tls: {insecureSkipVerify: true}';
    const { a, b } = load(fileWith(defaults, 'retention: {keepWeekly: 0}, tls: {insecureSkipVerify: false}')).config.clusters;
    expect(a).toMatchObject({ retention: { keepDaily: 7, keepWeekly: 0 }, tls: { insecureSkipVerify: false } });
    expect(b).toMatchObject({ retention: { keepDaily: 7, keepWeekly: 5 }, tls: { insecureSkipVerify: true } });
  });

  test('replaces a list', () => {
    const { a, b } = load(fileWith(`encryption: {recipients: [${RECIPIENT}]}`, `encryption: {recipients: [${OTHER_RECIPIENT}]}`)).config
      .clusters;
    expect([a!.encryption.recipients, b!.encryption.recipients]).toEqual([[OTHER_RECIPIENT], [RECIPIENT]]);
  });

  test('replaces a secret in either form', () => {
    const { a, b } = load(fileWith('user: root, passwordFile: shared', "password: 'env:OWN'")).config.clusters;
    expect([a!.password?.variable, b!.password?.file]).toEqual(['OWN', '/etc/etcd-warden/shared']);
  });

  test('inherits defaults that stand below it', () => {
    const { clusters } = load(`clusters: {a: {endpoints: 'a:1'}}\n${STORES}\nclusterDefaults: {backup: {retries: 7}}`).config;
    expect(clusters['a']!.backup.retries).toBe(7);
  });

  test('keeps inherited recipients when the environment has others', () => {
    const input = { ...inputOf(fileWith(`encryption: {recipients: [${RECIPIENT}]}`)), env: { ETCD_WARDEN_RECIPIENTS: OTHER_RECIPIENT } };
    expect(loadConfig(input).config.clusters['a']!.encryption.recipients).toEqual([RECIPIENT]);
  });

  test('passes inherited protection to a command whose flags ignore the file', () => {
    const text = fileWith(`encryption: {recipients: [${RECIPIENT}]}, signing: {keyFile: /key}`);
    const { protection } = readHostFile(inputOf(text).files!, {}, {}, [])!.clusters[1]!;
    expect([...protection.keys()]).toEqual(['encryption.recipients', 'signing.keyFile']);
  });
});

describe('off', () => {
  test.each(['off', 'OFF', 'false'])('ends the change log of one cluster, without a warning: %s', (word) => {
    const { config, warnings } = load(fileWith('changes: {keep: 7d, every: 5s}, retention: {keepLast: 1}', `changes: {keep: ${word}}`));
    expect([config.clusters['a']!.changes.keepMs, config.clusters['b']!.changes.keepMs]).toEqual([undefined, 7 * 86_400_000]);
    expect(warnings).toEqual([]);
  });

  test('ends lists, files, keep rules, and a user with its password', () => {
    const defaults = `user: root, passwordFile: p, tls: {caFile: ca}, retention: {keepDaily: 7}, encryption: {recipients: [${RECIPIENT}]}`;
    const own = 'user: off, tls: {caFile: off}, retention: {keepDaily: off}, encryption: {recipients: off}';
    expect(load(fileWith(defaults, own)).config.clusters['a']).toMatchObject({
      user: undefined,
      password: undefined,
      tls: { caFile: undefined },
      retention: { keepDaily: 0 },
      encryption: { recipients: [] },
    });
  });

  test.each(['heartbeatUrl', 'heartbeatUrlFile'])('ends a credential without a prefix, but not its own: %s', (option) => {
    const heartbeatsWith = (text: string, ...credentials: string[]): unknown[] => {
      const paths = [DEFAULT_FILE, ...credentials.map((name) => `/etc/credstore/etcd-warden.${name}`)];
      const files: FileAccess = { read: () => text, stat: (path) => (paths.includes(path) ? { kind: 'file', mode: 0o600 } : undefined) };
      return Object.values(loadConfig({ files, env: {}, uses: [] }).config.clusters).map(({ backup }) => backup.heartbeatUrl?.origin);
    };
    const text = fileWith('', `backup: {${option}: off}`);
    expect(heartbeatsWith(text, 'heartbeat-url')).toEqual([undefined, 'credential heartbeat-url']);
    expect(heartbeatsWith(printConfig(load(text)), 'heartbeat-url')[0]).toBeUndefined();
    expect(heartbeatsWith(text, 'heartbeat-url', 'a.heartbeat-url')[0]).toBe('credential a.heartbeat-url');
  });

  test.each(['maintenance: {keep: off}', 'maintenance: {enabled: off}', 'backup: {filesStores: off}'])(
    'is an error where the default would turn something on: %s',
    (own) => expect(errorOf(fileWith('', own)).problems).toHaveLength(1),
  );
});

test('config print names the line of each value, and its output loads without the defaults', () => {
  const loaded = load(fileWith('backup: {retries: 7}', 'backup: {retries: 1}'));
  expect(printedConfig(loaded).origins).toMatchObject({
    'clusters.a.backup.retries': `${DEFAULT_FILE}:3:51`,
    'clusters.b.backup.retries': `clusterDefaults at ${DEFAULT_FILE}:1:37`,
  });
  expect(printedConfig(load(printConfig(loaded))).values).toEqual(printedConfig(loaded).values);
});

test('a changed default changes the digest that status compares with that of the daemon', () => {
  expect(load(fileWith('backup: {retries: 7}')).fileDigest).not.toBe(load(fileWith('backup: {retries: 6}')).fileDigest);
});

describe('an error', () => {
  test.each([
    ['an invalid value', fileWith('backup: {maxAge: soon}'), 'backup.maxAge'],
    ['an invalid value that one cluster overrides', fileWith('backup: {maxAge: soon}', 'backup: {maxAge: 3h}'), 'backup.maxAge'],
    [
      'an invalid value that all override',
      fileWith('backup: {retries: x}', 'backup: {retries: 1}', 'backup: {retries: 1}'),
      'backup.retries',
    ],
    ['an unexpanded variable', fileWith("backup: {maxAge: '${AGE}'}"), 'backup.maxAge'],
    ['an unknown key', fileWith('backup: {maxage: 3h}'), 'backup.maxage'],
    ['an unknown store', fileWith('backup: {stores: [nas]}'), 'backup.stores'],
    ['endpoints', fileWith("endpoints: 'c:1'"), 'endpoints'],
  ])('is reported once, at its line in clusterDefaults: %s', (_, text, option) => {
    const { problems, message } = errorOf(text);
    expect(problems).toHaveLength(1);
    expect(message).toContain(`clusterDefaults.${option} (${DEFAULT_FILE}:1:`);
  });

  test('names the cluster whose options conflict with a default', () => {
    const { message } = errorOf(fileWith('backup: {jitter: 10m}', '', "backup: {schedule: '*/5 * * * *'}"));
    expect(message).toContain(`has an error: clusters.b.backup.jitter (clusterDefaults at ${DEFAULT_FILE}:1:36): expected less than`);
  });

  test('names a password that other users can read, even if no cluster inherits it', () => {
    const own = "password: 'env:OWN'";
    const { message } = errorOf(fileWith('user: root, password: hunter2', own, own), 0o644);
    expect(message).toContain('because it contains clusterDefaults.password;');
    expect(message).not.toContain('hunter2');
  });
});

test('defaults beside only watched clusters cause a warning', () => {
  expect(load(`watch: true\nclusterDefaults: {backup: {maxAge: 3h}}\n${STORES}`).warnings).toEqual([
    expect.stringContaining('clusterDefaults: has no effect'),
  ]);
});
