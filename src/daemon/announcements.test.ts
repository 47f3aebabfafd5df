import { describe, expect, test, vi } from 'vitest';
import { clusterConfig, fakeClock, inventoryResult, NEVER } from '../../test/support/daemon-fakes.ts';
import { clusterViewOf, type MemberOverrides, memberView } from '../../test/support/etcd/membership.ts';
import { simulateDaemon } from '../../test/support/simulated-daemon.ts';

const MINUTE = 60_000;
const START = Date.parse('2026-11-22T12:00:10Z');
const DOWN = { is: 'down' } as const;

/** @param stateOf throws if the probe fails in that minute */
async function notifiedWithin(
  minutes: number,
  stateOf: (member: number, minute: number) => MemberOverrides | false,
  areEndpointsDown: (minute: number) => boolean = () => false,
) {
  const clock = fakeClock(START);
  const minute = (): number => (clock.now() - START) / MINUTE;
  const notified: { minute: number; code: string; resolved: boolean }[] = [];
  await using _daemon = await simulateDaemon({
    clock,
    cluster: clusterConfig(),
    receivers: ['slack'],
    ports: {
      observe: () => {
        const view = clusterViewOf([1, 2, 3].map((id) => memberView(BigInt(id), stateOf(id, minute()) || {})));
        return Promise.resolve(areEndpointsDown(minute()) ? { ...view, fallback: 'confirmed' } : view);
      },
      send: (_receiver, notices) => {
        notified.push(...notices.map(({ code, resolved }) => ({ minute: minute(), code, resolved })));
        return Promise.resolve();
      },
    },
  });
  await clock.advance(minutes * MINUTE);
  return notified;
}

describe('a voter', () => {
  test.each([
    ['is dead', DOWN],
    ['is cut off from its peers', { leader: 0n }],
  ])('that %s is announced after 15 to 20 minutes, and so is its return', async (_, state) => {
    const notified = await notifiedWithin(35, (member, minute) => member === 3 && minute >= 2.1 && minute < 30 && state);
    expect(notified).toMatchObject([
      { code: 'no-spare-member', resolved: false },
      { code: 'no-spare-member', resolved: true },
    ]);
    expect(notified[0]!.minute - 2.1).toSatisfy((delay: number) => delay >= 15 && delay <= 20);
  });

  test('is announced in time although single probes fail', async () => {
    const notified = await notifiedWithin(20, (member, minute) => {
      if (Math.floor(minute) % 6 === 5) throw new Error('no member responds');
      return member === 3 && DOWN;
    });
    expect(notified).toMatchObject([{ code: 'no-spare-member' }]);
  });

  test('is not announced during a rolling restart in which one is always down, for 13 minutes each', async () => {
    expect(await notifiedWithin(45, (member, minute) => member === Math.ceil(minute / 13) && DOWN)).toEqual([]);
  });
});

describe('the only configured endpoint', () => {
  const healthy = (): false => false;

  test('is announced within minutes if it dies while all members respond, and so is its return', async () => {
    const notified = await notifiedWithin(13, healthy, (minute) => minute >= 2.1 && minute < 10);
    expect(notified).toMatchObject([
      { code: 'endpoint-silent', resolved: false },
      { code: 'endpoint-silent', resolved: true },
    ]);
    expect(notified[0]!.minute - 2.1).toBeLessThan(3.5);
  });

  test('is not announced if it misses one probe', async () => {
    expect(await notifiedWithin(8, healthy, (minute) => minute >= 2.1 && minute < 3.1)).toEqual([]);
  });

  test('is not announced while its member restarts', async () => {
    expect(
      await notifiedWithin(
        10,
        (member) => member === 1 && DOWN,
        () => true,
      ),
    ).toEqual([]);
  });
});

test('during the first backup, /readyz advises waiting for it', async () => {
  const clock = fakeClock(START);
  await using daemon = await simulateDaemon({
    clock,
    cluster: clusterConfig(),
    receivers: [],
    answer: ({ kind }) => ({ survey: inventoryResult(), backup: NEVER })[kind as string],
    ports: { observe: () => Promise.resolve(clusterViewOf([memberView(1n)])), send: () => Promise.resolve() },
  });
  await clock.advance(1_000);
  // The first finding loads the advice.
  await vi.waitFor(async () => expect(await daemon.get('/readyz')).toContain('"steps"'), { timeout: 20_000 });
  expect(JSON.parse(await daemon.get('/readyz'))).toMatchObject({
    reasons: [{ code: 'no-backup', steps: [{ title: 'wait for the backup that the daemon is taking', commands: [] }] }],
  });
}, 30_000);
