import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { fakeContext } from '../../../test/support/daemon-fakes.ts';
import { memberView, clusterViewOf } from '../../../test/support/etcd/membership.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { LeaderChanges, leaderHistoryFile } from './raft-leader-changes.ts';

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const START = Date.parse('2026-11-22T12:00:00Z');

/** Three members that agree, unless `terms` overrides that. */
function viewWithLeader(leader: bigint, term: bigint, { terms = [term, term, term], clusterId = 0xc1n } = {}): ClusterView {
  const members = [1n, 2n, 3n].map((id, index) => {
    const member = memberView(id, { leader });
    return { ...member, status: { ...member.status!, raftTerm: terms[index]!, role: id === leader ? 'leader' : 'follower' } as const };
  });
  return clusterViewOf(members, { clusterId, leader });
}

describe('leader changes', () => {
  let directory = '';
  beforeEach(() => (directory = mkdtempSync(join(tmpdir(), 'leaders-'))));
  const opened: LeaderChanges[] = [];
  afterEach(async () => {
    // A pending state write would recreate the directory.
    await Promise.all(opened.splice(0).map((each) => each.close()));
    rmSync(directory, { recursive: true, force: true });
  });

  async function start(startMs = START, counted?: readonly (number | undefined)[]) {
    const { context, clock, metrics, lines } = fakeContext(startMs);
    let movedMs: number | undefined;
    const counts = [...(counted ?? [])];
    const countChanges = counted && (() => Promise.resolve(counts.shift()));
    const it = new LeaderChanges('prod', {
      ...context,
      stateFile: leaderHistoryFile(directory, 'prod'),
      movedMs: () => movedMs,
      countChanges,
    });
    opened.push(it);
    await it.open();
    return {
      it,
      lines,
      move: () => (movedMs = clock.monotonicMs()),
      /** Probes once a minute. */
      look: async (...views: ClusterView[]) => {
        for (const view of views) {
          it.observe(view);
          await clock.advance(MINUTE);
        }
      },
      advance: (ms: number) => clock.advance(ms),
      total: async () => Number(/etcd_warden_etcd_leader_changes_total\{.*\} (\d+)/.exec(await metrics.text())?.[1] ?? 0),
    };
  }

  test('are logged with both members, the terms and the recent counts', async () => {
    const { it, look: probe, lines, total } = await start();
    await probe(viewWithLeader(1n, 5n), viewWithLeader(1n, 5n), viewWithLeader(2n, 9n), viewWithLeader(2n, 9n));
    expect(lines).toMatchObject([
      { level: 'info', message: 'etcd has a new leader', fields: { before: 'm1', now: 'm2', terms: '5 to 9', lastHour: 1, lastDay: 1 } },
    ]);
    expect(await total()).toBe(1);
    expect(it.counts()).toMatchObject({ hour: 1, day: 1, newest: { from: 'm1', to: 'm2', term: '9' } });
  });

  test("are counted from the members' metrics, and the count survives a restart of the daemon", async () => {
    const { it, look: probe, total } = await start(START, [undefined, 33, undefined]);
    await probe(viewWithLeader(1n, 5n), viewWithLeader(2n, 60n), viewWithLeader(1n, 61n));
    expect(it.counts()).toMatchObject({ hour: 34, day: 34 });
    expect(await total()).toBe(34);
    await it.close();
    expect((await start(START + HOUR / 2)).it.counts()).toMatchObject({ hour: 34 });
  });

  test('include the re-election of the same member', async () => {
    const { look: probe, lines } = await start();
    await probe(viewWithLeader(1n, 5n), viewWithLeader(1n, 6n));
    expect(lines).toMatchObject([{ message: 'the etcd leader was re-elected', fields: { before: 'm1', now: 'm1' } }]);
  });

  test('are counted once when a probe happens during an election', async () => {
    const { it, look: probe } = await start();
    await probe(viewWithLeader(1n, 5n), viewWithLeader(2n, 5n), viewWithLeader(2n, 6n, { terms: [5n, 6n, 6n] }), viewWithLeader(2n, 6n));
    expect(it.counts()).toMatchObject({ day: 1, newest: { from: 'm1', to: 'm2' } });
  });

  test('become a warning when the leader keeps changing', async () => {
    const { look: probe, lines } = await start();
    await probe(viewWithLeader(1n, 1n), viewWithLeader(2n, 2n), viewWithLeader(1n, 3n), viewWithLeader(2n, 4n), viewWithLeader(3n, 5n));
    expect(lines.map(({ level }) => level)).toEqual(['info', 'info', 'info', 'warn']);
    expect(lines.at(-1)?.message).toContain('etcd-warden doctor');
  });

  test('are not counted if maintenance transferred leadership', async () => {
    const { it, look: probe, move, lines, total } = await start();
    await probe(viewWithLeader(1n, 5n));
    move();
    await probe(viewWithLeader(2n, 6n), viewWithLeader(3n, 7n));
    expect(lines.map(({ message }) => message)).toEqual([expect.stringContaining('maintenance transferred'), 'etcd has a new leader']);
    expect(await total()).toBe(1);
    expect(it.counts().day).toBe(1);
  });

  test('survive a restart, and are detected if they happened while the daemon was down', async () => {
    const first = await start();
    await first.look(viewWithLeader(1n, 5n), viewWithLeader(2n, 6n));
    await first.it.close();
    const second = await start(START + HOUR / 2);
    await second.look(viewWithLeader(3n, 7n));
    expect(second.it.counts()).toMatchObject({ hour: 2, newest: { from: 'm2', to: 'm3' } });
    await second.advance(HOUR);
    expect(second.it.counts()).toMatchObject({ hour: 0, day: 2 });
  });

  test('are not guessed after a long pause or a restore', async () => {
    const first = await start();
    await first.look(viewWithLeader(1n, 5n));
    await first.it.close();
    const second = await start(START + 30 * HOUR);
    await second.look(viewWithLeader(2n, 9n), viewWithLeader(1n, 2n, { clusterId: 0xc2n }), viewWithLeader(1n, 3n, { clusterId: 0xc2n }));
    expect(second.it.counts()).toMatchObject({ day: 1, newest: { term: '3' } });
  });
});
