// @programs etcd-3.6
/** Follows the printed advice as an operator without etcd knowledge would. `npm run soak -- --advice` covers more cases. */
import { expect, test } from 'vitest';
import { isEveryVariantTested, variants } from '../../../tools/programs.ts';
import { fullOfHistory } from '../../support/advice/disasters/full-of-history.ts';
import { hostOff } from '../../support/advice/disasters/host-off.ts';
import { learnerEndpoint } from '../../support/advice/disasters/learner-endpoint.ts';
import { majorityEmptied } from '../../support/advice/disasters/majority-emptied.ts';
import { majorityGone } from '../../support/advice/disasters/majority-gone.ts';
import { memberDown } from '../../support/advice/disasters/member-down.ts';
import { foreignData } from '../../support/advice/disasters/foreign-data.ts';
import { quorumLost } from '../../support/advice/disasters/quorum-lost.ts';
import { wrongEndpoint } from '../../support/advice/disasters/wrong-endpoint.ts';
import { runScenario } from '../../support/advice/scenario.ts';
import { seeded } from '../../support/random.ts';
import { allEmptied } from '../../support/advice/disasters/all-emptied.ts';

const SEED = 3;

for (const disasters of variants(
  [[fullOfHistory, hostOff], [majorityGone]],
  [[fullOfHistory, memberDown], [foreignData], [foreignData, hostOff], [majorityEmptied], [allEmptied], [learnerEndpoint, quorumLost]],
))
  test.concurrent(`the printed commands help if ${disasters.map(({ name }) => name).join(', and ')}`, async () => {
    const { violations, entries } = await runScenario(disasters, seeded(SEED));
    expect(violations, entries.join('\n')).toEqual([]);
  });

const FIRST_MEMBER_SURVIVES_SEED = 4;

test
  .runIf(isEveryVariantTested())
  .concurrent('the printed commands help if the only running member is not among the endpoints', async () => {
    const { violations, entries } = await runScenario([wrongEndpoint, quorumLost], seeded(FIRST_MEMBER_SURVIVES_SEED));
    expect(violations, entries.join('\n')).toEqual([]);
    expect(entries).toContain("each member's host$ systemctl start --no-block etcd -> 0");
  });
