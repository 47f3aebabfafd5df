import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { FileAccess } from './file-access.ts';
import { loadConfig, type LoadedConfig, type LoadInput } from './load.ts';
import { printConfig } from '../print.ts';
import { ConfigError, type ConfigProblem } from './problems.ts';

const FILE = '/etc/etcd-warden/config.yaml';
const NOW = new Date('2026-11-22T10:00:00Z');

/** An in-memory file system. */
function files(content: Readonly<Record<string, string | { text: string; mode: number }>>): FileAccess {
  const get = (path: string): { text: string; mode: number } | undefined => {
    const file = Object.hasOwn(content, path) ? content[path] : undefined;
    return typeof file === 'string' ? { text: file, mode: 0o600 } : file;
  };
  return {
    read(path) {
      const file = get(path);
      if (file === undefined) throw Object.assign(new Error(`ENOENT ${path}`), { code: 'ENOENT' });
      return file.text;
    },
    stat(path) {
      const file = get(path);
      return file === undefined ? undefined : { kind: 'file', mode: file.mode };
    },
  };
}

function load(input: LoadInput): LoadedConfig {
  return loadConfig({ env: {}, cwd: '/srv', files: files({}), now: NOW, uid: 0, ...input });
}

function loadText(text: string, input: LoadInput = {}): LoadedConfig {
  return load({ files: files({ [FILE]: text }), ...input });
}

function failure(run: () => unknown): ConfigError {
  try {
    run();
  } catch (error) {
    if (error instanceof ConfigError) return error;
    throw error;
  }
  throw new Error('nothing was thrown');
}

function problemsOf(text: string, input: LoadInput = {}): readonly ConfigProblem[] {
  return failure(() => loadText(text, input)).problems;
}

const SIMPLE = `
clusters:
  main:
    endpoints: [https://10.0.0.1:2379]
    retention: {keepLast: 3}
stores:
  local: {type: local, path: /var/backups}
  offsite: {type: s3, bucket: etcd-backups, prefix: /prod/}
`;

/** Adds lines to `clusters.main`. */
function withLines(...lines: string[]): string {
  return SIMPLE.replace('    retention', `${lines.map((line) => `    ${line}\n`).join('')}    retention`);
}

describe('lists and schedules, as templates write them', () => {
  const both = ['https://a:2379', 'https://b:2379'];
  const members = 'm1=https://a:2380,m2=https://b:2380';

  test.each([
    '[https://a:2379, "https://b:2379, ", "", null]',
    '"https://a:2379, https://b:2379,"',
    '|\n      https://a:2379\n      https://b:2379\n',
    '\n      - https://a:2379\n      -\n      - https://b:2379\n      - https://a:2379',
  ])('endpoints: %s', (text) => {
    expect(loadText(SIMPLE.replace('[https://10.0.0.1:2379]', text)).config.clusters['main']!.endpoints).toEqual(both);
  });

  test('a line break at the end of a single value is ignored', () => {
    const fromFile = loadText(SIMPLE.replace('prefix: /prod/', 'endpoint: "https://s3.example\\n", maxRate: "10MB/s\\n"'));
    expect(fromFile.config.stores['offsite']).toMatchObject({ endpoint: 'https://s3.example', maxRate: 10e6 });
    const fromFlags = load({ flags: { to: 's3://etcd/prod\n', s3Region: 'eu-west-1\r\n' } });
    expect(fromFlags.config.stores['s3']).toMatchObject({ prefix: 'prod', region: 'eu-west-1' });
  });

  test('in flags and environment variables', () => {
    for (const endpoints of [
      ['https://a:2379,', ' https://b:2379'],
      ['https://a:2379, https://b:2379,', 'https://a:2379'],
      [both.join('\n')],
    ])
      expect(load({ flags: { endpoints } }).config.clusters['default']!.endpoints).toEqual(both);
    for (const name of ['ETCD_WARDEN_ENDPOINTS', 'ETCDCTL_ENDPOINTS'])
      expect(load({ env: { [name]: `${both.join(', ')},\n` } }).config.clusters['default']!.endpoints).toEqual(both);
    expect(() => load({ flags: { endpoints: [','] } })).toThrow('client addresses');
  });

  test.each([
    'm1=https://a:2380, m2=https://b:2380,',
    '[m1=https://a:2380, m2=https://b:2380]',
    '|\n        m1=https://a:2380\n        m2=https://b:2380',
  ])('restore.initialCluster: %s', (text) => {
    const { restore } = loadText(withLines(`restore:\n      initialCluster: ${text}`)).config.clusters['main']!;
    expect(restore.initialCluster).toBe(members);
  });

  test.each([
    ['@daily', '0 0 * * *'],
    ['@Hourly', '0 * * * *'],
    ['@every 6h', '0 */6 * * *'],
  ])('the schedule %s', (schedule, cron) => {
    expect(loadText(withLines(`backup: {schedule: "${schedule}"}`)).config.clusters['main']!.backup.schedule).toMatchObject({ cron });
  });
});

describe('a configuration file', () => {
  test('contains clusters and stores, and has defaults for the rest', () => {
    const { config, warnings } = loadText(SIMPLE);
    expect(warnings).toEqual([]);
    expect(config.file).toBe(FILE);
    expect(config.clusters['main']).toMatchObject({
      name: 'main',
      endpoints: ['https://10.0.0.1:2379'],
      member: 'leader',
      backup: {
        schedule: { cron: '0 * * * *', timeZone: 'UTC', jitterMs: 0 },
        stores: ['local', 'offsite'],
        maxAgeMs: 2 * 3_600_000 + 900_000,
      },
      retention: { keepLast: 3, keepDaily: 0, timeZone: 'UTC' },
    });
    expect(config.stores['local']).toEqual({ type: 'local', name: 'local', path: '/var/backups' });
    expect(config.stores['offsite']).toMatchObject({ type: 's3', bucket: 'etcd-backups', prefix: 'prod', pathStyle: false, maxRate: 0 });
    expect(config).toMatchObject({
      stateDir: '/var/lib/etcd-warden',
      http: { listen: '127.0.0.1:9378' },
      api: { listen: undefined },
      daemon: { heavyJobs: 1 },
    });
  });

  test('is overridden by environment variables, which are overridden by flags; each value has its origin', () => {
    const text = `${SIMPLE}log: {level: warn, format: json}\n`;
    const { config, origins } = loadText(text, {
      env: { ETCD_WARDEN_LOG_LEVEL: 'error', ETCD_WARDEN_LOG_FORMAT: 'text' },
      flags: { logLevel: 'debug' },
    });
    expect(config.log).toEqual({ level: 'debug', format: 'text' });
    expect(origins).toMatchObject({
      'log.level': { kind: 'flag', name: 'log-level' },
      'log.format': { kind: 'environment', name: 'ETCD_WARDEN_LOG_FORMAT' },
      'clusters.main.endpoints': { kind: 'file', path: FILE, line: 4 },
      stateDir: { kind: 'default' },
    });
  });

  test('is ignored if a flag specifies the cluster or the store', () => {
    const both = files({ [FILE]: 'nonsense' });
    for (const flags of [{ endpoints: 'a:2379' }, { to: '/x' }, { from: '/x' }])
      expect(load({ files: both, flags }).config.file).toBeUndefined();
    expect(() => load({ files: both })).toThrow(ConfigError);
  });

  test('is taken from --config, else from ETCD_WARDEN_CONFIG, else from the default path', () => {
    const three = files({ '/srv/a.yaml': SIMPLE, '/b.yaml': SIMPLE, [FILE]: SIMPLE });
    const env = { ETCD_WARDEN_CONFIG: '/b.yaml' };
    expect(load({ files: three, env, flags: { config: 'a.yaml' } }).config.file).toBe('/srv/a.yaml');
    expect(load({ files: three, env }).config.file).toBe('/b.yaml');
    expect(load({ files: three }).config.file).toBe(FILE);
    expect(load({ files: three, flags: { config: 'a.yaml', to: '/x' } }).config.file).toBe('/srv/a.yaml');
  });

  test('that only root can read causes an error with the right chmod command', () => {
    const denied: FileAccess = {
      read: () => {
        throw Object.assign(new Error('EACCES: permission denied'), { code: 'EACCES' });
      },
      stat: (path) => (path === FILE ? { kind: 'file', mode: 0o600 } : undefined),
    };
    const { problems } = failure(() => load({ files: denied }));
    expect(problems).toEqual([expect.objectContaining({ suggestion: expect.stringContaining(`run chmod 0644 ${FILE}`) as string })]);
  });

  test('that does not exist is the only error', () => {
    const error = failure(() => load({ flags: { config: 'gone.yaml', to: 'offsite' } }));
    expect(error.problems).toEqual([expect.objectContaining({ value: '"/srv/gone.yaml"', suggestion: 'there is no such file' })]);
    expect(error.exitCode).toBe(2);
  });

  test('makes --endpoints a usage error', () => {
    const error = failure(() => loadText(SIMPLE, { flags: { config: FILE, endpoints: 'a:2379', keepLast: '3' } }));
    expect(error.code).toBe('usage');
    expect(error.problems.map((problem) => problem.path)).toEqual(['--endpoints', '--keep-last']);
  });

  test('makes etcd-warden ignore the etcdctl environment variables and, with a warning, its own cluster variables', () => {
    const { config, warnings } = loadText(SIMPLE, { env: { ETCDCTL_ENDPOINTS: 'x:1', ETCD_WARDEN_ENDPOINTS: 'y:1' } });
    expect(config.clusters['main']!.endpoints).toEqual(['https://10.0.0.1:2379']);
    expect(warnings).toEqual(['ETCD_WARDEN_ENDPOINTS is ignored because there is a configuration file']);
  });

  test('lets --cluster choose one of its clusters', () => {
    expect(loadText(SIMPLE, { flags: { cluster: 'main' } }).selected.cluster).toBe('main');
    expect(problemsOf(SIMPLE, { flags: { cluster: 'mein' } })).toEqual([
      expect.objectContaining({ path: '--cluster', expected: 'one of main', suggestion: 'did you mean main?' }),
    ]);
  });

  test('may contain paths relative to its directory', () => {
    const { config } = loadText(SIMPLE.replace('/var/backups', 'backups'));
    expect(config.stores['local']).toMatchObject({ path: '/etc/etcd-warden/backups' });
  });

  test('may contain anchors and aliases', () => {
    const text = `
clusters:
  a: {endpoints: [x:2379], retention: &keep {keepLast: 2}}
  b: {endpoints: [y:2379], retention: *keep}
stores: {local: {type: local, path: /b}}
`;
    expect(loadText(text).config.clusters['b']!.retention.keepLast).toBe(2);
  });

  test('may contain empty groups', () => {
    expect(loadText(withLines('tls:', 'backup:')).config.clusters['main']!.tls.caFile).toBeUndefined();
  });
});

describe('an invalid configuration', () => {
  test('causes one message with all errors, their locations and suggestions', () => {
    const text = `
log: {levl: debug}
clusters:
  main:
    endpoints: [10.0.0.1]
    backup: {schedule: '0 0 30 2 *', maxAge: 1D, jitter: -3, timeZone: Europe/Berln, maxRate: 8G}
    retention: {keepLast: -1, keepWithin: 1e9}
stores:
  local: {type: lokal, path: /x}
`;
    expect(failure(() => loadText(text)).message).toBe(
      `the configuration has 10 errors:
  - log.levl (${FILE}:2:7): expected a known key; did you mean level?
  - stores.local.type (${FILE}:9:17): expected local, s3, gs or azure, got "lokal"; did you mean local?
  - clusters.main.endpoints (${FILE}:5:16): expected client addresses such as https://10.0.0.1:2379, got ["10.0.0.1"]; did you mean 10.0.0.1:2379?
  - clusters.main.backup.schedule (${FILE}:6:24): expected a schedule with a next run, but this one never runs, got "0 0 30 2 *"
  - clusters.main.backup.timeZone (${FILE}:6:72): expected a time zone such as UTC or Europe/Berlin, got "Europe/Berln"; did you mean Europe/Berlin?
  - clusters.main.backup.jitter (${FILE}:6:58): expected a duration such as 30s, 5m, 6h or 1d12h, got "-3"
  - clusters.main.backup.maxAge (${FILE}:6:46): expected a duration such as 30s, 5m, 6h or 1d12h, got "1D"; did you mean 1d?
  - clusters.main.backup.maxRate (${FILE}:6:95): expected a rate such as 10MB/s, 80Mbit/s or 0, got "8G"; did you mean 8GiB/s?
  - clusters.main.retention.keepLast (${FILE}:7:27): expected a whole number from 0 to 100000, got "-1"
  - clusters.main.retention.keepWithin (${FILE}:7:43): expected a period such as 12h, 7d, 6mo or 1y, got "1e9"`,
    );
  });

  test('an unknown key is reported with a suggestion and without its value', () => {
    const problems = problemsOf(withLines('pasword: hunter2', 'maxAge: 3h', 'tls: {ca_file: /x}', 'nonsense: 1'));
    expect(problems.map(({ path, suggestion }) => [path, suggestion])).toEqual([
      ['clusters.main.pasword', 'did you mean password?'],
      ['clusters.main.maxAge', 'did you mean backup.maxAge?'],
      ['clusters.main.tls.ca_file', 'did you mean caFile?'],
      ['clusters.main.nonsense', undefined],
    ]);
    expect(JSON.stringify(problems)).not.toContain('hunter2');
  });

  test('a duplicate key is an error with its line', () => {
    expect(problemsOf(withLines('user: a', 'user: b', 'password: env:X'), { env: { X: 'x' } })).toEqual([
      { path: 'user', origin: { kind: 'file', path: FILE, line: 6, column: 5 }, expected: 'each key only once' },
    ]);
  });

  test('a duplicate key is found in a flow map and in quotes, and an alias takes the last anchor before it', () => {
    const twice = problemsOf(withLines('tls: { serverName: a, "serverName": b }'));
    expect(twice).toMatchObject([{ origin: { line: 5, column: 27 }, expected: 'each key only once' }]);
    const aliased = problemsOf(withLines('one: &x {}', 'two: &x [a]', 'tls: *x', 'three: &x {}'));
    expect(aliased.find(({ path }) => path === 'clusters.main.tls')).toMatchObject({ value: 'a list' });
  });

  test.each(['[', '{a: ', '- '])('a file that nests %j without end is refused before it is parsed', (opening) => {
    expect(problemsOf(opening.repeat(200_000))).toMatchObject([{ cause: 'the file is nested more than 200 levels deep' }]);
  });

  test('only Alertmanager gets the labels', () => {
    const notify = 'notify: { alertmanagerUrl: "http://a", slackUrl: "http://b", alertmanagerLabels: [site=paris, team=a=b] }';
    const { receivers } = loadText(`${withLines()}\n${notify}\n`).config.notify;
    expect(receivers.map(({ labels }) => labels)).toEqual([{ site: 'paris', team: 'a=b' }, undefined]);
  });

  test.each(['paris', 'site=', '1st=a', 'cluster=other', 'site=a, site=b'])('the Alertmanager labels [%s] are refused', (labels) => {
    const problems = problemsOf(`${withLines()}\nnotify: { alertmanagerLabels: [${labels}] }\n`);
    expect(problems).toMatchObject([{ path: 'notify.alertmanagerLabels' }]);
  });

  test('tabs are an error with their line', () => {
    expect(problemsOf('clusters:\n\tmain:\n')[0]).toMatchObject({
      origin: { line: 2 },
      expected: 'spaces instead of tabs at the start of a line',
    });
  });

  test.each([
    ['clusters:\n\u00a0\u00a0main:\n', 'no character that only looks like a space (U+00A0)'],
    ['clusters:\n\u3000main: {}\n', 'no character that only looks like a space (U+3000)'],
    ['clusters:\n  main: {}\n  other：{}\n', 'no character that only looks like a colon (U+FF1A)'],
    ['\u200bclusters: {}\n', 'no invisible character (U+200B)'],
  ])('a pasted look-alike character is reported: %j', (text, expected) => {
    expect(problemsOf(text)[0]).toMatchObject({
      expected,
      suggestion: 'retype this line',
    });
  });

  test.each(['\u00a0', '\u200b'])('a look-alike anywhere in the file is harmless, or named: %j', (character) => {
    const text = `${SIMPLE}  third:\n    type: local\n    path: /srv # the second disk\n`;
    const meant = JSON.stringify(loadText(text).config);
    const isHandled = (pasted: string): boolean => {
      try {
        const { config, warnings } = loadText(pasted);
        return JSON.stringify(config) === meant || warnings.join().includes('(U+');
      } catch (error) {
        return (error as Error).message.includes('(U+');
      }
    };
    const variants = [...text.matchAll(/[ :\n]/g)].flatMap(({ index }) => [
      text.slice(0, index) + character + text.slice(index),
      text.slice(0, index) + character + text.slice(index).replace(/^ /, ''),
    ]);
    expect(variants.filter((pasted) => !isHandled(pasted))).toEqual([]);
  });

  test('a look-alike in a flag is named', () => {
    expect(failure(() => load({ flags: { cluster: 'main\u00a0' } })).message).toContain('U+00A0');
  });

  test('the case of a store type or another choice is no error', () => {
    const { config } = loadText(`${SIMPLE.replace('type: s3', 'type: S3')}log: {level: DEBUG}`);
    expect(config).toMatchObject({ stores: { offsite: { type: 's3' } }, log: { level: 'debug' } });
  });

  test('a comment may have such characters', () => {
    expect(problemsOf('cluster: {} # 集群：\u00a0main\n')[0]).toMatchObject({ suggestion: 'did you mean clusters?' });
  });

  test('an interval of 1e9 is an error in every spelling', () => {
    for (const text of ['1e9', '1000000000', '1000000000s', '1e9s', '.inf']) {
      expect(problemsOf(withLines(`requestTimeout: ${text}`))).toEqual([expect.objectContaining({ path: 'clusters.main.requestTimeout' })]);
    }
    expect(problemsOf(withLines('requestTimeout: 1000000000s'))[0]!.expected).toMatch(/at most 1h/);
  });

  test('a negative number is an error', () => {
    expect(problemsOf(withLines('backup: {retries: -1}'))).toEqual([
      expect.objectContaining({ value: '"-1"', expected: 'a whole number from 0 to 100' }),
    ]);
  });

  test('1d is a day, 1D is not', () => {
    expect(loadText(withLines('backup: {catchUp: 1d}')).config.clusters['main']!.backup.catchUpMs).toBe(86_400_000);
    expect(problemsOf(withLines('backup: {catchUp: 1D}'))[0]!.suggestion).toBe('did you mean 1d?');
  });

  test('a secret in a world-readable file is an error that names chmod and not the secret', () => {
    const text = withLines('user: root', 'password: hunter2');
    expect(loadText(text).config.clusters['main']!.password!.read()).toBe('hunter2');
    const error = failure(() => loadText('', { files: files({ [FILE]: { text, mode: 0o644 } }) }));
    expect(error.problems).toEqual([expect.objectContaining({ suggestion: expect.stringContaining(`chmod 600 ${FILE}`) as string })]);
    expect(error.message).toContain('clusters.main.password');
    expect(error.message).not.toContain('hunter2');
  });

  test('a missing environment variable is an error', () => {
    expect(problemsOf(withLines('user: root', 'password: env:NOT_THERE'))).toEqual([
      expect.objectContaining({
        path: 'clusters.main.password',
        suggestion: 'the secret from environment NOT_THERE cannot be read: the environment variable is not set',
      }),
    ]);
  });

  test('a wrong type is reported without the value', () => {
    const problems = problemsOf(withLines('tls: hunter2', 'user: {name: hunter2}', 'password: [hunter2]', 'discover: yes', 'member:'));
    expect(problems.map(({ path, expected, value }) => [path, expected, value])).toEqual([
      ['clusters.main.tls', 'a map of options', 'a single value'],
      ['clusters.main.user', 'a single value', 'a map'],
      ['clusters.main.password', 'a single value', 'a list'],
      ['clusters.main.member', 'a single value', 'nothing'],
      ['clusters.main.discover', 'true or false', '"yes"'],
    ]);
  });

  test('names and references are checked', () => {
    const problems = problemsOf(`
clusters:
  Main: {endpoints: [a:1]}
  main: {endpoints: [a:1], backup: {stores: [lokal, local]}}
stores:
  local: {type: local, path: /b}
  twin: {type: local, path: /b/}
`);
    expect(problems.map(({ path, suggestion }) => [path, suggestion])).toEqual([
      ['clusters.Main', undefined],
      ['clusters.main.backup.stores', 'did you mean local?'],
      ['stores.twin', undefined],
    ]);
  });

  test('a file without clusters or stores causes an error with an example', () => {
    expect(problemsOf('').map(({ path }) => path)).toEqual(['clusters', 'stores']);
    expect(problemsOf('- a')).toContainEqual(expect.objectContaining({ path: '', expected: 'a map of options' }));
    expect(problemsOf('clusters: [{name: a}]')[0]!.expected).toContain('a map by name');
  });

  test('an option without its counterpart is an error', () => {
    const paths = (text: string): string[] => problemsOf(text, { uses: [] }).map(({ path, expected }) => `${path}: ${expected}`);
    expect(paths(withLines('tls: {certFile: /c}'))).toEqual(['clusters.main.tls.certFile: tls.keyFile as well']);
    expect(problemsOf(withLines('user: root'), { uses: ['etcd'] })).toMatchObject([
      { path: 'clusters.main.user', expected: 'passwordFile as well' },
    ]);
    expect(paths(withLines('passwordFile: /p'))).toEqual(['clusters.main.passwordFile: user as well']);
    expect(paths(withLines('backup: {schedule: "*/10 * * * *", jitter: 10m}'))).toEqual([
      'clusters.main.backup.jitter: less than the 10m between two backups',
    ]);
    expect(paths(`${SIMPLE}api: {listen: 0.0.0.0:9379}`)).toEqual([
      'api.listen: api.tokenFile as well: without a token, anyone could start backups',
      'api.listen: a loopback address, or api.certFile and api.keyFile as well',
    ]);
    expect(paths(`${SIMPLE}http: {runbookUrl: 'https://me:secret@wiki.example/docs'}`)).toEqual([
      'http.runbookUrl: a URL without a user, password, query or fragment',
    ]);
    const s3 = (more: string): string[] => paths(SIMPLE.replace('prefix: /prod/', more));
    expect(s3('encryption: sse-c')).toEqual(['stores.offsite.encryption: customerKeyFile as well for sse-c']);
    expect(s3('accessKeyIdFile: /a')).toEqual(['stores.offsite.accessKeyIdFile: secretAccessKey or secretAccessKeyFile as well']);
    expect(s3('kmsKeyId: a')).toEqual(['stores.offsite.kmsKeyId: encryption: sse-kms as well']);
  });

  test('files are stored only with encryption; presets stand for the files of a platform', () => {
    const key = 'age1lvyvwawkr0mcnnnncaghunadrqkmuf9e6507x9y920xxpp866cnql7dp2z';
    const encrypted = `encryption: {recipients: [${key}]}`;
    const backup = loadText(withLines('backup: {files: [Kubeadm, pki/ca.key, /etc/haproxy/, /etc/haproxy]}', encrypted)).config.clusters[
      'main'
    ]!.backup;
    expect(backup.files).toEqual(['kubeadm', '/etc/etcd-warden/pki/ca.key', '/etc/haproxy']);
    expect(backup.filesStores).toEqual(backup.stores);
    const problems = (...lines: string[]): unknown[] =>
      problemsOf(withLines(...lines)).map(({ path, expected, suggestion }) => [path.split('.').slice(2).join('.'), expected, suggestion]);
    expect(problems('backup: {files: [/etc/kubernetes]}')).toEqual([
      ['backup.files', 'encryption.recipients as well', expect.stringContaining('never stored unencrypted')],
    ]);
    expect(problems('backup: {files: [kubeadmin]}', encrypted)).toEqual([
      ['backup.files', expect.stringContaining('/etc/kubernetes/pki'), 'did you mean kubeadm?'],
    ]);
  });

  test('a private age key among the recipients is refused and not shown', () => {
    const key = `AGE-SECRET-KEY-1${'Q'.repeat(58)}`;
    const error = failure(() => loadText(withLines(`encryption: {recipients: [${key}]}`)));
    expect(error.message).toContain('not a private key');
    expect(error.message).not.toContain('QQQ');
  });

  test('random changes to a file lead to a configuration or a ConfigError, and show no secret', () => {
    const original = withLines(
      'user: root',
      'password: "hunter2 *&!@%"',
      'tls: {caFile: /ca}',
      'backup: {schedule: "*/5 * * * *", stores: [local]}',
    );
    const edit = fc.record({
      at: fc.nat(original.length),
      cut: fc.nat(12),
      put: fc.oneof(
        fc.string({ maxLength: 4 }),
        fc.constantFrom(
          '\t',
          ': ',
          '\n',
          '- ',
          '*',
          '&a ',
          '!x ',
          '{',
          '[',
          "'",
          '<<: ',
          '---\n',
          '~',
          '__proto__: ',
          'constructor: {prototype: 1}',
        ),
      ),
    });
    fc.assert(
      fc.property(fc.array(edit, { minLength: 1, maxLength: 4 }), (edits) => {
        let text = original;
        for (const { at, cut, put } of edits) text = text.slice(0, at) + put + text.slice(at + cut);
        try {
          loadText(text, { files: files({ [FILE]: { text, mode: 0o644 }, '/ca': '' }) });
        } catch (error) {
          if (!(error instanceof ConfigError)) throw error;
          expect(error.problems.length).toBeGreaterThan(0);
          expect(error.message).not.toContain('hunter2');
        }
      }),
      { seed: 76, numRuns: 250 },
    );
    expect(({} as Record<string, unknown>)['prototype']).toBeUndefined();
  });
});

describe('without a file', () => {
  test('flags are enough', () => {
    const { config, selected } = load({
      flags: { endpoints: ['10.0.0.1:2379,10.0.0.2:2379'], to: '/var/backups/etcd', keepLast: '3', discover: true },
    });
    expect(config.file).toBeUndefined();
    expect(config.clusters).toMatchObject({
      default: { endpoints: ['http://10.0.0.1:2379', 'http://10.0.0.2:2379'], backup: { stores: ['local'] }, retention: { keepLast: 3 } },
    });
    expect(config.stores).toEqual({ local: { type: 'local', name: 'local', path: '/var/backups/etcd' } });
    expect(selected).toEqual({ cluster: undefined, from: ['local'], to: ['local'] });
  });

  test("the etcdctl environment variables work, but etcd-warden's own variables and flags override them", () => {
    const env = {
      ETCDCTL_ENDPOINTS: '"https://a:2379", "b:2379/"',
      ETCDCTL_CACERT: '/ca',
      ETCDCTL_CERT: '/cert',
      ETCDCTL_KEY: '/key',
      ETCDCTL_USER: 'root:pa:ss',
      ETCDCTL_DIAL_TIMEOUT: '2s',
      ETCDCTL_COMMAND_TIMEOUT: '1m30s',
      ETCDCTL_INSECURE_SKIP_TLS_VERIFY: 'T',
      ETCDCTL_API: '3',
      ETCD_WARDEN_DIAL_TIMEOUT: '7s',
    };
    const { config, warnings } = load({ env, files: files({ '/ca': '', '/cert': '', '/key': '' }) });
    expect(config.clusters['default']).toMatchObject({
      endpoints: ['https://a:2379', 'https://b:2379'],
      tls: { caFile: '/ca', certFile: '/cert', keyFile: '/key', insecureSkipVerify: true },
      user: 'root',
      dialTimeoutMs: 7000,
      requestTimeoutMs: 90_000,
    });
    expect(config.clusters['default']!.password!.read()).toBe('pa:ss');
    expect(warnings).toEqual([expect.stringContaining('certificates are not verified')]);
    expect(load({ env: { ETCDCTL_USER: 'root', ETCDCTL_PASSWORD: 'secret' } }).config.clusters['default']!.password!.read()).toBe('secret');
    expect(
      load({ env: { ETCDCTL_ENDPOINTS: 'a:2379', ETCDCTL_INSECURE_TRANSPORT: 'false' } }).config.clusters['default']!.endpoints,
    ).toEqual(['https://a:2379']);
  });

  test('with ETCDCTL_PASSWORD, all of ETCDCTL_USER is the user name, and it is masked when printed', () => {
    const loaded = load({ env: { ETCDCTL_USER: 'team:root', ETCDCTL_PASSWORD: 'secret' } });
    const { user, password } = loaded.config.clusters['default']!;
    expect([user, password!.read()]).toEqual(['team:root', 'secret']);
    expect(loaded.warnings).toEqual([expect.stringContaining('the whole value is the user name')]);
    expect(printConfig(loaded)).toContain('user: team:********');
    // With the same password in both variables, the name ends at the colon.
    expect(load({ env: { ETCDCTL_USER: 'root:secret', ETCDCTL_PASSWORD: 'secret' } }).config.clusters['default']!.user).toBe('root');
  });

  test.each([
    ['ETCDCTL_AUTH_JWT_TOKEN', 'eyJ', /is ignored: authenticate with ETCDCTL_USER/],
    ['ETCDCTL_DISCOVERY_SRV', 'example.org', /is ignored: etcd-warden discovers the members through ETCDCTL_ENDPOINTS/],
    ['ETCDCTL_ENDPOINT', 'b:2379', /did you mean ETCDCTL_ENDPOINTS/],
  ])('%s has no effect and causes a warning', (name, value, reason) => {
    const { warnings } = load({ env: { ETCDCTL_ENDPOINTS: 'a:2379', [name]: value } });
    expect(warnings).toEqual([expect.stringMatching(reason)]);
    expect(warnings[0]).not.toContain(value);
  });

  test('the default endpoint is etcd on this host', () => {
    expect(load({}).config.clusters['default']!.endpoints).toEqual(['http://127.0.0.1:2379']);
  });

  test('DNS discovery is refused with a clear message', () => {
    expect(failure(() => load({ env: { ETCDCTL_DISCOVERY_SRV: 'example.org' } })).message).toMatch(/SRV discovery is not supported/);
    expect(() => load({ env: { ETCDCTL_DISCOVERY_SRV: 'example.org' }, flags: { endpoints: 'a:2379' } })).not.toThrow();
  });

  test('a password in a flag is refused and not shown', () => {
    const error = failure(() => load({ flags: { endpoints: 'a:1', user: 'root:hunter2' } }));
    expect(error.code).toBe('usage');
    expect(error.message).not.toContain('hunter2');
  });

  test('the cluster is named by --cluster, or else default', () => {
    expect(Object.keys(load({ flags: { cluster: 'prod' } }).config.clusters)).toEqual(['prod']);
    expect(failure(() => load({ flags: { cluster: 'Prod!' } })).problems[0]).toMatchObject({ path: '--cluster', value: '"Prod!"' });
  });

  test('store flags and environment variables apply to an s3:// address', () => {
    const { config } = load({
      flags: { to: 's3://my.bucket/etcd/', s3Endpoint: 'https://s3.example.org/' },
      env: { ETCD_WARDEN_S3_REGION: 'eu', ETCD_WARDEN_S3_ACCESS_KEY_ID: 'id', ETCD_WARDEN_S3_SECRET_ACCESS_KEY: 'env:not-a-reference' },
    });
    const store = config.stores['s3'];
    expect(store).toMatchObject({
      type: 's3',
      bucket: 'my.bucket',
      prefix: 'etcd',
      endpoint: 'https://s3.example.org',
      region: 'eu',
      pathStyle: true,
    });
    expect(store?.type === 's3' && store.secretAccessKey?.read()).toBe('env:not-a-reference');
  });

  test("Amazon's bucket naming rules apply only to Amazon S3", () => {
    const flags = { to: 's3://Team_A/etcd' };
    expect(failure(() => load({ flags })).message).toContain('endpoint of a service other than Amazon S3');
    for (const given of [
      { flags: { ...flags, s3Endpoint: 'https://ceph.example.org' } },
      { flags, env: { AWS_ENDPOINT_URL: 'https://ceph.example.org' } },
    ])
      expect(load(given).config.stores['s3']).toMatchObject({ bucket: 'Team_A' });
  });

  test('a container needs an account from its URL, a flag or an environment variable', () => {
    const flags = { to: 'azure://backups/etcd' };
    expect(failure(() => load({ flags })).problems).toEqual([
      expect.objectContaining({ expected: 'the name of the storage account', suggestion: 'add --azure-account' }),
    ]);
    expect(load({ flags: { ...flags, azureAccount: 'acme' } }).config.stores['azure']).toMatchObject({
      account: 'acme',
      container: 'backups',
    });
    expect(load({ flags, env: { AZURE_STORAGE_ACCOUNT: 'acme' } }).config.stores['azure']).toMatchObject({ type: 'azure', prefix: 'etcd' });
    expect(load({ flags: { to: 'https://acme.blob.core.windows.net/backups' } }).config.stores['azure']).toMatchObject({
      endpoint: 'https://acme.blob.core.windows.net',
      container: 'backups',
    });
  });

  test('Azure credentials are validated, and never shown', () => {
    const flags = { to: 'azure://backups/etcd', azureAccount: 'acme' };
    const key = Buffer.alloc(64, 'key').toString('base64');
    const refused = (env: Record<string, string>): string => failure(() => load({ flags, env })).message;
    expect(refused({ ETCD_WARDEN_AZURE_ACCOUNT_KEY: key.slice(9) })).toMatch(/88 characters in base64/);
    expect(refused({ ETCD_WARDEN_AZURE_SAS_TOKEN: 'sp=r' })).toMatch(/sv=…&sig=…/);
    const both = refused({ ETCD_WARDEN_AZURE_ACCOUNT_KEY: key, ETCD_WARDEN_AZURE_SAS_TOKEN: 'sp=r&sig=hidden' });
    expect(both).toMatch(/only one of accountKey and sasToken/);
    const inAddress = failure(() => load({ flags: { to: 'https://acme.blob.core.windows.net/backups?sp=r&sig=hidden' } })).message;
    for (const text of [both, inAddress]) expect(text).not.toMatch(/hidden|a2V5/);
  });

  test('an invalid flag value is a usage error that names the flag', () => {
    const error = failure(() => load({ flags: { to: '/x', schedule: 'hourly', logLevel: 'inof' } }));
    expect(error.code).toBe('usage');
    expect(error.problems.map(({ path, suggestion }) => [path, suggestion])).toEqual([
      ['--log-level', 'did you mean info?'],
      ['--schedule', undefined],
    ]);
  });

  test('a cluster without a store is valid', () => {
    expect(load({ flags: { endpoints: 'a:1' } }).config).toMatchObject({ stores: {}, clusters: { default: { backup: { stores: [] } } } });
  });

  test('an S3 flag without a bucket is a usage error', () => {
    expect(failure(() => load({ flags: { to: '/x', s3Region: 'eu' } })).problems).toEqual([
      expect.objectContaining({ path: '--s3-region' }),
    ]);
    expect(failure(() => load({ flags: { to: 's3://bucket', azureAccount: 'acme' } })).problems).toEqual([
      expect.objectContaining({ path: '--azure-account', expected: '--to azure://container/prefix as well' }),
    ]);
  });

  test('a misspelled environment variable causes a warning, but a variable of another tool does not', () => {
    expect(load({ env: { ETCD_WARDEN_ENDPOINT: 'x', ETCD_WARDEN_TOOLS_DIR: '/x' } }).warnings).toEqual([
      'ETCD_WARDEN_ENDPOINT is unknown; did you mean ETCD_WARDEN_ENDPOINTS?',
    ]);
  });

  test('the default state directory is writable for the user', () => {
    expect(load({ uid: 1000, env: { HOME: '/home/me' } }).config.stateDir).toBe('/home/me/.local/state/etcd-warden');
    for (const unset of ['', 'state'])
      expect(load({ uid: 1000, env: { HOME: '/home/me', XDG_STATE_HOME: unset } }).config.stateDir).toBe(
        '/home/me/.local/state/etcd-warden',
      );
    expect(load({ uid: 1000, env: { HOME: '/home/me', XDG_STATE_HOME: '/state' } }).config.stateDir).toBe('/state/etcd-warden');
    expect(load({ uid: 1000, env: { STATE_DIRECTORY: '/var/lib/private/x:/y' } }).config.stateDir).toBe('/var/lib/private/x');
    expect(load({ uid: 0, env: { HOME: '/root' } }).config.stateDir).toBe('/var/lib/etcd-warden');
  });
});

describe('--to and --from', () => {
  test('select a different store', () => {
    const { config, selected } = loadText(SIMPLE, { flags: { config: FILE, to: 'offsite' } });
    expect(selected).toMatchObject({ from: ['offsite'], to: ['offsite'] });
    expect(config.clusters['main']!.backup.stores).toEqual(['offsite']);
  });

  test('mean the same outside of copy', () => {
    expect(load({ flags: { from: '/b' } }).selected).toEqual(load({ flags: { to: '/b' } }).selected);
    expect(failure(() => load({ flags: { from: '/b', to: '/c' } })).code).toBe('usage');
  });

  test('are the source and the destination of copy', () => {
    const { config, selected } = loadText(SIMPLE, { flags: { config: FILE, from: 'local', to: 's3://elsewhere/x' }, copy: true });
    expect(selected).toMatchObject({ from: ['local'], to: ['s3'] });
    expect(config.stores['s3']).toMatchObject({ bucket: 'elsewhere', prefix: 'x' });
    expect(config.clusters['main']!.backup.stores).toEqual(['local', 'offsite']);
  });

  test('may be two directories', () => {
    const { config, selected } = load({ flags: { from: '/a', to: '/b' }, copy: true });
    expect(selected.from).toEqual(['local']);
    expect(selected.to).toEqual([expect.stringMatching(/^local-[0-9a-f]{6}$/)]);
    expect(config.stores[selected.to[0]!]).toMatchObject({ path: '/b' });
  });

  test('find the configured store with the same address', () => {
    expect(loadText(SIMPLE, { flags: { config: FILE, from: '/var/backups/' } }).selected.from).toEqual(['local']);
    expect(loadText(SIMPLE, { flags: { config: FILE, from: 's3://etcd-backups/prod' } }).selected.from).toEqual(['offsite']);
  });

  test('give an unconfigured store a unique and stable name', () => {
    const flags = { config: FILE, from: 'elsewhere/' };
    const { config, selected } = loadText(SIMPLE, { flags });
    expect(selected.from).toEqual([expect.stringMatching(/^local-[0-9a-f]{6}$/)]);
    expect(selected).toEqual(loadText(SIMPLE, { flags }).selected);
    expect(config.stores[selected.from[0]!]).toMatchObject({ path: '/srv/elsewhere' });
  });

  test('maintenance flags override the file, but only for the selected cluster', () => {
    const one = { coordinate: false, settle: '3s', config: FILE };
    const [only] = Object.values(loadText(SIMPLE, { flags: one, maintenanceFlags: true }).config.clusters);
    expect(only).toMatchObject({ coordinate: false, maintenance: { settleMs: 3_000 } });
    expect(failure(() => loadText(SIMPLE, { flags: one })).message).toContain('with a configuration file');
    const two = SIMPLE.replace('stores:', '  other: {endpoints: [http://10.0.0.9:2379]}\nstores:');
    const { clusters } = loadText(two, { flags: { ...one, cluster: 'other' }, maintenanceFlags: true }).config;
    expect(Object.entries(clusters).map(([name, { coordinate }]) => [name, coordinate])).toEqual([
      [only!.name, true],
      ['other', false],
    ]);
  });

  test('treat a single word as a store name with a configuration file, and as a directory without one', () => {
    expect(problemsOf(SIMPLE, { flags: { config: FILE, to: 'ofsite' } })).toEqual([
      expect.objectContaining({ path: '--to', suggestion: 'did you mean offsite?' }),
    ]);
    expect(load({ flags: { to: 'backups' } }).config.stores['local']).toMatchObject({ path: '/srv/backups' });
  });

  test('refuse an invalid address', () => {
    expect(failure(() => load({ flags: { to: 's3://bucket/../x' } })).problems).toEqual([
      expect.objectContaining({ path: '--to', value: '"s3://bucket/../x"' }),
    ]);
  });
});

describe('files and secrets that a command does not use', () => {
  test('may be missing: reading backups works without the certificates of the cluster', () => {
    const text = withLines('tls: {caFile: /gone}', 'user: root', 'passwordFile: /gone');
    expect(problemsOf(text).map(({ path }) => path)).toEqual(['clusters.main.tls.caFile', 'clusters.main.passwordFile']);
    expect(loadText(text, { uses: ['stores'] }).config.clusters['main']!.tls.caFile).toBe('/gone');
  });

  test('may be missing: an unreadable heartbeat URL prevents neither a manual backup nor manual maintenance', () => {
    const text = withLines('backup: {heartbeatUrlFile: /gone}');
    expect(problemsOf(text).map(({ path }) => path)).toEqual(['clusters.main.backup.heartbeatUrlFile']);
    expect(loadText(text, { uses: ['etcd', 'stores'] }).config.clusters['main']!.backup.heartbeatUrl?.origin).toBe('file /gone');
  });
});

describe('warnings', () => {
  test('report change log options without effect, and a change log directory that may be deleted', () => {
    const warningsOf = (changes: string) => loadText(SIMPLE.replace('retention:', `changes: ${changes}\n    retention:`)).warnings;
    expect(warningsOf('{every: 5s}')).toEqual([
      'clusters.main.changes.every: has no effect without changes.keep, which enables the change log',
    ]);
    // The Helm chart always sets the limit.
    expect(warningsOf('{limit: 512MiB}')).toEqual([]);
    expect(warningsOf('{keep: 7d, every: 5s, folder: /var/lib/etcd-warden-changes}')).toEqual([]);
    expect(warningsOf('{keep: 7d, folder: /var/lib/etcd-warden/changes}')).toEqual([expect.stringContaining('outside of stateDir')]);
  });

  test('name the option and the consequence', () => {
    const { warnings } = loadText(
      withLines('backup: {maxAge: 30m}', 'user: root', 'password: env:P').replace('https:', 'http:').replace('{keepLast: 3}', '{}'),
      { env: { P: 'p' } },
    );
    for (const part of ['/readyz will fail', 'removes no backup', 'unencrypted to http://10.0.0.1:2379']) {
      expect(warnings).toContainEqual(expect.stringContaining(part));
    }
    expect(warnings).toHaveLength(3);
  });
});

describe('backup.enabled: false', () => {
  const alone = (more = '', backup = ''): string =>
    `clusters:\n  main: {endpoints: [10.0.0.1:2379], backup: {enabled: false${backup}}}\n${more}`;
  const other = '  other: {endpoints: [10.0.0.2:2379], retention: {keepLast: 1}}\n';

  test('needs no store and no retention, and schedules only maintenance and doctor runs', () => {
    const { config, warnings } = loadText(alone());
    const { backup, verify, drill, maintenance, doctor } = config.clusters['main']!;
    expect(warnings).toEqual([]);
    expect([backup, verify, drill, maintenance, doctor].map(({ schedule }) => schedule.cron !== undefined)).toEqual([
      false,
      false,
      false,
      true,
      true,
    ]);
  });

  test('leaves the stores to the clusters with backups, which still need one', () => {
    const { clusters } = loadText(alone(`${other}stores: {local: {type: local, path: /var/backups}}`)).config;
    expect([clusters['main']!.backup.stores, clusters['other']!.backup.stores]).toEqual([[], ['local']]);
    expect(problemsOf(alone(other))).toMatchObject([{ path: 'stores', suggestion: expect.stringContaining('backup.enabled: false') }]);
  });

  test('excludes the change log, and warns about a heartbeat that would never be sent', () => {
    expect(problemsOf(alone().replace('backup:', 'changes: {keep: 1d}, backup:'))).toMatchObject([{ path: 'clusters.main.changes.keep' }]);
    expect(loadText(alone('', ', heartbeatUrl: "https://ping.example/x"')).warnings).toEqual([expect.stringContaining('no heartbeats')]);
  });

  test('has a flag', () => {
    expect(load({ flags: { backups: false } }).config.clusters['default']!.backup.enabled).toBe(false);
  });
});

describe('a store that is set to null', () => {
  const fileWith = (store: string, cluster = ''): string =>
    `clusters: {main: {endpoints: [http://10.0.0.1:2379], ${cluster}}}\nstores:\n  disk: {type: local, path: /srv/backups}\n  retired: ${store}\n`;

  test.each(['null', '~', '', '# type: s3'])('is removed: %j', (store) => {
    const { config } = loadText(fileWith(store));
    expect([Object.keys(config.stores), config.clusters['main']!.backup.stores]).toEqual([['disk'], ['disk']]);
  });

  test('cannot be named by a cluster', () => {
    expect(problemsOf(fileWith('null', 'backup: {stores: [disk, retired]}'))).toMatchObject([
      { path: 'clusters.main.backup.stores', expected: 'store names (disk)' },
    ]);
  });

  test('does not count as the store that backups need', () => {
    expect(problemsOf('clusters: {main: {endpoints: [http://10.0.0.1:2379]}}\nstores: {retired: null}')).toMatchObject([
      { path: 'stores' },
    ]);
  });
});

test('a user without a home directory in a container avoids a temporary state directory of another user', () => {
  function stateDirIfOwnedBy(owner: number): string {
    const stat: FileAccess['stat'] = (path) => (path === '/tmp/etcd-warden' ? { kind: 'directory', mode: 0o777, uid: owner } : undefined);
    return load({ uid: 1000, env: { HOME: '/', ETCD_WARDEN_IN_IMAGE: '1' }, files: { ...files({}), stat } }).config.stateDir;
  }
  expect([0, 1000].map(stateDirIfOwnedBy)).toEqual(['/tmp/etcd-warden', '/tmp/etcd-warden']);
  expect(stateDirIfOwnedBy(1001)).toMatch(/^\/tmp\/etcd-warden-[0-9a-f]{12}$/);
});
