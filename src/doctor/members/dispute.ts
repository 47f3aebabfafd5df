/** Reports a cluster that may be the real one, although the endpoints have selected another. Pure. */
import { nameText } from '../../util/names.ts';
import type { Dispute, Party } from '../../backup/succession/verdict.ts';
import type { Finding } from '../types.ts';

export function disputeFinding(dispute: Dispute): Finding {
  const { selected, rival } = dispute;
  return {
    code: 'cluster-disputed',
    subject: namesOf(rival),
    measured: `${partyText(selected)} runs beside ${partyText(rival)}: ${evidenceText(dispute)}`,
    dispute,
  };
}

export function namesOf({ members }: Pick<Party, 'members'>): string {
  return members.map(({ name }) => nameText(name)).join(', ');
}

function partyText(party: Party): string {
  const origin = party.isRestored ? ', from a snapshot' : '';
  return `cluster ${party.clusterId} (${namesOf(party)}; revision ${party.revision ?? 'unknown'}${origin})`;
}

function evidenceText({ selected, rival, evidence }: Dispute): string {
  if (evidence === undefined) return 'the stores and the revisions do not decide which is the real one';
  const reason = evidence === 'stores' ? 'the accepted backups' : 'the higher revision';
  return `cluster ${rival.clusterId} has ${reason}, so ${namesOf(selected)} probably started without data`;
}
