// @programs etcd-3.6
/** The only given endpoint is that of the member that the command removes. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { expectReplaced } from '../../support/etcd/member-replacement.ts';
import { type FakeSystemd, fakeSystemd } from '../../support/fake-systemd.ts';
import { runWarden } from '../../support/run-warden.ts';

let directory: string;
let systemd: FakeSystemd;
beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), 'warden-own-endpoint-'));
  systemd = await fakeSystemd(directory);
  writeFileSync(join(directory, 'password'), 'root', { mode: 0o600 });
});
afterAll(async () => {
  await systemd?.[Symbol.asyncDispose]();
  rmSync(directory, { recursive: true, force: true });
});

async function member(args: readonly string[]): Promise<{ code: number | null; output: string }> {
  const path = `${systemd.bin}:${process.env['PATH']}`;
  const { code, stdout, stderr } = await runWarden(['member', ...args, '--yes'], {
    env: { PATH: path, STATE_DIRECTORY: join(directory, 'state') },
  });
  return { code, output: `${stderr}${stdout}`.replaceAll(/\s+/g, ' ') };
}

const login = (): string[] => ['--user', 'root', '--password-file', join(directory, 'password')];

/** Returns the first `--endpoints` that the output suggests. */
function suggestedIn(output: string): string[] {
  return /`--endpoints ([^ `]+)/.exec(output)?.[1]?.split(',').toSorted() ?? [output];
}

describe('without authentication', () => {
  let cluster: Cluster;
  let replace: string[];
  let managed: string[];
  beforeAll(async () => {
    cluster = await startCluster({ minor: '3.6', members: 3, changing: true });
    const { unit, environmentFile } = systemd.unit(cluster, cluster.members[0]!);
    replace = ['replace', 'm1', '--healthy', '--platform=systemd'];
    managed = [`--unit=${unit}`, `--environment-file=${environmentFile}`, `--data-dir=${cluster.members[0]!.dataDir}`];
  });
  afterAll(() => cluster?.stop());

  test('member replace goes on through the healthy members, also with a user that etcd ignores', async () => {
    const gone = (await cluster.members[0]!.status()).memberId;
    const result = await member([...replace, ...managed, ...login(), '--endpoints', cluster.endpoints[0]!]);
    expect(result).toMatchObject({ code: 0, output: expect.stringContaining('m1 was replaced') });
    await expectReplaced(cluster, gone);
  });

  test('after the removal, an error and a repeated run name the healthy members', async () => {
    const gone = (await cluster.members[0]!.status()).memberId;
    const [own = '', ...others] = cluster.endpoints;
    const failed = await member([...replace, '--start-timeout=1s', '--endpoints', own]);
    expect(suggestedIn(failed.output)).toEqual(others.toSorted());
    await expect.poll(() => cluster.members[0]!.running()).toBe(false);
    const repeated = await member([...replace, ...managed, '--endpoints', own]);
    expect(suggestedIn(repeated.output)).toEqual(others.toSorted());
    expect(await member([...replace, ...managed, '--endpoints', others.join(',')])).toMatchObject({ code: 0 });
    await expectReplaced(cluster, gone);
  });
});

describe('with a password', () => {
  let cluster: Cluster;
  beforeAll(async () => {
    cluster = await startCluster({ minor: '3.6', members: 3, changing: true, auth: true });
  });
  afterAll(() => cluster?.stop());

  test('member replace refuses before the removal, unless another given endpoint can log it in', async () => {
    const [own = '', ...others] = cluster.endpoints;
    const replace = ['replace', 'm1', '--healthy', '--platform=systemd', ...login(), '--endpoints'];
    const refusal = await member([...replace, `${own},${own.replace('127.0.0.1', 'localhost')}`]);
    expect(refusal).toMatchObject({ code: 14, output: expect.stringContaining('refused (last-endpoint)') });
    expect(suggestedIn(refusal.output)).toEqual(others.toSorted());
    expect(await member([...replace, `${own},${others[0]}`, '--dry-run'])).toMatchObject({ code: 0 });
  });

  test('member remove succeeds, lists the remaining members, and releases the lock', async () => {
    const { code, output } = await member(['remove', 'm1', ...login(), '--endpoints', cluster.endpoints[0]!]);
    expect({ code, output }).toMatchObject({ code: 0, output: expect.stringMatching(/was removed.*2 of 2 voters respond/) });
    expect(await cluster.etcdctl(['get', '/etcd-warden/lock'], { endpoints: [cluster.members[1]!.direct] })).toBe('');
  });
});
