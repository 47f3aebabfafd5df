/**
 * Takes an operator through a journey on hosts with systemd. The operator knows the first command of each attempt from
 * the manual, and then types only what is printed.
 */
import { isDeepStrictEqual } from 'node:util';
import { expect } from 'vitest';
import { followAdvice } from '../advice/follow.ts';
import { stageOn } from '../advice/on-nodes.ts';
import { untilReady } from '../nodes/systemd/service.ts';
import { type Attempt, attemptText, expectedStateOf, type Journey } from './journey.ts';
import { runRecover, runUndo } from './recover.ts';
import { restoreByManual, restoreByPlan, rollBack } from './restore.ts';
import { quotedCommandsIn } from './screen.ts';
import type { Screen } from './terminals.ts';
import { Refused, requireSuccess } from './typing.ts';
import { keysOf, readKeys, readListeners, type World } from './world.ts';

/** An attempt can meet an unfinished recovery, and then an earlier restore. Any further refusal is a circle. */
const MAX_REFUSALS = 2;
const UNDO = 'etcd-warden recover --undo';

export async function runJourney(world: World, journey: Journey): Promise<void> {
  const { hosts, terminals } = world;
  const listeners = await Promise.all(hosts.map(readListeners));
  expect(listeners).not.toContain('');

  let restores: readonly Screen[] = [];
  for (const attempt of journey.attempts) {
    terminals.note(`=== ${attemptText(attempt)}`);
    restores = await runAttempt(world, attempt);
    if (!attempt.isAbandoned) await expectOneCluster(world, keysOf(attempt.backup));
  }
  if (journey.goesBack) await goBack(world, restores);
  await followStatus(world);

  await expectOneCluster(world, keysOf(expectedStateOf(journey)));
  expect(await Promise.all(hosts.map(readListeners)), "etcd's listeners").toEqual(listeners);
  await untilReady(hosts[0]);
}

/** @returns the screens of the restores, which have the way back */
async function runAttempt(world: World, attempt: Attempt): Promise<Screen[]> {
  let flags: readonly string[] = [];
  for (let refusals = 0; ; refusals++) {
    try {
      if (attempt.way === 'restore') return await restoreByManual(world, attempt, flags);
      if (attempt.way === 'plan') return await restoreByPlan(world, attempt);
      await runRecover(world, `etcd-warden recover ${world.backups[attempt.backup]}`, attempt);
      return [];
    } catch (error) {
      if (!(error instanceof Refused) || refusals === MAX_REFUSALS) throw error;
      const { host, text } = error.screen;
      const undo = quotedCommandsIn(text).find((line) => line.startsWith(UNDO));
      const asked = /(--attempt|--bump-revision)\s+(\d+)/.exec(text)?.slice(1);
      if (undo !== undefined) requireSuccess(await runUndo(world, host, undo));
      else if (asked !== undefined && attempt.way === 'restore') flags = asked;
      else throw error;
    }
  }
}

/** @param restores empty if the last attempt was a recovery */
async function goBack(world: World, restores: readonly Screen[]): Promise<void> {
  const [first] = world.hosts;
  world.terminals.note('=== back to the original data');
  await rollBack(world, restores);
  const undo = restores[0] === undefined ? UNDO : quotedCommandsIn(restores[0].text).find((line) => line.startsWith(UNDO));
  if (undo === undefined) return;

  const { text } = await runUndo(world, first, undo);
  const [furtherBack] = quotedCommandsIn(/to go back to the original data[^]*/.exec(text)?.[0] ?? '');
  if (furtherBack === undefined) return;
  const isBack = isDeepStrictEqual(await readKeys(first).catch(() => []), keysOf('original'));
  if (!isBack) await runRecover(world, furtherBack);
}

/** Follows the advice of `status`. If that leaves a choice between histories, the operator keeps the running one. */
async function followStatus({ hosts, terminals }: World): Promise<void> {
  const [first] = hosts;
  const isHealthy = (): Promise<boolean> => first.succeeds('curl --silent --fail http://127.0.0.1:9378/readyz');
  const stage = stageOn({ hosts, isHealthy, settleMs: 90_000 }, [{ isGone: true }]);
  const { violations } = await followAdvice(
    {
      ...stage,
      adviceLine: () => 'etcd-warden status --json',
      async decide(step) {
        const accept = step.commands.find((line) => line.startsWith('etcd-warden accept-cluster'));
        if (accept === undefined) return stage.decide(step);
        requireSuccess(await terminals.type(first, accept));
        return { kind: 'done', duty: undefined };
      },
    },
    { duties: new Set(), command: () => 'status', log: terminals.note },
  );
  expect(violations).toEqual([]);
}

async function expectOneCluster({ hosts, etcd }: World, keys: readonly string[]): Promise<void> {
  for (const host of hosts) expect(await readKeys(host), `the keys on ${host.name}`).toEqual(keys);
  // Two clusters can have the same ID, but they cannot see each other's writes.
  const prefix = `/probe/${Date.now()}/`;
  for (const host of hosts) await etcd.etcdctl(host, '--command-timeout=60s', 'put', `${prefix}${host.name}`, host.name);
  const seen = await etcd.etcdctl(hosts[0], '--command-timeout=60s', 'get', '--prefix', '--print-value-only', prefix);
  expect(seen.trim().split('\n'), 'the hosts whose writes the first host sees').toEqual(hosts.map(({ name }) => name));
}
