import type { FindingText } from './types.ts';

export const UPGRADE_FINDINGS = {
  'release-loses-data': {
    verdict: 'warn',
    title: 'this etcd release can lose data',
    why: "After a crash, a member's data can differ from the rest of the cluster without raising an alarm.",
    act: 'Upgrade all members to the latest patch release, one at a time.',
  },
  'stored-members-differ': {
    verdict: 'warn',
    title: 'an upgrade to etcd 3.6 would change the membership',
    why: 'etcd 3.6 reads the member list from its database, where the list is wrong. The cluster is not affected until that upgrade.',
    act: 'First upgrade all members to the latest etcd 3.5 release, which corrects the list. Do not upgrade directly to 3.6.',
  },
  'member-returns': {
    verdict: 'bad',
    title: 'the upgrade would bring back a removed member',
    why: 'etcd 3.6 reads the member list from its database, where this member is still listed. The member then counts toward quorum, so the cluster can lose quorum.',
    act: 'First upgrade all members to the latest etcd 3.5 release, which deletes such members from the database at startup.',
  },
  'member-demoted': {
    verdict: 'bad',
    title: 'the upgrade would turn a voter into a learner',
    why: 'etcd 3.6 reads the member list from its database, where this member was never promoted. With two such members, etcd 3.6 does not start.',
    act: 'First upgrade all members to the latest etcd 3.5 release, which corrects the database at startup.',
  },
  'not-ready-for-upgrade': {
    verdict: 'bad',
    title: 'the cluster is not ready for an upgrade',
    why: 'An upgrade restarts each member in turn, and the other members must maintain quorum during each restart.',
    act: 'Do not start the upgrade until `etcd-warden doctor` reports all members as healthy.',
  },
  'upgrade-unfinished': {
    verdict: 'warn',
    title: 'an earlier upgrade is not finished',
    why: 'The cluster operates at the version of its oldest member. etcd does not support members that are two minor releases apart.',
    act: 'Upgrade the oldest members first.',
  },
  'minor-skipped': {
    verdict: 'warn',
    title: 'minor releases cannot be skipped',
    why: 'etcd supports upgrading by only one minor release at a time, and all members must run that release before the next upgrade.',
    act: 'Follow the upgrade steps in order.',
  },
  'upgrade-bugs': {
    verdict: 'warn',
    title: 'the upgrade path has known etcd bugs',
    why: 'These bugs can make the upgrade fail, or corrupt data.',
    act: 'Upgrade through newer patch releases.',
  },
  'setting-refused': {
    verdict: 'bad',
    title: 'the new etcd version would reject a setting',
    why: 'etcd does not start with an unknown flag.',
    act: 'Remove or rename the setting when you install the new release.',
  },
  'setting-ignored': {
    verdict: 'warn',
    title: 'the new etcd version would ignore a setting',
    why: 'Unknown environment variables and unknown settings in a configuration file have no effect, and etcd barely reports them.',
    act: 'Rename the setting when you install the new release.',
  },
  'v2-api-used': {
    verdict: 'bad',
    title: 'the etcd v2 API is enabled',
    why: 'etcd 3.6 has no v2 API, and does not start while v2 data remains.',
    act: 'Migrate the data that you need to the v3 API, delete the rest, and remove --enable-v2.',
  },
  'v2-data-left': {
    verdict: 'bad',
    title: 'v2 data remains, although the v2 API is off',
    why: 'etcd 3.6 does not start while its raft snapshot has v2 keys, or the WAL after it has v2 requests.',
    act: 'Enable the v2 API once more, and delete its keys. Then make each member write a raft snapshot.',
  },
  'passwords-at-risk': {
    verdict: 'warn',
    title: 'passwords must not change during this upgrade',
    why: 'etcd 3.5 sends a new password in a format that etcd 3.4 cannot read, so 3.4 members store an empty password.',
    act: 'Do not add users or change passwords until all members run etcd 3.5.',
  },
} as const satisfies Readonly<Record<string, FindingText>>;
