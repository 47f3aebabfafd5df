// @programs etcd
/** The first member of a cluster that has grown. Its `initial-cluster` names no other member. */
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { traceMembers } from '../../../src/restore/from-member/member-traces.ts';
import type { StoredMember } from '../../../src/mvcc/members.ts';
import { minorsUnderTest } from '../../../tools/programs.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const SNAPSHOT_COUNT = 40;

type Damage = (member: string) => void;

function snapFilesOf(member: string): string[] {
  const names = readdirSync(join(member, 'snap')).filter((name) => name.endsWith('.snap'));
  return names.map((name) => join(member, 'snap', name));
}

const loseDatabase: Damage = (member) => rmSync(join(member, 'snap/db'));
const loseLog: Damage = (member) => rmSync(join(member, 'wal'), { recursive: true });
const loseSnapFiles: Damage = (member) => snapFilesOf(member).forEach((path) => rmSync(path));
const zeroMetaPages: Damage = (member) => writeFileSync(join(member, 'snap/db'), Buffer.alloc(8_192), { flag: 'r+' });
const garbleSnapFiles: Damage = (member) => {
  for (const path of snapFilesOf(member)) writeFileSync(path, readFileSync(path, 'latin1').replaceAll('127.0', '127.9'), 'latin1');
};

describe.each(minorsUnderTest())('etcd %s', (minor) => {
  let directory: string;
  /** Two voters, and a learner that joined after the last raft snapshot. */
  let members: StoredMember[];

  beforeAll(async () => {
    directory = temporaryDirectory('traces');
    await using cluster = await startCluster({ minor, members: 1, growing: true, flags: [`--snapshot-count=${SNAPSHOT_COUNT}`] });
    const first = cluster.members[0]!;
    await cluster.promote(await cluster.addLearner());
    for (let count = 0; count < SNAPSHOT_COUNT; count += 1) await cluster.etcdctl(['put', 'key', 'value']);
    const learner = await cluster.addLearner();
    members = await Promise.all(
      cluster.members.map(async (member) => ({
        id: (await member.status()).memberId,
        name: member.name,
        peerUrls: [member.peer],
        clientUrls: [member.endpoint],
        isLearner: member === learner,
      })),
    );
    await first.stop();
    cpSync(first.dataDir, join(directory, 'intact'), { recursive: true });
  });
  afterAll(() => removeDirectory(directory));

  async function traceAfter(...damages: Damage[]) {
    const dataDir = join(directory, 'damaged');
    rmSync(dataDir, { recursive: true, force: true });
    cpSync(join(directory, 'intact'), dataDir, { recursive: true });
    for (const damage of damages) damage(join(dataDir, 'member'));
    const traced = await traceMembers({ dataDir, walDir: undefined }, AbortSignal.timeout(30_000));
    return { ...traced, members: traced.members.toSorted((a, b) => a.name.localeCompare(b.name)) };
  }

  test.each([
    ['the members bucket is intact', [loseSnapFiles]],
    ['only the raft log is left', [loseDatabase, loseSnapFiles]],
    ['both meta pages are lost', [zeroMetaPages]],
    ['the .snap file has wrong addresses', [loseDatabase, garbleSnapFiles]],
  ])('all members are found if %s', async (_, damages) => {
    expect(await traceAfter(...damages)).toEqual({ members, isCurrent: true });
  });

  test('without the raft log, the list in the database is not known to be current', async () => {
    expect(await traceAfter(loseLog, loseSnapFiles)).toEqual({ members, isCurrent: false });
  });

  test('a .snap file alone names the members of its time', async () => {
    expect(await traceAfter(loseDatabase, loseLog)).toEqual({ members: members.slice(0, 2), isCurrent: false });
  });

  test('no member is found if every file is lost', async () => {
    expect(await traceAfter(loseDatabase, loseLog, loseSnapFiles)).toEqual({ members: [], isCurrent: false });
  });
});
