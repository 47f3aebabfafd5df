import { execFileSync, spawn } from 'node:child_process';
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { type FileAccess, realFiles } from './file-access.ts';
import { loadConfig, type LoadedConfig, type LoadInput } from './load.ts';
import { ConfigError } from './problems.ts';

const KEY = `AGE-SECRET-KEY-1${'Q'.repeat(58)}`;
let directory: string;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'secret-'));
});
afterEach(() => {
  rmSync(directory, { recursive: true, force: true });
});

function write(name: string, text: string, mode = 0o600): string {
  const path = join(directory, name);
  writeFileSync(path, text);
  chmodSync(path, mode);
  return path;
}

/** Loads a configuration file with additional lines in its cluster and at its start. */
function load(
  lines: readonly string[],
  env: Record<string, string> = {},
  top: readonly string[] = [],
  more: Pick<LoadInput, 'files' | 'uses'> = {},
): LoadedConfig {
  const file = write(
    'config.yaml',
    [
      ...top,
      'clusters:',
      '  main:',
      '    endpoints: [https://10.0.0.1:2379]',
      '    user: root',
      '    retention: {keepLast: 1}',
      ...lines.map((line) => `    ${line}`),
      `stores: {local: {type: local, path: ${directory}}}`,
    ].join('\n'),
  );
  return loadConfig({ flags: { config: file }, env, ...more });
}

function password(lines: readonly string[], env: Record<string, string> = {}): string {
  return load(lines, env).config.clusters['main']!.password!.read();
}

describe('a secret', () => {
  test.each([
    ['trailing line breaks', 'hunter2\r\n\n'],
    ['a byte order mark', '\uFEFFhunter2\n'],
    ['leading line breaks', '\nhunter2'],
  ])('is stripped of %s, whatever its source', (_, text) => {
    const path = write('pw', text);
    expect(password([`passwordFile: ${path}`])).toBe('hunter2');
    expect(password(['password: env:ETCD_PW'], { ETCD_PW: text })).toBe('hunter2');
    expect(password([`password: ${JSON.stringify(text)}`])).toBe('hunter2');
  });

  test('keeps the spaces around a password, but not around a token or a key', () => {
    const path = write('pw', ' hunter2 \n');
    expect(password([`passwordFile: ${path}`])).toBe(' hunter2 ');
    const { config } = load([`passwordFile: ${path}`], {}, [
      `api: {listen: "127.0.0.1:0", tokenFile: ${write('token', ` ${'a'.repeat(16)} \n`)}}`,
    ]);
    expect(config.api.token!.read()).toBe('a'.repeat(16));
  });

  test('that becomes invalid later is refused when it is used, and is not shown', () => {
    const path = write('token', 'a'.repeat(16));
    const { config } = load(['password: x'], {}, [`api: {listen: "127.0.0.1:0", tokenFile: ${path}}`]);
    for (const [text, reason] of [
      ['abc', /a token of 16 to 1024/],
      ['\n', /is not empty/],
      [Buffer.from('a'.repeat(16), 'utf16le').toString(), /UTF-8 text/],
    ] as const) {
      write('token', text);
      expect(() => config.api.token!.read()).toThrow(reason);
      expect(() => config.api.token!.read()).not.toThrow(/abc/);
    }
  });

  test('from a file has no trailing line break, and is re-read for each use', () => {
    const path = write('pw', 'first\n');
    const secret = load([`passwordFile: ${path}`]).config.clusters['main']!.password!;
    expect(secret.origin).toBe(`file ${path}`);
    expect(secret.file).toBe(path);
    expect(secret.read()).toBe('first');
    write('pw', 'second\r\n');
    expect(secret.read()).toBe('second');
    rmSync(path);
    expect(() => secret.read()).toThrow(`the secret from file ${path} cannot be read: there is no such file`);
  });

  test('or a configuration may be UTF-16 with a byte order mark, as PowerShell writes it', () => {
    const config = [
      'clusters: {main: {endpoints: [https://10.0.0.1:2379], user: root, passwordFile: pw, retention: {keepLast: 1}}}',
      `stores: {local: {type: local, path: ${directory}}}`,
    ].join('\r\n');
    const little = (text: string): Buffer => Buffer.from(`\uFEFF${text}\r\n`, 'utf16le');
    for (const encode of [little, (text: string) => little(text).swap16()]) {
      for (const [name, text] of [
        ['utf16.yaml', config],
        ['pw', 'hünter2'],
      ] as const)
        writeFileSync(join(directory, name), encode(text), { mode: 0o600 });
      const { clusters } = loadConfig({ flags: { config: join(directory, 'utf16.yaml') }, env: {} }).config;
      expect(clusters['main']!.password!.read()).toBe('hünter2');
    }
    writeFileSync(join(directory, 'utf16.yaml'), Buffer.from(config, 'utf16le'));
    expect(() => loadConfig({ flags: { config: join(directory, 'utf16.yaml') }, env: {} })).toThrow(
      expect.objectContaining({ code: 'usage', message: expect.stringMatching(/UTF-8, or in UTF-16 with a byte order mark/) }),
    );
  });

  test('may come from an environment variable, a file or a credential', () => {
    write('pw', 'from a file');
    expect(password(['password: env:ETCD_PW'], { ETCD_PW: 'from a variable' })).toBe('from a variable');
    expect(password(['password: file:pw'])).toBe('from a file');
    expect(password(['password: credential:pw'], { CREDENTIALS_DIRECTORY: directory })).toBe('from a file');
    expect(password(['password: plain'])).toBe('plain');
  });

  test('comes from the credential store of the host while the service is stopped', () => {
    write('etcd-warden.etcd-password', 'stored');
    const here = (path: string): string => path.replace('/etc/credstore', directory);
    const files = { read: (path: string) => realFiles.read(here(path)), stat: (path: string) => realFiles.stat(here(path)) };
    const cluster = load([], {}, [], { files }).config.clusters['main']!;
    expect(cluster.password!.read()).toBe('stored');
    // Flags can name any address.
    const flags = { endpoints: 'http://127.0.0.1:2379', user: 'root' };
    expect(() => loadConfig({ flags, env: {}, files })).toThrow(/passwordFile as well/);
  });

  test('is not required by a command that does not use it', () => {
    expect(() => load([])).toThrow(/passwordFile as well/);
    expect(load([], {}, [], { uses: ['stores'] }).config.clusters['main']!.password).toBeUndefined();
  });

  test('is found among the systemd credentials, first under the name of the cluster', () => {
    write('etcd-password', 'for all');
    const loaded = load([], { CREDENTIALS_DIRECTORY: directory });
    expect(loaded.config.clusters['main']!.password!.read()).toBe('for all');
    expect(loaded.origins['clusters.main.password']).toEqual({ kind: 'credential', name: 'etcd-password' });
    write('main.etcd-password', 'for one');
    expect(password([], { CREDENTIALS_DIRECTORY: directory })).toBe('for one');
    expect(password(['password: plain'], { CREDENTIALS_DIRECTORY: directory })).toBe('plain');
  });

  test('may come from an environment variable or a secret file when there is no configuration file', () => {
    const path = write('pw', 'from a file');
    const read = (flags: Record<string, string>, env: Record<string, string>): string =>
      loadConfig({ flags: { endpoints: 'a:1', user: 'root', ...flags }, env }).config.clusters['default']!.password!.read();
    expect(read({}, { ETCD_WARDEN_PASSWORD: 'env:literal' })).toBe('env:literal');
    expect(read({}, { ETCD_WARDEN_PASSWORD_FILE: path, ETCDCTL_PASSWORD: 'older' })).toBe('from a file');
    expect(read({ passwordFile: path }, { ETCD_WARDEN_PASSWORD: 'other' })).toBe('from a file');
  });

  test.each([
    ['a missing file', 'passwordFile: /not/there', /file \/not\/there cannot be read: there is no such file/],
    ['an empty file', 'passwordFile: empty', /is not empty/],
    ['a directory', 'passwordFile: /', /it is a directory/],
    ['a credential outside a unit', 'password: credential:x', /CREDENTIALS_DIRECTORY is not set/],
    ['a credential with path traversal', 'password: credential:../x', /name of a file in the credentials directory/],
    ['given in two ways', 'password: a\n    passwordFile: /b', /only one of password and passwordFile/],
    ['nothing', 'password: ""', /expected a string/],
  ])('is refused if it is %s', (_, line, reason) => {
    write('empty', '\n');
    expect(() => load([line])).toThrow(reason);
    expect(() => load([line])).toThrow(ConfigError);
  });

  test('in an invalid format is refused and not shown', () => {
    const wrong = [
      () => load(['passwordFile: pw', 'encryption: {identity: hunter2hunter2}']),
      () => load(['passwordFile: pw'], {}, ['api: {listen: "127.0.0.1:0", token: hunter2 short}']),
    ];
    write('pw', 'x');
    for (const run of wrong) {
      expect(run).toThrow(ConfigError);
      expect(run).not.toThrow(/hunter2/);
    }
    write('key', `# created: today\n# public key: age1…\n${KEY}\n`);
    const identity = load(['passwordFile: pw', 'encryption: {identityFile: key}']);
    expect(identity.config.clusters['main']!.encryption.identity!.read()).toContain(KEY);
  });

  test.each([
    ['a password', 'hunter2'],
    ['an access key that starts with a slash', `/hunter2${'A'.repeat(32)}`],
    ['a key that is too long for a file name', `hunter2${'A'.repeat(300)}`],
    ['a webhook', 'https://hooks.example.test/hunter2'],
    ['a PEM key', '-----BEGIN PRIVATE KEY-----\nhunter2\n-----END PRIVATE KEY-----'],
    ['JSON', '{"private_key": "hunter2"}'],
  ])('in place of a path is not shown if it is %s', (_, text) => {
    const value = JSON.stringify(text);
    const certificate = write('cert', '');
    for (const lines of [[`passwordFile: ${value}`], ['password: x', `tls: {certFile: ${certificate}, keyFile: ${value}}`]]) {
      expect(() => load(lines)).toThrow(/(password|key)File/);
      expect(() => load(lines)).not.toThrow(/hunter2/);
    }
  });

  test.each(['./gone', 'gone.txt'])('in the missing file %s is reported with the full path', (name) => {
    expect(() => load([`passwordFile: ${name}`])).toThrow(`file ${join(directory, name)} cannot be read`);
  });

  test('in a file that other users can read causes a warning with the right command', () => {
    const path = write('pw', 'x', 0o644);
    expect(load([`passwordFile: ${path}`]).warnings).toEqual([
      `clusters.main.passwordFile: every user on this host can read ${path}; run \`chmod 600 ${path}\``,
    ]);
  });

  test('that can be read only once, as from <(pass show etcd), stays in memory', () => {
    const path = join(directory, 'pipe');
    execFileSync('sh', ['-c', `mkfifo ${path}`]);
    const writer = spawn('sh', ['-c', `echo once > ${path}`]);
    const secret = loadConfig({ flags: { endpoints: 'a:1', user: 'root', passwordFile: path }, env: {} }).config.clusters['default']!
      .password!;
    expect([secret.read(), secret.read()]).toEqual(['once', 'once']);
    writer.kill();
  });

  test('may be a key or a certificate among the systemd credentials', () => {
    write('etcd-key', '');
    write('etcd-cert', '');
    const loaded = load(['password: x', 'tls: {certFile: "credential:etcd-cert", keyFile: "credential:etcd-key"}'], {
      CREDENTIALS_DIRECTORY: directory,
    });
    expect(loaded.config.clusters['main']!.tls.keyFile).toBe(join(directory, 'etcd-key'));
    expect(() => load(['password: x', 'tls: {caFile: "credential:../x"}'])).toThrow(/name of a file in the credentials directory/);
    expect(() => load(['password: x', 'tls: {caFile: "credential:ca"}'])).toThrow(/etcd-warden\.service\/ca/);
  });

  test('that is a certificate is found in /etc/credstore while the service is stopped', () => {
    const [path, stored] = ['/etc/etcd-warden/config.yaml', '/etc/credstore/etcd-warden.ca'];
    const text = 'clusters: {main: {endpoints: [a:1], tls: {caFile: "credential:ca"}}}\nstores: {disk: {type: local, path: /srv}}';
    const files = {
      read: () => text,
      stat: (each: string) => ([path, stored].includes(each) ? ({ kind: 'file', mode: 0o600 } as const) : undefined),
    };
    expect(loadConfig({ env: {}, files }).config.clusters['main']!.tls.caFile).toBe(stored);
  });

  test.each([
    ['the running service, which a drop-in may have given another file', undefined, 'old'],
    ['/etc/credstore for the next start', new Map<string, string>(), 'new'],
    ['a drop-in for the next start', new Map([['etcd-password', '/opt/password']]), 'elsewhere'],
  ])('is taken from %s', (_, credentialSources, expected) => {
    const texts: Record<string, string> = {
      '/etc/etcd-warden/config.yaml': 'clusters: {main: {endpoints: [a:1], user: root}}\nstores: {disk: {type: local, path: /srv}}',
      '/run/credentials/etcd-warden.service/etcd-password': 'old',
      '/etc/credstore/etcd-warden.etcd-password': 'new',
      '/opt/password': 'elsewhere',
    };
    const files: FileAccess = {
      read: (path) => texts[path] ?? '',
      stat: (path) => (path in texts ? { kind: 'file', mode: 0o600 } : undefined),
    };
    expect(loadConfig({ env: {}, files, credentialSources }).config.clusters['main']!.password!.read()).toBe(expected);
  });

  test.each([
    ['runs without it', ['/run/credentials/etcd-warden.service'], 1],
    ['has it', ['/run/credentials/etcd-warden.service', '/run/credentials/etcd-warden.service/notify-slack-url'], 0],
    ['is stopped', [], 0],
  ])('in /etc/credstore causes a warning only if the service lacks it: the service %s', (_, ofService, count) => {
    const [path, stored] = ['/etc/etcd-warden/config.yaml', '/etc/credstore/etcd-warden.notify-slack-url'];
    const text = 'clusters: {main: {endpoints: [a:1]}}\nstores: {disk: {type: local, path: /srv}}';
    const files = {
      read: (each: string) => (each === path ? text : 'https://hooks.example.org/x'),
      stat: (each: string) => ([path, stored, ...ofService].includes(each) ? ({ kind: 'file', mode: 0o600 } as const) : undefined),
    };
    const { config, warnings } = loadConfig({ env: {}, files });
    expect(config.notify.receivers).toHaveLength(1);
    expect(warnings.filter((warning) => warning.includes(`LoadCredential=notify-slack-url:${stored}`))).toHaveLength(count);
  });

  test.each([
    ['254 has omitted the empty directory', 'CREDENTIALS_DIRECTORY=/run/credentials/etcd-warden.service\0', true],
    ['239 lets the service read the file itself', 'USER=etcd-warden\0', false],
  ])('in /etc/credstore needs a restart only if systemd passes credentials: %s', (_, environ, needsRestart) => {
    const texts: Record<string, string> = {
      '/etc/etcd-warden/config.yaml': 'clusters: {main: {endpoints: [a:1]}}\nstores: {disk: {type: local, path: /srv}}',
      '/etc/credstore/etcd-warden.notify-slack-url': 'https://hooks.example.org/x',
      '/sys/fs/cgroup/system.slice/etcd-warden.service/cgroup.procs': '42\n',
      '/proc/42/environ': environ,
    };
    const files: FileAccess = {
      read: (path) => texts[path] ?? '',
      stat: (path) => (path in texts ? { kind: 'file', mode: 0o600 } : undefined),
    };
    expect(loadConfig({ env: {}, files }).warnings.join().includes('restart it')).toBe(needsRestart);
  });

  describe('in a directory that is closed to this user', () => {
    const path = '/etc/etcd-warden/config.yaml';
    const denied = Object.assign(new Error('EACCES: permission denied'), { code: 'EACCES' });
    const text =
      'clusters: {main: {endpoints: [a:1], user: root, password: "credential:pw", tls: {caFile: "credential:ca"}}}\nstores: {disk: {type: local, path: /srv}}';
    const files: FileAccess = {
      read(each) {
        if (each === path) return text;
        throw denied;
      },
      stat(each) {
        if (each === path) return { kind: 'file', mode: 0o644 };
        return each.startsWith('/etc/credstore/') ? { kind: 'unknown', error: denied } : undefined;
      },
    };

    test('makes an operator use sudo, and is no error of the configuration', () => {
      expect(() => loadConfig({ env: {}, files, uid: 1001 })).toThrow(
        expect.objectContaining({
          code: 'config-invalid',
          message: 'this user has no permission to read /etc/credstore/etcd-warden.ca, /etc/credstore/etcd-warden.pw',
          hint: 'run the command with sudo',
        }),
      );
    });

    test('is reported to a service with its option, and not as missing', () => {
      const loadInPod = (): unknown => loadConfig({ env: { KUBERNETES_SERVICE_HOST: 'api' }, files, uid: 1001 });
      expect(loadInPod).toThrow(/tls\.caFile.*no permission to read the file\n.*password.*no permission to read the file$/);
    });

    test('may be the configuration itself, which is then skipped with a warning', () => {
      const { config, warnings } = loadConfig({
        env: {},
        files: { ...files, stat: () => ({ kind: 'unknown', error: denied }) },
        uid: 1001,
      });
      expect(config.file).toBeUndefined();
      expect(warnings).toEqual([expect.stringMatching(/config\.yaml is not used: this user has no permission.*sudo/)]);
    });
  });

  test('does not appear in logs and JSON', () => {
    const { config } = load(['password: hunter2']);
    expect(JSON.stringify(config)).not.toContain('hunter2');
  });
});

describe('in a pod, a missing secret is explained with the key of its Secret', () => {
  const POD = { ETCD_WARDEN_IN_IMAGE: '1', KUBERNETES_SERVICE_HOST: '10.96.0.1' };

  test('if the pod has no Secret', () => {
    expect(() => load(['password: credential:pw'], POD)).toThrow(/CREDENTIALS_DIRECTORY is not set; add the key pw .*existingSecret/);
  });

  test('if the Secret lacks the key, until the kubelet adds it', () => {
    const env = { ...POD, CREDENTIALS_DIRECTORY: directory };
    expect(() => load(['password: credential:pw'], env)).toThrow('no such file; add the key pw');
    const { config } = load(['password: credential:pw'], env, [], { uses: [] });
    write('pw', 'hunter2');
    expect(config.clusters['main']!.password!.read()).toBe('hunter2');
  });

  test('if a user has no password', () => {
    expect(() => load([], POD)).toThrow('add the key main.etcd-password');
  });
});
