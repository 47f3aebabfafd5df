// @programs etcd-3.4 etcd-3.6 etcd-3.7
/**
 * Member IDs depend on the exact bytes of the peer URLs. Each URL form that etcd accepts is restored by three
 * independent invocations, run as the plan prints them, and real etcd must form one cluster. The forms are IPv6, host
 * names, several URLs for one member, and a mix of these.
 */
import { execFileSync } from 'node:child_process';
import { chmodSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { parseInitialCluster } from '../../../src/restore/build/identity.ts';
import { planRestore } from '../../../src/restore/plan/plan.ts';
import { program, variants, type EtcdMinor } from '../../../tools/programs.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { freePorts, run, startProcess, type Running } from '../../support/processes.ts';
import { FULL_CONTENT, plannedInput, plannedSource } from '../../support/restore/restore-plans.ts';
import { WARDEN } from '../../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { type PlanJson, withBlocks } from '../../support/command-forms.ts';

const MINORS = variants<EtcdMinor>(['3.7'], ['3.4']);

/** Some containers have no IPv6. */
const HAS_IPV6 = Object.values(networkInterfaces()).some((all) => all?.some(({ address }) => address === '::1'));
/** A mount namespace gives processes their own /etc/hosts without changing the host. It needs a privilege that containers may lack. */
const NAMESPACE = ['unshare', ...(process.geteuid?.() === 0 ? [] : ['--user', '--map-root-user']), '--mount'] as const;
const HAS_NAMES = canBindMount();

function canBindMount(): boolean {
  try {
    execFileSync(NAMESPACE[0], [...NAMESPACE.slice(1), 'mount', '--bind', '/etc/hosts', '/etc/hosts'], { stdio: 'ignore' });
    return true;
  } catch {
    return false;
  }
}

const LOOPBACK = HAS_IPV6 ? '[::1]' : '127.0.0.1';
/** A second local address, so that the names resolve to different addresses. */
const SECOND = HAS_IPV6 ? '::1' : '127.0.0.2';
const HOSTS = `127.0.0.1 localhost m-1.etcd.example.test\n${SECOND} m-2.etcd.example.test\n127.0.0.3 m-3.etcd.example.test\n`;

/** The peer URLs of m1, m2 and m3. The port is appended after the trailing `:`. Scheme and host are spelled as users might write them. */
const FORMS: readonly { readonly title: string; readonly urls: readonly (readonly string[])[]; readonly own: boolean }[] = [
  HAS_IPV6
    ? { title: 'IPv6 addresses', urls: [['http://[::1]:'], ['http://[0:0:0:0:0:0:0:1]:'], ['http://[::0001]:']], own: false }
    : {
        title: 'IPv4 addresses (this host has no IPv6)',
        urls: [['http://127.0.0.1:'], ['http://127.0.0.2:'], ['http://127.0.0.3:']],
        own: false,
      },
  {
    title: `a host name, an upper-case scheme, and one member with two URLs (${HAS_IPV6 ? 'IPv6 and IPv4' : 'both IPv4: this host has no IPv6'})`,
    urls: [['http://localhost:'], ['HTTP://127.0.0.1:'], [`http://${LOOPBACK}:`, 'http://127.0.0.1:']],
    own: false,
  },
  HAS_NAMES
    ? {
        title: 'mixed-case host names that resolve to different addresses',
        urls: [['http://m-1.etcd.example.test:'], ['http://M-2.etcd.Example.test:'], ['http://m-3.etcd.example.test:']],
        own: true,
      }
    : {
        title: 'only the name localhost (this host does not allow a bind mount over /etc/hosts)',
        urls: [['http://localhost:'], ['http://localhost:'], ['http://localhost:']],
        own: false,
      },
];

let directory: string;
let bin: string;
let workDir: string;
let running: Running[];
beforeAll(() => {
  directory = temporaryDirectory('addresses');
  writeFileSync(join(directory, 'hosts'), HOSTS);
});
afterAll(() => removeDirectory(directory));
beforeEach(() => {
  workDir = temporaryDirectory('addressed');
  running = [];
});
afterEach(async () => {
  await Promise.all(running.map((each) => each.stop()));
  removeDirectory(workDir);
});

/** Returns the argv that runs one shell line. With `own`, the line uses the /etc/hosts of this test. */
function shell(line: string, own: boolean): [string, ...string[]] {
  const script = ['bash', '-e', '-o', 'pipefail', '-c'];
  return own
    ? [...NAMESPACE, ...script, `mount --bind ${join(directory, 'hosts')} /etc/hosts; ${line}`]
    : (['bash', ...script.slice(1), line] as [string, ...string[]]);
}

const environment = (): NodeJS.ProcessEnv => ({
  PATH: `${bin}:${process.env['PATH']}`,
  HOME: directory,
  STATE_DIRECTORY: join(directory, 'state'),
});

function paste(line: string, own = false): Promise<string> {
  const [command, ...args] = shell(line, own);
  return run(command, args, { env: environment(), timeoutMs: 90_000 });
}

function commandsOf({ steps }: PlanJson, name: string): readonly string[] {
  return steps.filter((each) => each.name === name).flatMap(({ commands }) => commands);
}

describe.each(MINORS)('on etcd %s, three independent invocations form one cluster from', (minor: EtcdMinor) => {
  let source: ReturnType<typeof plannedSource>;
  let store: string;
  beforeAll(async () => {
    bin = join(directory, `bin-${minor}`);
    store = join(directory, `store-${minor}`);
    mkdirSync(bin);
    for (const name of ['etcd', 'etcdctl', ...(minor === '3.4' ? [] : (['etcdutl'] as const))] as const)
      symlinkSync(program(name, minor), join(bin, name));
    writeFileSync(join(bin, 'etcd-warden'), `#!/bin/sh\nexec ${process.execPath} ${WARDEN} "$@"\n`);
    chmodSync(join(bin, 'etcd-warden'), 0o755);
    await using cluster = await startCluster({ minor });
    await cluster.fill({ keys: 60, valueBytes: 300 });
    await paste(`etcd-warden backup --endpoints ${cluster.endpoints[0]} --to ${store}`);
    const id = readdirSync(join(store, 'default')).find((name) => name.endsWith('.db.zst')) ?? '';
    source = plannedSource({
      name: id.replace('.db.zst', ''),
      cluster: 'default',
      stores: [{ name: 'disk', address: store, local: true, objects: [] }],
    });
  });

  test.each(FORMS)('$title', async ({ urls, own }) => {
    const ports = await freePorts(urls.flat().length + urls.length);
    const peers = urls.flatMap((each, index) => each.map((url) => `m${index + 1}=${url}${ports.pop()}`));
    const clients = urls.map(([url]) => `${url?.toLowerCase()}${ports.pop()}`);
    const plan = withBlocks(
      planRestore(
        plannedInput(
          {
            platform: 'plain',
            minor,
            source,
            content: { ...FULL_CONTENT, bump: 'none' },
            sourceFlags: ['--from', store],
            targets: clients.map((client, index) => ({
              member: `m${index + 1}`,
              dataDir: join(workDir, `m${index + 1}`),
              walDir: undefined,
              here: true,
              occupied: false,
              clientUrls: [client],
            })),
          },
          peers.join(','),
        ),
      ),
    );
    // One member is built with etcdutl, which must derive the same IDs from the same arguments.
    const [first, second, third] = plan.members;
    const noCluster = '--endpoints http://127.0.0.1:1';
    await Promise.all([
      paste(`${first!.restore} --builder native ${noCluster}`, own),
      paste(`${second!.restore} --builder etcdutl ${noCluster}`, own),
      paste(`${third!.restore} --builder native ${noCluster}`, own),
    ]);
    for (const line of commandsOf(plan, 'start-etcd')) {
      const [command, ...args] = shell(`exec ${line} --log-level=warn ${minor === '3.4' ? '' : '--unsafe-no-fsync'}`, own);
      running.push(startProcess(command, args, { env: environment(), cwd: workDir }));
    }
    const output = await paste(commandsOf(plan, 'check')[0]!, own).catch((error: Error) => {
      throw new Error(`${error.message}\n${running.map((each) => each.output().slice(-1_500)).join('\n')}`);
    });
    expect(output).toMatch(/restored/u);
    const listed = JSON.parse(await paste(`ETCDCTL_API=3 etcdctl --endpoints ${clients.join(',')} member list -w json`, own)) as {
      readonly members: readonly { readonly name: string; readonly peerURLs: readonly string[] }[];
    };
    const expected = [...parseInitialCluster(peers.join(','))].map(([name, list]) => `${name} ${list.join(',')}`);
    expect(listed.members.map(({ name, peerURLs }) => `${name} ${peerURLs.join(',')}`).toSorted()).toEqual(expected);
    const record = JSON.parse(readFileSync(`${join(workDir, 'm2')}.restore.json`, 'utf8')) as { readonly builder: unknown };
    expect(JSON.stringify(record.builder)).toContain('etcdutl');
  });
});
