import { describe, expect, test } from 'vitest';
import { screenLinesOf } from '../../step.ts';
import { FULL_CONTENT, plannedInput, plannedSource } from '../../../test/support/restore/restore-plans.ts';
import { planRestore } from '../../restore/plan/plan.ts';
import type { PlanInput, RestorePlan } from '../../restore/plan/types.ts';
import { PLATFORMS } from '../../platform/platform-table.ts';
import { render } from '../output/text.ts';
import { withLines } from '../../../test/support/command-forms.ts';
import { planText } from './plan-text.ts';

const textOf = (plan: RestorePlan): string => render(planText(plan), Infinity);
const text = (changes: Partial<PlanInput> = {}, members?: string): string => textOf(planRestore(plannedInput(changes, members)));

/** Matches each numbered title, including a last word `host` that wraps to the next line. */
const STEP_TITLES = /^\d+\. .*(?:\n +host)?$/gmu;

describe('the plan text', () => {
  test('shows a summary, then the steps, then what no snapshot contains', () => {
    const source = plannedSource({ askedTime: '2026-11-22T11:30:00.000Z' });
    expect(text({ platform: 'systemd', source }, 'm1=http://10.0.0.1:2380')).toMatchInlineSnapshot(`
      "backup      20261122T100000123Z-k3f9qa of main
      taken       2026-11-22T10:00:00.123Z, 1h30m before the requested time (2026-11-22T11:30:00.000Z)
      revision    12345 (history since 10000)
      size        256 MiB, 32.0 MiB stored
      stored on   disk (/var/backups/etcd)
      platform    systemd: etcd.service is in /lib/systemd/system
      etcd        3.6: the backup is of 3.6.16
      token       restore-d77adcc436d563a66cd2a107 (derived from the backup, the initial cluster and
                  attempt 1)
      cluster ID  8809c6927a3c60f7
      members     m1 b613fa052bf8189c http://10.0.0.1:2380
      revisions   bumped by 1000000000, from 12345 to 1000012345: clients that watch or cache keys miss
                  changes when the revision goes backward. All older revisions are marked as compacted, so
                  a client that watches from an old revision gets an error (ErrCompacted, or 410 Gone in
                  Kubernetes). Not every client then reads its keys again. The bump cannot be undone.

      warning: the backup is older than the requested time, and is missing all later changes
      warning: the client URLs are guessed from the peer ports: change them if needed

      1. check that the backup can be read, on this host (m1)
         do not stop anything until this step has succeeded everywhere

          etcd-warden export 20261122T100000123Z-k3f9qa - --from /var/backups/etcd > /dev/null && echo ready

         expected output: "ready"

      2. stop everything that writes to this cluster, wherever its clients run
         new writes would be lost in the restore, and clients would act on a partially restored cluster

      3. stop the old cluster's etcd, on each member's host
         stop all members before the first restore: a running member holds its data directory and ports,
         and serves old data

          systemctl stop etcd
          ! systemctl is-active etcd

         expected output: "inactive"

      4. restore, on this host (m1)
         the restore builds the new data directory next to the old one and verifies the backup. Only then
         does it swap in the new directory. The old directory is kept

          etcd-warden restore 20261122T100000123Z-k3f9qa --from /var/backups/etcd --member m1 --initial-cluster m1=http://10.0.0.1:2380 --data-dir /var/lib/etcd --etcd-version 3.6 --replace

         expected output: "restored ... into /var/lib/etcd"

      5. check that etcd starts with these settings, on this host (m1)
         etcd reads the initial-* settings only if it does not find the restored data directory. In that
         case, with \`existing\` it copies the data from the other members or fails to start. With \`new\` it
         would serve an empty database without any error
         note: etcd rejects a setting that is given as both a flag and an environment variable, such as
         --name and ETCD_NAME
         note: these settings must be set; keep all other settings, such as listen URLs, certificates and
         the quota

          --name=m1
          --data-dir=/var/lib/etcd
          --advertise-client-urls=http://10.0.0.1:2379
          --initial-advertise-peer-urls=http://10.0.0.1:2380
          --initial-cluster=m1=http://10.0.0.1:2380
          --initial-cluster-token=restore-d77adcc436d563a66cd2a107
          --initial-cluster-state=existing

         note: an existing host keeps its listen URLs. Only on a new or reinstalled host, or for a new
         address, set these, and add any URL that local clients use

          --listen-peer-urls=http://10.0.0.1:2380
          --listen-client-urls=http://10.0.0.1:2379

          systemctl daemon-reload

      6. start etcd, on each member's host
         a single member serves clients as soon as it has started

          systemctl start --no-block etcd

      7. check the restored cluster, on this host (m1)
         the check compares the member list, alarms, revision and HashKV of every member with the restore
         record. The cluster is restored only if the check succeeds

          etcd-warden restore --check --endpoints http://10.0.0.1:2379 --record /var/lib/etcd.restore.json

         expected output: "restored: the member of cluster ...", and exit code 0

      8. start the clients, wherever they run
         do this only after the check, which cannot distinguish new writes from incorrect data

      9. restart the clients that watch or cache keys, but not a running Patroni, wherever they run
         the revisions that they know are no longer valid, and some clients then miss all changes without
         an error

      10. after a few days, if the cluster is healthy: remove the old data directories, on each
         member's host
         until then, you need them to roll back. They contain all data of the old cluster
         note: each restore prints the commands that roll back its host: keep that output
         note: look into each directory first: after a manual move, it may also contain backups or keys

          find /var/lib -maxdepth 2 -name '*.before-restore-*'

      Not in any snapshot:
      - the etcd PKI: the CA, and each member's server, peer and client certificates with their keys
        (the paths in --trusted-ca-file, --cert-file, --key-file and the --peer-* flags of etcd)
      - the etcd settings: quota, compaction, listen URLs, ... (its unit, environment file or
        configuration file)"
    `);
  });

  test('wraps everything except commands at 100 columns', () => {
    for (const platform of PLATFORMS)
      for (const kubernetes of [true, undefined]) {
        const plan = planRestore(
          plannedInput({ platform, source: plannedSource({ kubernetes, encrypted: true, alarms: ['NOSPACE', 'CORRUPT'] }) }),
        );
        const lines = textOf(plan).split('\n');
        for (const line of lines) if (!line.startsWith('    ')) expect(line.length).toBeLessThanOrEqual(100);
        for (const line of plan.steps.flatMap(({ commands }) => commands.flatMap(screenLinesOf))) expect(lines).toContain(`    ${line}`);
        expect(textOf(plan)).not.toMatch(/\n\n\n|undefined/u);
        expect(textOf(JSON.parse(JSON.stringify(plan)) as RestorePlan)).toBe(textOf(withLines(plan)));
      }
  });

  test('gives a step that covers several members a single number', () => {
    const plan = text();
    expect(plan.match(STEP_TITLES)).toEqual([
      '1. copy the backup to the hosts that cannot read it',
      '2. check that the backup can be read',
      '3. stop everything that writes to this cluster, wherever its clients run',
      "4. stop the old cluster's etcd, on each member's host",
      '5. restore',
      '6. check that etcd starts with these settings',
      "7. start etcd, on each member's host",
      '8. check the restored cluster, on this host (m1)',
      '9. start the clients, wherever they run',
      expect.stringMatching(/^10\. restart the clients/),
      expect.stringMatching(/^11\. after a few days/),
    ]);
    expect(plan).toContain('\n   on m2 (10.0.0.2)\n\n    etcd-warden restore ');
  });

  test('shows what is known about a file', () => {
    const source = plannedSource({
      kind: 'file',
      name: '/srv/snap\u001b[31m.db',
      time: undefined,
      cluster: undefined,
      revision: '7',
      compactRevision: undefined,
      storedBytes: undefined,
      stores: [],
      encrypted: true,
    });
    expect(text({ source, givenToken: 'mine' }).split('\n').slice(0, 3)).toEqual([
      'file        /srv/snap\\x1b[31m.db',
      'revision    7',
      'size        256 MiB, encrypted',
    ]);
    expect(text({ source, givenToken: 'mine' })).toContain('(as specified, with a digest of the data)');
    expect(render(planText({ ...planRestore(plannedInput({ givenToken: 'mine' })), tokenGenerated: true }), 100)).toContain(
      '(generated for this plan)',
    );
    expect(text({ source: { ...source, revision: undefined } })).not.toContain('revision    7');
    expect(text({ source: { ...source, compactRevision: '0' } })).toContain('revision    7 (with full history)');
  });

  test('shows that the backup is newer than the requested time', () => {
    expect(text({ source: plannedSource({ askedTime: '2026-11-22T09:00:00.123Z' }) })).toContain('1h after the requested time');
  });

  test('shows by how much revisions are bumped, and why', () => {
    expect(text({ source: plannedSource({ kubernetes: true }) })).toContain(
      'revisions   bumped by 1000000000, from 12345 to 1000012345: API servers',
    );
    expect(text({ source: plannedSource({ kubernetes: undefined, revision: undefined }) })).toContain(
      'revisions   bumped by 1000000000: clients that watch',
    );
  });

  test('shows how to restore without etcd-warden, or why that is impossible', () => {
    expect(text({ content: { ...FULL_CONTENT, bump: 'none' } })).toContain(
      'On a host without etcd-warden, use etcdutl instead of `etcd-warden restore`',
    );
    expect(text()).toContain('etcdutl cannot restore the member: the restore bumps');
    expect(text({}, 'm1=http://10.0.0.1:2380')).not.toContain('On a host without etcd-warden');
  });
});
