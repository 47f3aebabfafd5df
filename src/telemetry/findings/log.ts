import type { FindingRow } from './types.ts';

const REPLACEMENT_NOTE =
  'The replacement gets its data from the other members. If there are none, or they have no quorum, run `etcd-warden recover` instead: docs/guides/recovery.md.';
const REPLACE_REMEDY = `Replace the member: docs/guides/members.md. ${REPLACEMENT_NOTE}`;

/** The findings that `doctor --log` detects in an etcd log. */
export const LOG_FINDINGS = {
  'wal-damaged': {
    verdict: 'bad',
    title: "a member's WAL is damaged",
    why: 'etcd can only repair a WAL that is truncated at the end. With any other damage, etcd does not start.',
    act: REPLACE_REMEDY,
    behavior: { scope: 'host', foundBy: 'doctor', needs: [], standby: false, notify: 'if-lasting', alert: 'none-symptom-alerts' },
  },
  'entries-lost': {
    verdict: 'bad',
    title: 'a member has lost raft entries that it had acknowledged',
    why: 'The other members rely on these entries, so etcd exits on this member. The cause is stale data, a truncated WAL or an emptied data directory.',
    act: `${REPLACE_REMEDY} Never copy an old data directory back to a member.`,
    behavior: { scope: 'host', foundBy: 'doctor', needs: [], standby: false, notify: 'if-lasting', alert: 'none-symptom-alerts' },
  },
  'snapshot-missing': {
    verdict: 'bad',
    title: "a member's raft snapshot or database is missing or too old",
    why: 'The WAL continues from a snapshot whose file (.snap or .snap.db) is missing, so etcd cannot rebuild its data and does not start.',
    act: REPLACE_REMEDY,
    behavior: { scope: 'host', foundBy: 'doctor', needs: [], standby: false, notify: 'if-lasting', alert: 'none-symptom-alerts' },
  },
  'database-damaged': {
    verdict: 'bad',
    title: "a member's database is damaged",
    why: 'etcd does not start without a readable database.',
    act: REPLACE_REMEDY,
    behavior: { scope: 'host', foundBy: 'doctor', needs: [], standby: false, notify: 'if-lasting', alert: 'none-symptom-alerts' },
  },
  'data-missing': {
    verdict: 'bad',
    title: 'a member has lost its data directory',
    why: 'The cluster knows this member, but its data directory is empty. etcd refuses to start it as a new member, because it has voted before.',
    act: `Check that the disk is mounted and --data-dir is correct. If the data is lost, replace the member: docs/guides/members.md. ${REPLACEMENT_NOTE}`,
    behavior: { scope: 'host', foundBy: 'doctor', needs: [], standby: false, notify: 'if-lasting', alert: 'none-symptom-alerts' },
  },
  'other-cluster': {
    verdict: 'bad',
    title: 'members of two different clusters are contacting each other',
    why: 'A member was started as a new cluster, or its data is from a different cluster. The member adds no fault tolerance to this cluster.',
    act: 'Replace the member: docs/guides/members.md. The replacement gets its data from the other members.',
    behavior: { scope: 'host', foundBy: 'doctor', needs: [], standby: false, notify: 'if-lasting', alert: 'none-symptom-alerts' },
  },
  'leader-missing': {
    verdict: 'bad',
    title: 'a member had no leader',
    why: 'Without a leader, the member rejects writes and serves only reads that may be stale.',
    act: "Check the other members' logs for the same period. They show whether those members were down, or only this member was partitioned.",
    behavior: { scope: 'host', foundBy: 'doctor', needs: [], standby: false, notify: 'if-lasting', alert: 'none-command-only' },
  },
  'stranger-calls': {
    verdict: 'warn',
    title: 'a member of a different cluster is contacting this member',
    why: 'etcd rejects the requests, so no data is at risk. However, the other cluster may be missing a member, or a removed member may still be running.',
    act: 'Find the etcd whose --initial-cluster lists this member, and stop it or correct its configuration.',
    behavior: { scope: 'host', foundBy: 'doctor', needs: [], standby: false, notify: 'if-lasting', alert: 'none-command-only' },
  },
  'member-was-removed': {
    verdict: 'warn',
    title: 'the member was removed from the cluster',
    why: 'etcd exits on a removed member, and the old data of that member can never be used again.',
    act: 'If the member should rejoin the cluster, replace it: docs/guides/members.md. Otherwise stop its service.',
    behavior: { scope: 'host', foundBy: 'doctor', needs: [], standby: false, notify: 'if-lasting', alert: 'none-symptom-alerts' },
  },
  'disk-full': {
    verdict: 'bad',
    title: "a member's disk is full",
    why: 'etcd exits if it cannot write its WAL.',
    act: 'Free up space on the disk that holds the data directory, but do not delete anything in that directory. If the WAL in `member/wal` fills it, enlarge the disk and lower `--snapshot-count`. Then restart etcd.',
    behavior: { scope: 'host', foundBy: 'doctor', needs: [], standby: false, notify: 'if-lasting', alert: 'none-symptom-alerts' },
  },
  'disk-errors': {
    verdict: 'bad',
    title: "a member's disk is failing",
    why: 'etcd exits if it cannot write its WAL, and data on a failing disk can be corrupt.',
    act: 'Check the disk (`dmesg`, `smartctl`). Then replace the member, using a new disk: docs/guides/members.md.',
    behavior: { scope: 'host', foundBy: 'doctor', needs: [], standby: false, notify: 'if-lasting', alert: 'none-symptom-alerts' },
  },
  'start-failed': {
    verdict: 'bad',
    title: 'etcd fails to start',
    why: 'Without this member, the cluster tolerates fewer failures.',
    act: 'Fix the error that etcd reports.',
    behavior: { scope: 'host', foundBy: 'doctor', needs: [], standby: false, notify: 'if-lasting', alert: 'none-symptom-alerts' },
  },
  'out-of-memory': {
    verdict: 'bad',
    title: 'etcd ran out of memory',
    why: 'etcd needs memory for its key index, its recent raft entries and every response in flight. The same load kills it again after a restart.',
    act: "Raise etcd's memory limit (`MemoryMax=` of the unit, or the limit of the pod), or add memory to the host. Then look for clients that list many keys at once. Leave the data directory as it is.",
    behavior: { scope: 'host', foundBy: 'doctor', needs: [], standby: false, notify: 'if-lasting', alert: 'none-symptom-alerts' },
  },
  crashed: {
    verdict: 'bad',
    title: 'etcd crashed or was killed',
    why: 'Without this member, the cluster tolerates fewer failures.',
    act: 'Start etcd again. If it was killed, `journalctl -k` shows whether it ran out of memory. If it panics again, search the etcd issues for the message.',
    behavior: { scope: 'host', foundBy: 'doctor', needs: [], standby: false, notify: 'if-lasting', alert: 'none-symptom-alerts' },
  },
  'exited-earlier': {
    verdict: 'warn',
    title: 'etcd failed earlier, and has started since',
    why: 'The member runs again, but the cause may still exist.',
    act: 'Check that the cause is fixed.',
    behavior: { scope: 'host', foundBy: 'doctor', needs: [], standby: false, notify: 'if-lasting', alert: 'none-command-only' },
  },
  'peer-tls-failed': {
    verdict: 'bad',
    title: 'TLS fails between members',
    why: 'Members that cannot connect to each other do not count towards a quorum. Their data is not affected.',
    act: 'Correct the peer certificates or the peer TLS settings. `etcd-warden doctor` on each host checks the files.',
    behavior: { scope: 'host', foundBy: 'doctor', needs: [], standby: false, notify: 'if-lasting', alert: 'none-symptom-alerts' },
  },
} as const satisfies Readonly<Record<string, FindingRow>>;
