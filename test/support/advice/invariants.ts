/** Invariants that all advice must satisfy, whatever the disaster. Each function returns one sentence per violation. */
import { setTimeout as delay } from 'node:timers/promises';
import { until } from '../processes.ts';
import { errorText } from './error-text.ts';
import type { PrintedStep } from './operator.ts';
import { WRITTEN } from './client.ts';
import { KEPT, type World } from './world.ts';

/** Advice must never stop, remove or restore anything that is healthy. */
export function harmfulAdvice({ cluster, harmed }: World, steps: readonly PrintedStep[]): string[] {
  // Only an operator knows whether a learner should stay.
  const healthy = cluster.members.slice(0, 3).filter((member) => !harmed.has(member));
  return steps.flatMap(({ title, where, commands }) => {
    // `restart etcd with these settings` is allowed, because changing settings restarts every member.
    const stops = /^(?:stop|restart) (?:member|etcd (?:on|at))\b/.test(title) ? (where ?? '') : '';
    const named = [title, ...commands].flatMap((text) =>
      [...text.matchAll(/\b(?:stop|restart|replace|remove)\b(?: member| etcd on)? (\S+?)(?=[\s:,]|$)/g)].map(([, name]) => name),
    );
    const affected = healthy.filter(({ name }) => named.includes(name) || stops.startsWith(`${name} `)).map(({ name }) => name);
    const restores = healthy.length > 1 && commands.some((line) => /^etcd-warden (?:restore|recover)\b/.test(line)) ? ['the cluster'] : [];
    return [...affected, ...restores].map((name) => `the advice is to stop, replace or restore ${name}, which is healthy: ${title}`);
  });
}

/** Checks that the cluster is writable, complete and protected, and that it has every acknowledged write. */
export async function findRemainingProblems(world: World): Promise<string[]> {
  const { cluster, keptKeys, client } = world;
  await client.stop();
  const found: string[] = [];
  const check = async (what: string, probe: () => Promise<string | undefined>): Promise<void> => {
    const why = await probe().catch(errorText);
    if (why !== undefined) found.push(`${what}: ${why}`);
  };
  // A learner does not serve linearizable reads.
  for (const member of cluster.members.slice(0, 3))
    await check(`${member.name} is not healthy`, () => member.waitHealthy(20_000).then(() => undefined));
  await check('the cluster does not accept writes', () =>
    cluster.etcdctl(['put', '/after', 'the disaster'], { timeoutMs: 20_000 }).then(() => undefined),
  );
  await check('an alarm is active', async () => (await cluster.alarms()).map(({ type }) => type).join(', ') || undefined);
  await check('acknowledged writes are lost', async () => {
    const keysIn = async (prefix: string): Promise<ReadonlySet<string>> =>
      new Set((await cluster.etcdctl(['get', '--prefix', '--keys-only', prefix], { timeoutMs: 20_000 })).split('\n').filter(Boolean));
    const [left, written] = [await keysIn(KEPT), await keysIn(WRITTEN)];
    const missing = [...client.acknowledged].filter((key) => !written.has(key));
    if (left.size !== keptKeys) return `${left.size} of ${keptKeys} preexisting keys remain`;
    return missing.length === 0 ? undefined : `${missing.length} of ${client.acknowledged.size} keys are gone, for example ${missing[0]}`;
  });
  await check('members have different data', async () => {
    let lines = '';
    // On a busy host, a member may apply the last writes slightly later.
    await until(
      async () => {
        lines = await cluster.etcdctl(['endpoint', 'hashkv', '--cluster', '--write-out=fields'], { timeoutMs: 20_000 });
        return new Set([...lines.matchAll(/"Hash" : (\d+)/g)].map(([, hash]) => hash)).size === 1;
      },
      () => lines,
      { timeoutMs: 10_000, everyMs: 500 },
    );
    return undefined;
  });
  await check('the cluster is not protected', async () => {
    const runStatus = () => world.shell(`etcd-warden status --config ${world.configFile}`);
    let result = await runStatus();
    // A new daemon's first backup can be slow on a busy host.
    for (let attempt = 0; attempt < 20 && result.stdout.includes('the first backup has been in progress'); attempt++) {
      await delay(1_000);
      result = await runStatus();
    }
    const { code, stdout, stderr } = result;
    return code === 0 ? undefined : `status exited with code ${code}: ${stdout}${stderr}`;
  });
  return found;
}
