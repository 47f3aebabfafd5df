// @programs etcd-3.6
/** Printed advice, followed by someone who knows nothing of etcd. `npm run soak -- --advice` tries more of it. */
import { expect, test } from 'vitest';
import { variants } from '../../../tools/programs.ts';
import { fullOfHistory } from '../../support/advice/disasters/full-of-history.ts';
import { majorityGone } from '../../support/advice/disasters/majority-gone.ts';
import { memberDown } from '../../support/advice/disasters/member-down.ts';
import { foreignData } from '../../support/advice/disasters/foreign-data.ts';
import { play } from '../../support/advice/play.ts';
import { seeded } from '../../support/random.ts';

const SEED = 3;

for (const disasters of variants([[fullOfHistory, memberDown], [majorityGone]], [[foreignData]]))
  test.concurrent(`the printed commands help if ${disasters.map(({ name }) => name).join(', and ')}`, async () => {
    const { violations, told } = await play(disasters, seeded(SEED));
    expect(violations, told.join('\n')).toEqual([]);
  });
