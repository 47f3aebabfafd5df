import { program } from '../tools/programs.ts';
import { startMemberWith } from './databases.ts';
import { prepareInputs } from './inputs.ts';
import { measure } from './measure.ts';
import { compare, type ComparisonOptions } from './rounds.ts';
import { besideOther, measureWarden } from './warden.ts';

const KEY = '/fill/00020000';

/** Measures the commands whose time is mostly startup. `etcdctl` only queries the running member, and reads no backup. */
export async function benchQueries({ rounds, databases, keep, other }: ComparisonOptions): Promise<boolean> {
  for (const database of databases) {
    using inputs = await prepareInputs(database, keep);
    await using cluster = await startMemberWith(database);
    const endpoints = `--endpoints=${cluster.endpoints[0]!}`;
    for (const [name, ours, theirs] of [
      ['get', ['latest', KEY, '--raw'], ['get', KEY]],
      ['status', [endpoints], ['endpoint', 'status']],
      ['list', [], ['member', 'list']],
    ] as const)
      await compare(
        `${name}, ${database}`,
        { name: `etcdctl ${theirs.join(' ')}`, run: () => measure(program('etcdctl', '3.6'), [endpoints, ...theirs]) },
        besideOther({ name, run: () => measureWarden([name, ...ours, '--from', inputs.store]) }, other),
        rounds,
      );
  }
  return true;
}
