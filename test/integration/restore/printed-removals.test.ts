// @programs etcd-3.6
/** We print no flag or command that drops more keys than it says. */
import { createHash } from 'node:crypto';
import { mkdtempSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import fc from 'fast-check';
import { afterAll, expect, test } from 'vitest';
import { encodeKeyValue } from '../../../src/mvcc/key-value.ts';
import { encodeRevision } from '../../../src/mvcc/revision.ts';
import { program } from '../../../tools/programs.ts';
import { boltFile } from '../../support/database/bolt-file.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { encode } from '../../support/etcd/protobuf.ts';
import { run } from '../../support/processes.ts';
import { follow, type PrintedPlan, shellWith } from '../../support/restore/follow-plan.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import type { PlanStepJson } from '../../support/command-forms.ts';

const directory = temporaryDirectory('printed-removals');
afterAll(() => removeDirectory(directory));

interface Key {
  /** Each character is one byte. */
  readonly name: string;
  readonly isLeased: boolean;
}

const LEASE = 7n;
const SCOPES = ['/app', '/app/leader', '/a', '/a\0', '/a\xff', '/a\xef\xbf\xbd', "/it's $HOME", '-x', '/two\nlines'];
const NAMES = ['/leader', '/leader', '/leaderboard/1', '/leader/', '/leader\0', '/config'];
const KEYS = fc.uniqueArray(
  fc.record({
    name: fc.tuple(fc.constantFrom(...SCOPES), fc.constantFrom(...NAMES)).map((parts) => parts.join('')),
    isLeased: fc.constantFrom(true, true, false),
  }),
  { selector: ({ name }) => name, minLength: 4, maxLength: 14, size: 'max' },
);

function writeSnapshot(keys: readonly Key[]): string {
  const records = keys.map(({ name, isLeased }, index) => {
    const main = BigInt(index + 2);
    const key = Buffer.from(name, 'latin1');
    const lease = isLeased ? LEASE : 0n;
    const value = encodeKeyValue({ key, createRevision: main, modRevision: main, version: 1n, value: key, lease, unknown: [] });
    return [encodeRevision({ main, sub: 0n, tombstone: false }), value] as const;
  });
  const leaseKey = Buffer.alloc(8);
  leaseKey.writeBigInt64BE(LEASE);
  const { bytes } = boltFile({
    key: records,
    meta: [['consistent_index', Buffer.alloc(8, 1)]],
    lease: [[leaseKey, encode([1, LEASE], [2, 600n])]],
  });
  const file = join(mkdtempSync(join(directory, 'case-')), 'snapshot.db');
  writeFileSync(file, Buffer.concat([bytes, createHash('sha256').update(bytes).digest()]));
  return file;
}

interface Result {
  readonly warnings: readonly string[];
  readonly steps: readonly PlanStepJson[];
  readonly keyCount: number;
  readonly leftOutKeys: number;
}

async function restore(file: string, ...flags: string[]): Promise<Result> {
  const unused = ['--endpoints', 'http://127.0.0.1:1', '--member', 'm1', '--initial-cluster', 'm1=http://127.0.0.1:2'];
  const target = ['--platform', 'plain', '--etcd-version', '3.6', '--data-dir', mkdtempSync(`${file}-data-`)];
  const { code, stdout } = await runInProcess(['restore', file, ...unused, ...target, ...flags, '--json']);
  expect(code, stdout).toBe(0);
  return JSON.parse(stdout) as Result;
}

/** Returns the arguments as a shell passes them. */
async function argumentsOf(line: string): Promise<string[]> {
  const printed = await run('bash', ['-c', `printf '%s\\0' ${line}`]);
  return printed.split('\0').slice(0, -1);
}

const bytesOf = (argument: string): string => Buffer.from(argument).toString('latin1');

test('property: a printed flag or command removes only the leader key that it names, and the restore counts what it left out', async () => {
  const seen = new Set<string>();
  await fc.assert(
    fc.asyncProperty(KEYS, fc.constantFrom([], ['--plan']), async (keys, mode) => {
      const file = writeSnapshot(keys);
      const { warnings, steps } = await restore(file, ...mode);
      const leaders = keys.filter(({ name, isLeased }) => isLeased && name.endsWith('/leader')).map(({ name }) => name);
      const removed: string[] = [];

      const printedFlags = /`(--without [^`]+)`/.exec(warnings.join('\n'))?.[1];
      if (printedFlags !== undefined) {
        seen.add('flag');
        const flags = await argumentsOf(printedFlags);
        const named = flags.filter((_, index) => index % 2 === 1).map(bytesOf);
        const { keyCount, leftOutKeys } = await restore(file, ...flags);
        expect(keys.length - keyCount, `keys dropped by ${printedFlags}`).toBe(named.length);
        expect(leftOutKeys).toBe(named.length);
        removed.push(...named);
      }

      const beforeClients = steps.slice(
        0,
        steps.findIndex(({ name }) => name === 'start-clients'),
      );
      for (const line of beforeClients.flatMap(({ commands }) => commands).filter((each) => each.startsWith('etcdctl '))) {
        seen.add('command');
        const args = (await argumentsOf(line)).filter((each) => !each.startsWith('--endpoints=') && each !== '--');
        expect(args).toEqual(['etcdctl', 'del', expect.any(String)]);
        removed.push(bytesOf(args[2]!));
      }

      const canBeTyped = (name: string): boolean => !name.includes('\0') && !name.includes('\xff');
      expect(removed.toSorted()).toEqual(leaders.filter(canBeTyped).toSorted());
    }),
    { numRuns: 20, seed: 20_261_122 },
  );
  expect([...seen].toSorted()).toEqual(['command', 'flag']);
});

test('a prefix that the operator gives is counted and named in a plan and a preview, and counted by the restore', async () => {
  const file = writeSnapshot(['/app/config', '/app/leader', '/app/leaderboard/1'].map((name) => ({ name, isLeased: false })));
  const note = 'the prefixes leave out 2 keys: /app/leader, /app/leaderboard/1';
  expect((await restore(file, '--without', '/app/leader', '--plan')).warnings).toContain(note);
  const preview = await runInProcess(['restore', file, '--without', '/app/leader', '--preview', '--endpoints', 'http://127.0.0.1:1']);
  expect(preview.stderr).toContain(note);
  expect(await restore(file, '--without', '/app/leader')).toMatchObject({ keyCount: 1, leftOutKeys: 2 });
});

test('the steps of a plan delete the leader key from a real etcd, and keep the keys that start with it', async () => {
  const home = mkdtempSync(join(directory, 'host-'));
  const shell = shellWith('3.6', home);
  symlinkSync(program('etcdctl', '3.6'), join(home, 'bin/etcdctl'));
  const cluster = await startCluster({ minor: '3.6' });
  try {
    const lease = (await cluster.etcdctl(['lease', 'grant', '900'])).split(' ')[1]!;
    for (const key of ['/app/leader', '-x/leader']) {
      await cluster.etcdctl(['put', '--lease', lease, '--', key, 'n1']);
      await cluster.etcdctl(['put', '--', `${key}board`, 'kept']);
    }
    const endpoints = `--endpoints ${cluster.endpoints[0]}`;
    await shell.paste(`etcd-warden backup ${endpoints} --to ${shell.store}`);
    const flags = `--plan --json --platform plain --from ${shell.store} ${endpoints} --data-dir ${home}/restored`;
    const plan = JSON.parse(await shell.paste(`etcd-warden restore latest ${flags}`)) as PrintedPlan;

    await using _restored = await follow(plan, shell, { stop: () => cluster.stop() });
    const keys = await shell.paste(`etcdctl get '' --from-key --keys-only ${endpoints}`);
    expect(keys.split('\n').filter((key) => key.includes('leader'))).toEqual(['-x/leaderboard', '/app/leaderboard']);
  } finally {
    await cluster.stop();
  }
});
