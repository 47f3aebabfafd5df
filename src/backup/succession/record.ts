/** Creates the record of a recovery. */
import { randomBytes } from 'node:crypto';
import { hostname } from 'node:os';
import { hex } from '../../etcd/ids.ts';
import type { ListedMember } from '../../etcd/types.ts';
import { newId } from '../../format/ids.ts';
import { sanitizeText } from '../../format/manifest.ts';
import { SUCCESSION_SCHEMA, type Succession, validateSuccession } from '../../format/succession.ts';

export interface Recovery extends Pick<
  Succession,
  'cluster' | 'statefulSet' | 'predecessor' | 'successor' | 'source' | 'revision' | 'lost'
> {
  /** The members of the predecessor. */
  readonly members: readonly ListedMember[];
}

/**
 * Call this when the successor runs, and keep the result: all later writes must use the same record. It is plain JSON.
 * @throws WardenError `manifest-invalid` or `manifest-too-long`
 */
export function newSuccession({ members, lost, ...recovery }: Recovery, now: Date): Succession {
  return validateSuccession({
    ...recovery,
    schema: SUCCESSION_SCHEMA,
    id: newId(now, randomBytes),
    time: now.toISOString(),
    host: sanitizeText(hostname()),
    members: members.map(({ name, id, peerUrls, clientUrls, learner }) => ({
      name: sanitizeText(name),
      id: hex(id),
      peerUrls,
      clientUrls,
      voter: !learner,
    })),
    lost: lost.map(sanitizeText),
    voters: members.filter(({ learner }) => !learner).length,
  });
}
