// @programs etcd-3.6
/** Every command gives the same diagnosis for wrong endpoints. */
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { runInProcess } from '../../support/run-in-process.ts';
import { writeCertificates } from '../../support/network/certificates.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

let a: Cluster;
let b: Cluster;
let directory: string;
beforeAll(async () => {
  directory = temporaryDirectory('endpoints');
  [a, b] = await Promise.all([startCluster({ minor: '3.6' }), startCluster({ minor: '3.6' })]);
  await runInProcess(['backup', '--endpoints', a.endpoints[0]!, '--to', join(directory, 'backups')]);
});
afterAll(async () => {
  await Promise.all([a?.stop(), b?.stop()]);
  removeDirectory(directory);
});

/** Runs each command with these endpoints, and returns its exit code and output. */
async function runCommands(endpoints: string): Promise<(readonly [command: string, code: number, text: string])[]> {
  const from = ['--from', join(directory, 'backups')];
  const commands = {
    status: from,
    doctor: from,
    backup: ['--to', join(directory, 'other')],
    'member list': [],
    'member replace m1 --dry-run': [],
    'restore --latest --plan': [...from, '--initial-cluster', 'm1=http://127.0.0.1:1', '--data-dir', join(directory, 'data')],
  };
  const results: (readonly [string, number, string])[] = [];
  for (const [command, options] of Object.entries(commands)) {
    const { code, stdout, stderr } = await runInProcess([...command.split(' '), ...options, '--endpoints', endpoints]);
    results.push([command, code, `${stdout}\n${stderr}`.replaceAll(/\s+/g, ' ')]);
  }
  return results;
}

test('endpoints of two clusters without a majority are listed with their cluster IDs', async () => {
  const [one, other] = [a.endpoints[0]!, b.endpoints[0]!];
  for (const [command, code, text] of await runCommands(`${one},${other}`)) {
    expect(text, command).toMatch(
      new RegExp(`belong to different clusters and none has a majority: ${one} belongs to \\w+, ${other} belongs to \\w+`),
    );
    expect([command, code]).toEqual([command, command.startsWith('restore') ? 0 : command === 'status' ? 1 : 14]);
  }
});

test('a wrong scheme is reported as such, not as lost quorum', async () => {
  const { tls } = writeCertificates(directory, { clientCertRequired: true });
  await using secure = await startCluster({ minor: '3.6', tls });
  const [plain, https] = [a.endpoints[0]!, secure.endpoints[0]!];
  const wrong = [
    [https.replace('https:', 'http:'), 'requires TLS', https],
    [plain.replace('http:', 'https:'), 'does not use TLS', plain],
  ] as const;
  for (const [endpoint, what, right] of wrong) {
    for (const [command, code, text] of await runCommands(endpoint)) {
      if (command.startsWith('restore')) continue;
      expect(text, command).toMatch(new RegExp(`${endpoint} ${what} (?:hint|next): use ${right}`));
      expect(text, command).not.toMatch(/quorum|start etcd/i);
      expect([command, code]).toEqual([command, 1]);
    }
    // Authentication fails first at the endpoint where nothing listens.
    const { stderr } = await runInProcess(['member', 'list', '--endpoints', `http://127.0.0.1:1,${endpoint}`], {
      env: { ETCDCTL_USER: 'root:x' },
    });
    expect(stderr).toContain(`${endpoint} ${what}`);
  }
});

test('a peer address is reported as such, with the client address, not as lost quorum', async () => {
  const { peer, endpoint } = a.members[0]!;
  for (const [command, code, text] of await runCommands(peer)) {
    expect(text, command).toContain(`${peer} is the peer address of a member, not a client address`);
    expect(text.replace('It is unknown whether the cluster has quorum.', ''), command).not.toMatch(/quorum/i);
    if (command.startsWith('restore')) continue;
    expect(text, command).toContain(`--endpoints ${endpoint}`);
    expect([command, code]).toEqual([command, command === 'status' ? 1 : 2]);
  }
});
