import { actWithNote } from './remedy.ts';
import type { FindingRow } from './types.ts';

const TWO_CLUSTERS = 'Clients of the two clusters see different data, and what they write to the superseded one never reaches the other.';
const JOIN = actWithNote(
  'Save what was written to the superseded cluster, then run `etcd-warden recover --join HOST` on each of its members.',
  'If the recovery was undone or overruled, run `etcd-warden recover --undo` there instead. `etcd-warden doctor` prints the commands: docs/guides/recovery.md.',
);

export const RECOVERY_FINDINGS = {
  'cluster-superseded': {
    verdict: 'bad',
    urgent: true,
    title: 'this cluster is superseded by another',
    why: `A recovery has made a different cluster the one that counts. ${TWO_CLUSTERS}`,
    ...JOIN,
    behavior: { scope: 'cluster', foundBy: 'daemon', needs: ['quorum'], standby: true, notify: 'at-once', alert: 'active-daemon' },
  },
  'superseded-running': {
    verdict: 'bad',
    urgent: true,
    title: 'a superseded cluster runs beside this one',
    why: TWO_CLUSTERS,
    ...JOIN,
    behavior: { scope: 'cluster', foundBy: 'daemon', needs: ['quorum'], standby: true, notify: 'at-once', alert: 'active-daemon' },
  },
  'recovery-contested': {
    verdict: 'bad',
    urgent: true,
    title: 'a recovery is contested: two clusters have a claim',
    why: 'The old cluster kept its quorum during the recovery, or it was recovered twice. The recovery may have been the mistake, and clients may have written to both clusters.',
    ...actWithNote(
      'Compare the writes of both clusters, then run `etcd-warden accept-cluster` on the one to keep.',
      'If the old cluster certainly kept its quorum, nothing is pruned until then; otherwise, `hold` the backups to keep: docs/guides/recovery.md.',
    ),
    behavior: { scope: 'cluster', foundBy: 'daemon', needs: ['quorum'], standby: true, notify: 'at-once', alert: 'active-daemon' },
  },
  'cluster-disputed': {
    verdict: 'bad',
    urgent: true,
    title: 'two clusters run, and the one in use may be the wrong one',
    why: 'Hosts that start without their data form a new cluster. It can have a quorum and most of the endpoints, while a member without a quorum has the real data.',
    ...actWithNote(
      'Stop or replace no member until you know which cluster has the real data.',
      '`etcd-warden doctor` shows the evidence and the next steps: docs/guides/troubleshooting.md.',
    ),
    behavior: { scope: 'cluster', foundBy: 'daemon', needs: ['quorum'], standby: true, notify: 'at-once', alert: 'active-daemon' },
  },
  'fewer-voters': {
    verdict: 'warn',
    title: 'the cluster has fewer voters than before its restore',
    why: 'It tolerates fewer failures than it was built for.',
    ...actWithNote(
      'Add the missing members: docs/guides/recovery.md.',
      'If the smaller cluster is intended, run `etcd-warden accept-cluster --voters N`.',
    ),
    behavior: { scope: 'cluster', foundBy: 'daemon', needs: ['quorum'], standby: true, notify: 'if-lasting', alert: 'active-daemon' },
  },
} as const satisfies Readonly<Record<string, FindingRow>>;
