import type { Disaster } from '../disaster.ts';
import { damagedDatabase } from './damaged-database.ts';
import { daemonRuns } from './daemon-runs.ts';
import { expiredCertificate } from './expired-certificate.ts';
import { foreignData } from './foreign-data.ts';
import { fullOfHistory } from './full-of-history.ts';
import { fullOfKeys } from './full-of-keys.ts';
import { hostOff } from './host-off.ts';
import { learnerEndpoint } from './learner-endpoint.ts';
import { majorityEmptied } from './majority-emptied.ts';
import { majorityGone } from './majority-gone.ts';
import { memberDown } from './member-down.ts';
import { memberHung } from './member-hung.ts';
import { divergedMember } from './diverged-member.ts';
import { quorumLost } from './quorum-lost.ts';
import { flappingLeader } from './flapping-leader.ts';
import { wrongEndpoint } from './wrong-endpoint.ts';
import { allEmptied } from './all-emptied.ts';

/** Disasters are combined in this order, because a cluster without quorum cannot be filled. */
export const DISASTERS: readonly Disaster[] = [
  daemonRuns,
  flappingLeader,
  expiredCertificate,
  fullOfHistory,
  fullOfKeys,
  wrongEndpoint,
  learnerEndpoint,
  foreignData,
  damagedDatabase,
  divergedMember,
  memberDown,
  memberHung,
  hostOff,
  quorumLost,
  majorityGone,
  majorityEmptied,
  allEmptied,
];
