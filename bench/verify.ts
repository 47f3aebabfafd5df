import { program } from '../tools/programs.ts';
import { prepareInputs } from './inputs.ts';
import { measure, type Run } from './measure.ts';
import { compare, type ComparisonOptions, selectVariants } from './rounds.ts';
import { besideOther, measureWarden } from './warden.ts';

const LIMITS = { toStatus: 2.2, smallToStatus: 4.5, againToStatus: 1.5, rssMiB: 200 };

/**
 * Compares the first verification of a compressed backup with `etcdutl snapshot status` of the uncompressed file, which
 * verifies no checksum.
 */
export async function benchVerify({ rounds, databases, variants, keep, other }: ComparisonOptions): Promise<boolean> {
  const { againToStatus, rssMiB } = LIMITS;
  let withinLimits = true;
  for (const database of databases) {
    using inputs = await prepareInputs(database, keep);
    const run = (): Promise<Run> => measureWarden(['verify', 'latest', '--from', inputs.store]);
    const ratio = database === '170MiB' ? LIMITS.smallToStatus : LIMITS.toStatus;
    const isMet = await compare(
      `verify, ${database}`,
      { name: 'etcdutl snapshot status', run: () => measure(program('etcdutl', '3.6'), ['snapshot', 'status', inputs.plain]) },
      [
        ...besideOther({ name: 'verify', outputs: [inputs.checks], run, limits: { ratio, rssMiB } }, other),
        ...selectVariants(
          { again: { name: 'verify, again', run, limits: { ratio: { goal: againToStatus, limit: ratio }, rssMiB } } },
          variants,
        ),
      ],
      rounds,
    );
    withinLimits &&= isMet;
  }
  return withinLimits;
}
