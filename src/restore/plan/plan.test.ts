import { execFileSync } from 'node:child_process';
import { describe, expect, test } from 'vitest';
import { PLANNED_ID, FULL_CONTENT, plannedInput, plannedPeers, plannedSource } from '../../../test/support/restore/restore-plans.ts';
import { PLATFORMS } from '../../platform/platform-table.ts';
import { changeHostPath } from '../../platform/static-pods.ts';
import { type PlanJson, type PlanStepJson, withLines } from '../../../test/support/command-forms.ts';
import { planRestore } from './plan.ts';
import { remainingSteps } from './remaining.ts';
import type { HostState, PlanInput, PlanStep, PlanTarget } from './types.ts';

const planOf = (input: PlanInput): PlanJson => withLines(planRestore(input));

const names = ({ steps }: Pick<PlanJson, 'steps'>): string[] => [...new Set(steps.map(({ name }) => name))];
const stepOf = (plan: Pick<PlanJson, 'steps'>, name: string): PlanStepJson => {
  const found = plan.steps.find((each) => each.name === name);
  if (found === undefined) throw new Error(`no step ${name}`);
  return found;
};
const memberOf = (plan: PlanJson, name: string): PlanJson['members'][number] => {
  const found = plan.members.find((each) => each.name === name);
  if (found === undefined) throw new Error(`no member ${name}`);
  return found;
};
/** Removes the parts of a command that always differ between hosts: the member name and where the backup is read from. */
const common = (line: string): string =>
  line.replace(/--member \S+/u, '').replace(/restore \S+ (--from \S+ )(--cluster \S+ )?/u, 'restore ');

describe('the steps after a restore', () => {
  const PODS = ['kube-apiserver', 'kube-controller-manager', 'kube-scheduler'];
  const STOPPED: HostState = {
    runningOn: undefined,
    mustStopEtcd: false,
    isManifestMissing: false,
    startedPods: [],
    knownPods: PODS,
    oldVoters: 1,
  };
  const MOVED = { dataDir: '/srv/new', movedFrom: '/var/lib/etcd', inside: { dataDir: '/var/lib/etcd', walDir: undefined } };

  function after(platform: PlanInput['platform'], host: Partial<HostState>, target: Partial<PlanTarget> = {}): Pick<PlanJson, 'steps'> {
    const input = plannedInput({ platform }, 'default=http://localhost:2380');
    const restored = { ...input, host: { ...STOPPED, ...host }, targets: [{ ...input.targets[0]!, ...target }] };
    return withLines(remainingSteps(restored, ['default']));
  }

  test('stop nothing that a plan has stopped', () => {
    expect(names(after('kubeadm', {}))).toEqual(['configure', 'start-etcd', 'check', 'start-clients', 'restart-caches', 'clean-up']);
  });

  test('move back only the manifests that were moved away, or that they move themselves', () => {
    const plan = after('kubeadm', { mustStopEtcd: true, startedPods: ['kube-scheduler'], knownPods: ['kube-scheduler'] });
    const moves = plan.steps.flatMap(({ commands }) => commands).filter((line) => line.includes('|| mv '));
    expect(moves.map((line) => line.split(' ').at(-2))).toEqual([
      '/etc/kubernetes/manifests/kube-scheduler.yaml',
      '/etc/kubernetes/manifests/etcd.yaml',
      '/etc/kubernetes/etcd.yaml.held-by-etcd-warden',
      '/etc/kubernetes/kube-scheduler.yaml.held-by-etcd-warden',
    ]);
    expect(stepOf(plan, 'start-clients').notes).toEqual([expect.stringContaining('start kube-apiserver, kube-controller-manager in')]);
    expect(stepOf(after('kubeadm', { isManifestMissing: true }), 'start-etcd').commands).toEqual([]);
  });

  test('stop a unit that runs on the old data, and start no other member of the old cluster', () => {
    const plan = after('systemd', { mustStopEtcd: true, runningOn: '/var/lib/etcd', oldVoters: 3 });
    expect(names(plan).slice(0, 4)).toEqual(['stop-clients', 'stop-etcd', 'configure', 'start-etcd']);
    expect(stepOf(plan, 'stop-etcd').notes).toEqual([expect.stringContaining('stop the other members')]);
    expect(stepOf(plan, 'start-etcd').where).toBe('this host');
  });

  test('give a pod or a container the new directory as its volume', () => {
    const configure = after('kubeadm', {}, MOVED).steps.filter(({ name }) => name === 'configure');
    expect(configure.flatMap(({ commands }) => commands)).toEqual(changeHostPath('etcd', '/var/lib/etcd', '/srv/new'));
    const docker = after('docker', {}, MOVED);
    expect(stepOf(docker, 'configure').notes.join('\n')).toMatch(
      /at \/var\/lib\/etcd in the container must be \/srv\/new.*--data-dir=\/var\/lib\/etcd/s,
    );
    expect(stepOf(docker, 'start-etcd').commands).toEqual([]);
  });

  test.each(['kubeadm', 'systemd', 'plain'] as const)('do not start the new database with the old WAL on %s', (platform) => {
    const notes = after(platform, {}, { staleWalDir: '/wal' }).steps.flatMap((each) => each.notes);
    expect(notes).toContainEqual(expect.stringContaining('remove the wal-dir setting: /wal'));
  });
});

describe('the order of the steps', () => {
  test('stops the clients and every etcd before the first restore, and starts the clients after the check', () => {
    expect(names(planOf(plannedInput({ platform: 'kubeadm', source: plannedSource({ kubernetes: true }) })))).toEqual([
      'fetch',
      'prepare-hosts',
      'stop-clients',
      'stop-etcd',
      'restore',
      'configure',
      'start-etcd',
      'check',
      'start-clients',
      'restart-caches',
      'clean-up',
    ]);
  });

  test.each(['rke2', 'k3s'] as const)('%s restores on one server with its own procedure', (platform) => {
    const plan = planOf(plannedInput({ platform }));
    expect(names(plan)).toEqual([
      'export',
      'stop-clients',
      'reset',
      'start-first',
      'move-db',
      'start-others',
      'restart-caches',
      'clean-up',
    ]);
    expect(plan.members).toEqual([]);
    expect(stepOf(plan, 'reset').commands).toEqual([
      `${platform} server --cluster-reset --cluster-reset-restore-path=/var/tmp/etcd-warden-restore-0123456789ab/${PLANNED_ID}.db`,
    ]);
    expect(stepOf(plan, 'move-db').commands.join('\n')).not.toContain('rm ');
    // The notes list every setting that can make the reset fail, and the unit settings that the reset does not read.
    const { notes } = stepOf(plan, 'reset');
    const reset = notes.join('\n');
    for (const location of [`/etc/rancher/${platform}/config.yaml.d`, '--server in the unit', `${platform.toUpperCase()}_URL`])
      expect(reset).toContain(location);
    expect(reset).toMatch(/neither the unit's flags nor its environment.*--data-dir/u);
    expect(stepOf(plan, 'restart-caches').notes.join('\n')).toContain(`delete secret NODE.node-password.${platform}, `);
  });
});

describe('RKE2', () => {
  test('with servers that run only etcd, waits for an API server only where one runs', () => {
    const plan = planOf(plannedInput({ platform: 'rke2', rancherNode: { managedBy: undefined, splitRoles: true } }));
    expect(names(plan).slice(3, 7)).toEqual(['start-first', 'move-db', 'start-api-servers', 'start-others']);
    expect(stepOf(plan, 'start-first').commands).toEqual(['systemctl start --no-block rke2-server']);
    expect(stepOf(plan, 'start-api-servers').commands.join()).toContain('/readyz');
  });

  test('leaves the restore to Rancher if Rancher manages the cluster', () => {
    const plan = planOf(plannedInput({ platform: 'rke2', rancherNode: { managedBy: '/marker', splitRoles: false } }));
    expect(plan.warnings[0]).toMatch(/^Rancher manages this cluster \(\/marker exists\).*Never run `rke2 server --cluster-reset`/u);
    expect(plan.steps.flatMap(({ commands }) => commands).join()).not.toMatch(/cluster-reset|systemctl/u);
    expect(stepOf(plan, 'place-snapshot').commands[0]).toContain(`/var/lib/rancher/rke2/server/db/snapshots/${PLANNED_ID}.db`);
    expect(stepOf(plan, 'rancher-restore').notes[0]).toContain(`name: ${PLANNED_ID}.db`);
  });
});

describe('every command on every platform', () => {
  const inputs = PLATFORMS.flatMap((platform) =>
    [true, false, undefined].flatMap((kubernetes) =>
      [
        plannedSource({ kubernetes }),
        plannedSource({ kubernetes, kind: 'file', name: "/srv/it's here/snap.db", stores: [], cluster: undefined }),
      ].map((source): PlanInput => plannedInput({ platform, source })),
    ),
  );

  test('is valid shell syntax', () => {
    const lines = inputs.map(planOf).flatMap(({ steps, members }) => [
      ...steps.flatMap(({ commands, notes }) => [
        ...commands,
        ...notes.flatMap((note) =>
          note
            .split('\n')
            .slice(1)
            .filter((line) => !line.startsWith('- ')),
        ),
      ]),
      ...members.flatMap(({ restore, fetch, etcdutl }) => [restore, ...fetch, ...(etcdutl.possible ? etcdutl.commands : [])]),
    ]);
    expect(lines.length).toBeGreaterThan(100);
    execFileSync('bash', ['-n'], { input: [...new Set(lines)].join('\n') });
  });

  test('needs neither crictl nor pgrep, and has a deadline if it waits', () => {
    const lines = inputs.map(planOf).flatMap(({ steps }) => steps.flatMap(({ commands }) => commands));
    expect(lines.filter((line) => /crictl|pgrep/u.test(line))).toEqual([]);
    const waits = lines.filter((line) => /\b(?:until|while)\b|systemctl (?:re)?start (?:rke2|k3s)/u.test(line));
    expect(waits).not.toEqual([]);
    expect(waits.filter((line) => !/\btimeout \d/u.test(line))).toEqual([]);
  });

  test('survives a JSON round trip', () => {
    for (const plan of inputs.map(planOf)) expect(JSON.parse(JSON.stringify(plan))).toEqual(plan);
  });

  test('never removes an etcd directory', () => {
    const removed = inputs
      .map(planOf)
      .flatMap(({ steps }) => steps.flatMap(({ commands }) => commands))
      .flatMap((line) => line.replace(/d=(\S+); [^;]*rm -rf \$d;.*/u, 'rm -rf $1').match(/\brm\b.*/u) ?? []);
    expect(new Set(removed)).toEqual(new Set(['rm -rf /var/tmp/etcd-warden-restore-0123456789ab']));
  });
});

describe('the restore command for each host', () => {
  test('is the same on all hosts except for the member', () => {
    const plan = planOf(
      plannedInput({
        attempt: 2,
        content: {
          ...FULL_CONTENT,
          revision: 11000n,
          only: [Buffer.from('/registry/')],
          without: [Buffer.from("/it's/")],
          defragmented: true,
          bump: 'none',
        },
        requestedBuilder: 'native',
        owner: 'etcd:etcd',
        acceptSuspect: true,
      }),
    );
    const [first = '', ...others] = plan.members.map(({ restore }) => restore);
    expect(first).toMatchInlineSnapshot(
      `"etcd-warden restore 20261122T100000123Z-k3f9qa --from /var/backups/etcd --member m1 --initial-cluster m1=https://10.0.0.1:2380,m2=https://10.0.0.2:2380,m3=https://10.0.0.3:2380 --data-dir /var/lib/etcd --attempt 2 --revision 11000 --only /registry/ --without '/it'\\''s/' --defragmented --no-bump --etcd-version 3.6 --builder native --owner etcd:etcd --accept-suspect --replace"`,
    );
    for (const other of others) expect(common(other)).toBe(common(first));
  });

  test('includes a token that was given, but not a derived token', () => {
    expect(planOf(plannedInput()).members[0]?.restore).not.toContain('--initial-cluster-token');
    const given = planOf(plannedInput({ givenToken: 'mine' }));
    for (const { restore } of given.members) expect(restore).toContain('--initial-cluster-token mine ');
    expect(given.tokenFrom).toBe('given');
  });

  test('omits --replace if the data directory is empty', () => {
    const input = plannedInput();
    const empty = planOf({ ...input, targets: input.targets.map((target) => ({ ...target, occupied: false })) });
    for (const { restore } of empty.members) expect(restore).not.toContain('--replace');
  });

  test('is a single command for members on one host whose directories differ only by member name, so the backup is read once', () => {
    const input = plannedInput();
    const here = (dataDir: (name: string) => string, walDir?: (name: string) => string): PlanStepJson[] =>
      planOf({
        ...input,
        targets: input.targets.map((target) => ({
          ...target,
          here: true,
          occupied: false,
          dataDir: dataDir(target.member),
          walDir: walDir?.(target.member),
        })),
      }).steps.filter(({ name }) => name === 'restore');
    const [together, ...more] = here(
      (name) => `/srv/${name}/data`,
      (name) => `/wal/${name}`,
    );
    expect(more).toEqual([]);
    expect(together?.commands[0]).toContain('--member m1 --member m2 --member m3 --initial-cluster');
    expect(together?.commands[0]).toContain("--data-dir '/srv/{member}/data' --wal-dir '/wal/{member}'");
    expect(here((name) => (name === 'm1' ? '/srv/m1' : `/other/${name}`))).toHaveLength(3);
    expect(here(() => '/srv/data')).toHaveLength(3);
    expect(
      here(
        (name) => `/srv/${name}`,
        () => '/wal',
      ),
    ).toHaveLength(3);
  });

  test('needs no configuration on the other hosts, and each host first reads the backup with the same flags', () => {
    const stores = [{ name: 'bucket', address: 's3://bucket', local: false, objects: [] }];
    const peers = plannedPeers({ flags: ['--from', 's3://bucket'] });
    const plan = planOf(plannedInput({ source: plannedSource({ stores }), sourceFlags: ['--config', '/etc/w.yaml'], peers }));
    expect(plan.steps.slice(0, 3).map(({ member, commands }) => [member, ...commands])).toEqual([
      ['m1', `etcd-warden export ${PLANNED_ID} - --config /etc/w.yaml > /dev/null && echo ready`],
      ['m2', `etcd-warden export ${PLANNED_ID} - --from s3://bucket > /dev/null && echo ready`],
      ['m3', `etcd-warden export ${PLANNED_ID} - --from s3://bucket > /dev/null && echo ready`],
    ]);
    expect(memberOf(plan, 'm2').restore).toContain(`restore ${PLANNED_ID} --from s3://bucket --member m2`);
  });
});

describe('the listen URLs for a new host', () => {
  const listenersOf = (input: PlanInput, name: string): string[] =>
    planOf(input)
      .steps.filter(({ member }) => member === name)
      .flatMap(({ notes }) => notes.filter((note) => note.includes('new or reinstalled host')))
      .flatMap((note) => note.split('\n').slice(1));

  test('are in a note of their own, unless the member runs', () => {
    const input = plannedInput({ livePeerUrls: ['https://10.0.0.3:2380'] });
    expect(listenersOf(input, 'm2')).toEqual(['--listen-peer-urls=https://10.0.0.2:2380', '--listen-client-urls=https://10.0.0.2:2379']);
    expect(listenersOf(input, 'm3')).toEqual([]);
  });

  test.each([
    ['http://localhost:2379', true],
    ['https://0.0.0.0:2379', false],
  ])('replace the known client listener %s: %s', (url, isReplaced) => {
    const targets = plannedInput().targets.map((target) => ({ ...target, listenClientUrls: [url] }));
    expect(listenersOf(plannedInput({ targets }), 'm1').includes('--listen-client-urls=https://10.0.0.1:2379')).toBe(isReplaced);
  });
});

describe('copying the backup to the other hosts', () => {
  test('names the second directory, in case the first copy is damaged', () => {
    const stores = [...plannedSource().stores, { name: 'nfs', address: '/mnt/etcd', local: true, objects: [] }];
    const plan = planOf(plannedInput({ source: plannedSource({ stores }) }));
    expect(stepOf(plan, 'fetch').notes.join()).toContain('/mnt/etcd in place of /var/backups/etcd');
  });

  test('is unnecessary if they can reach a store that holds the backup', () => {
    const stores = [...plannedSource().stores, { name: 'bucket', address: 's3://bucket', local: false, objects: [] }];
    const plan = planOf(plannedInput({ source: plannedSource({ stores }) }));
    expect(names(plan)).not.toContain('fetch');
    expect(stepOf(plan, 'clean-up').commands).toEqual(["find /var/lib -maxdepth 2 -name '*.before-restore-*'"]);
  });

  test('copies the stored objects, so the backup keeps its ID and stays encrypted', () => {
    const plan = planOf(
      plannedInput({
        source: plannedSource({ encrypted: true }),
        peers: plannedPeers({ flags: ['--cluster', 'main', '--identity-file', '/etc/id.txt'] }),
      }),
    );
    expect(memberOf(plan, 'm1').fetch).toEqual([]);
    expect(memberOf(plan, 'm2').fetch).toMatchInlineSnapshot(`
      [
        "tar -cf - -C /var/backups/etcd main/20261122T100000123Z-k3f9qa.db.zst main/20261122T100000123Z-k3f9qa.r12345.json | ssh 10.0.0.2 'umask 077; d=/var/tmp/etcd-warden-restore-0123456789ab; rm -rf $d; mkdir $d && tar -C $d -xf -'",
      ]
    `);
    expect(memberOf(plan, 'm2').restore).toContain(
      '--from /var/tmp/etcd-warden-restore-0123456789ab --cluster main --identity-file /etc/id.txt --member m2',
    );
    expect(plan.warnings.join('\n')).toContain('every host that runs a restore needs the identity');
  });

  test('includes a change log that is only on this host, even if the backup is in a bucket', () => {
    const stores = [{ name: 'bucket', address: 's3://bucket', local: false, objects: [] }];
    const peers = plannedPeers({ flags: ['--from', 's3://bucket'], segments: [{ address: '/log', objects: ['main/changes/a'] }] });
    const { fetch, restore } = memberOf(planOf(plannedInput({ source: plannedSource({ stores }), peers })), 'm2');
    expect(fetch).toEqual([expect.stringContaining('tar -cf - -C /log main/changes/a | ssh 10.0.0.2 ')]);
    expect(restore).toContain('--from /var/tmp/etcd-warden-restore-0123456789ab --from s3://bucket ');
  });

  test("keeps the name of a file, and adds a note if the member's host is unknown", () => {
    const input = plannedInput({
      source: plannedSource({ kind: 'file', name: '/srv/snap one.db', stores: [], cluster: undefined }),
      sourceFlags: [],
    });
    const plan = planOf({ ...input, targets: input.targets.map((target) => ({ ...target, here: undefined })) });
    expect(memberOf(plan, 'm3').fetch).toEqual([
      expect.stringMatching(/^cat '\/srv\/snap one\.db' \| ssh 10\.0\.0\.3 'umask 077; .* && cat >\$d\/'\\''snap one\.db'\\'''$/u),
    ]);
    expect(memberOf(plan, 'm3').restore).toMatch(
      /^etcd-warden restore '\/var\/tmp\/etcd-warden-restore-0123456789ab\/snap one\.db' --member m3 /u,
    );
    expect(stepOf(plan, 'fetch').notes).toEqual([
      'if the member is on this host, skip this step and use /srv/snap one.db instead of the copy in its restore command',
    ]);
  });
});

describe('a host without etcd-warden', () => {
  const content = { ...FULL_CONTENT, bump: 'none' } as const;
  const procedure = (changes: Partial<PlanInput>): ReturnType<typeof memberOf>['etcdutl'] =>
    memberOf(planOf(plannedInput({ content, ...changes })), 'm2').etcdutl;
  const commands = (changes: Partial<PlanInput>): readonly string[] => {
    const found = procedure(changes);
    return found.possible ? found.commands : [];
  };

  test('restores the same member with etcdutl, using the same token', () => {
    const { token } = planOf(plannedInput({ content }));
    expect(commands({}).map((line) => line.replaceAll(token, 'TOKEN'))).toMatchInlineSnapshot(`
      [
        "etcd-warden export 20261122T100000123Z-k3f9qa - --from /var/backups/etcd | ssh 10.0.0.2 'umask 077; d=/var/tmp/etcd-warden-restore-0123456789ab; rm -rf $d; mkdir $d && cat >$d/20261122T100000123Z-k3f9qa.db'",
        "sh -ec 'data=/var/lib/etcd suffix=.before-restore-20261123T010000000Z; ! LC_ALL=C ls -d "$data/." 2>&1 | grep "Permission denied" || exit 1; [ ! -e "$data/member/snap/db" ] || flock -ns "$data/member/snap/db" true || [ $? != 1 ] || { echo "nothing changed: etcd is running"; exit 1; }; for dir in "$data"; do if [ -e "$dir" ] && [ ! -e "$dir$suffix" ]; then mv -T "$dir" "$dir$suffix"; else echo "nothing to move: $dir"; fi; done'",
        "etcdutl snapshot restore /var/tmp/etcd-warden-restore-0123456789ab/20261122T100000123Z-k3f9qa.db --name=m2 --data-dir=/var/lib/etcd --initial-cluster=m1=https://10.0.0.1:2380,m2=https://10.0.0.2:2380,m3=https://10.0.0.3:2380 --initial-cluster-token=TOKEN --initial-advertise-peer-urls=https://10.0.0.2:2380",
        "[ ! -e /var/lib/etcd.before-restore-20261123T010000000Z ] || chown -R --reference=/var/lib/etcd.before-restore-20261123T010000000Z /var/lib/etcd",
        "[ -e /var/lib/etcd.before-restore-20261123T010000000Z ] || chown -R "$(systemctl show --property=User --value etcd):" /var/lib/etcd",
      ]
    `);
  });

  test('also moves the WAL directory aside', () => {
    const input = plannedInput();
    const found = commands({ targets: input.targets.map((target) => ({ ...target, walDir: '/wal' })) });
    expect(found[1]).toContain('for dir in "$data" /wal;');
    expect(found.join('\n')).toContain('--wal-dir=/wal');
  });

  test('makes the etcd user the owner of the data and WAL directories, even if they did not exist before', () => {
    const input = plannedInput();
    const owners = (changes: Partial<PlanInput>): string =>
      commands({ targets: input.targets.map((target) => ({ ...target, walDir: '/wal' })), ...changes })
        .filter((line) => line.includes('chown'))
        .join('\n');
    const oldDir = '/var/lib/etcd.before-restore-20261123T010000000Z';
    expect(owners({ owner: 'etcd:etcd' })).toBe('chown -R etcd:etcd /var/lib/etcd /wal');
    expect(owners({ platform: 'systemd', unit: 'etcd-a' })).toBe(
      [
        `[ ! -e ${oldDir} ] || chown -R --reference=${oldDir} /var/lib/etcd /wal`,
        `[ -e ${oldDir} ] || chown -R "$(systemctl show --property=User --value etcd-a):" /var/lib/etcd /wal`,
      ].join('\n'),
    );
    expect(owners({ platform: 'plain' })).toContain('--reference=/var/lib /var/lib/etcd /wal');
  });

  test('uses etcdctl for etcd 3.4, with a note about what etcdctl leaves behind', () => {
    const found = procedure({ minor: '3.4' });
    expect(found.possible && found.commands[2]).toMatch(/^ETCDCTL_API=3 etcdctl snapshot restore /u);
    expect(found.possible && found.notes.join('\n')).toContain('leaves the members of the old cluster');
  });

  test('must disarm the alarm that etcdutl keeps', () => {
    const found = procedure({ source: plannedSource({ alarms: ['NOSPACE'] }) });
    expect(found.possible && found.notes.join('\n')).toContain('etcdctl alarm disarm');
  });

  test.each([
    ['an older revision', { content: { ...FULL_CONTENT, revision: 11000n } }, 'latest revision'],
    ['only some keys', { content: { ...FULL_CONTENT, only: [Buffer.from('/a')] } }, 'all keys'],
    ['all keys but some', { content: { ...FULL_CONTENT, without: [Buffer.from('/a')] } }, 'all keys'],
    ['with a revision bump', { content: { ...FULL_CONTENT, bump: { by: 5n } } }, 'the restore bumps revisions'],
    ['with the default bump', { content: FULL_CONTENT }, '--no-bump'],
    ['without the leader keys', { content: { ...content, leaderKeys: 'omit' } }, 'leader keys'],
  ] satisfies [string, Partial<PlanInput>, string][])('cannot restore %s', (_, changes, reason) => {
    expect(procedure(changes)).toEqual({ possible: false, reason: expect.stringContaining(reason) });
  });

  test('can restore Kubernetes data if revisions are not bumped', () => {
    expect(procedure({ content: { ...FULL_CONTENT, bump: 'none' }, source: plannedSource({ kubernetes: true }) }).possible).toBe(true);
  });
});

describe('the etcd startup configuration', () => {
  test('is the same as flags and as environment variables', () => {
    const { flags, environment } = memberOf(planOf(plannedInput()), 'm2');
    expect(flags.map((flag) => flag.replace(/^--/u, '').split('=')[0])).toEqual(
      Object.keys(environment).map((name) =>
        name
          .replace(/^ETCD_/u, '')
          .toLowerCase()
          .replaceAll('_', '-'),
      ),
    );
    expect(flags.map((flag) => flag.slice(flag.indexOf('=') + 1))).toEqual(Object.values(environment));
  });

  test('never uses `new`, because an empty directory would become an empty member that the other members accept', () => {
    for (const platform of PLATFORMS)
      for (const { flags, environment } of planOf(plannedInput({ platform })).members) {
        expect(flags).toContain('--initial-cluster-state=existing');
        expect(environment['ETCD_INITIAL_CLUSTER_STATE']).toBe('existing');
      }
  });

  test('listens on IP addresses, because etcd cannot bind to a host name', () => {
    const { flags } = memberOf(
      planOf(plannedInput({}, 'm1=http://etcd-1.example:2380,m2=http://[2001:db8::2]:2380,m3=http://localhost:2380')),
      'm1',
    );
    expect(flags).toContain('--listen-peer-urls=http://0.0.0.0:2380');
    expect(flags).toContain('--initial-advertise-peer-urls=http://etcd-1.example:2380');
    const [short] = planOf(plannedInput({}, 'm1=http://t:2380')).members;
    expect(short?.flags).toContain('--listen-peer-urls=http://0.0.0.0:2380');
    const others = planOf(plannedInput({}, 'm1=http://[2001:db8::2]:2380,m2=http://localhost:2380')).members;
    expect(others.map(({ flags: [, , listen] }) => listen)).toEqual([
      '--listen-peer-urls=http://[2001:db8::2]:2380',
      '--listen-peer-urls=http://localhost:2380',
    ]);
  });

  test('uses the given client URLs, the configured endpoints, or a port next to the peer port with a warning', () => {
    const input = plannedInput({ endpoints: ['https://10.0.0.2:4001', 'https://10.0.0.9:2379'] });
    const targets = input.targets.map((target) => (target.member === 'm1' ? { ...target, clientUrls: ['https://10.0.0.1:5000'] } : target));
    const plan = planOf({ ...input, targets });
    expect(plan.members.map(({ clientUrls }) => clientUrls)).toEqual([
      ['https://10.0.0.1:5000'],
      ['https://10.0.0.2:4001'],
      ['https://10.0.0.3:2379'],
    ]);
    expect(plan.warnings).toContain('the client URLs are guessed from the peer ports: change them if needed');
    const loopback = plannedInput(
      { endpoints: ['http://127.0.0.1:1', 'http://127.0.0.1:2'] },
      'm1=http://127.0.0.1:11,m2=http://127.0.0.1:12',
    );
    expect(planOf(loopback).members.map(({ clientUrls }) => clientUrls)).toEqual([['http://127.0.0.1:10'], ['http://127.0.0.1:13']]);
  });

  const configured = (changes: Partial<PlanInput>, members?: string): [member: string | undefined, lines: string[]][] =>
    planOf(plannedInput(changes, members))
      .steps.filter(({ name }) => name === 'configure')
      .map(({ member, notes }) => [member, notes.flatMap((note) => note.split('\n').slice(1))]);

  test('is printed once: first the shared settings, then those of each member', () => {
    const [shared, ...own] = configured({ platform: 'kubeadm' });
    expect(shared).toEqual([undefined, ['- --data-dir=/var/lib/etcd']]);
    expect(own[1]).toEqual(['m2', ['- --name=m2', '- --initial-advertise-peer-urls=https://10.0.0.2:2380']]);
    for (const form of ['flag', 'variable', 'file'] as const) {
      const lines = configured({ form }).flatMap(([, found]) => found);
      expect(new Set(lines).size).toBe(lines.length);
      expect(lines).toHaveLength(4 + 3 * 5);
    }
  });

  test('leaves unknown listen URLs alone, and keeps the loopback address of a member that moves', () => {
    const listeners = (own: Partial<PlanTarget>): string[] => {
      const targets = plannedInput().targets.map((target) => (target.here === true ? { ...target, ...own } : target));
      const livePeerUrls = plannedInput().cluster.members.flatMap(({ peerUrls }) => peerUrls);
      return configured({ targets, livePeerUrls }).flatMap(([, lines]) => lines.filter((line) => line.includes('--listen-')));
    };
    expect(listeners({})).toEqual([]);
    expect(listeners({ listenClientUrls: ['https://0.0.0.0:2379'] })).toEqual(['--listen-client-urls=https://0.0.0.0:2379']);
    expect(listeners({ formerListenClientUrls: ['https://10.9.9.9:2379', 'https://127.0.0.1:2379'] })).toEqual([
      '--listen-peer-urls=https://10.0.0.1:2380',
      '--listen-client-urls=https://10.0.0.1:2379,https://127.0.0.1:2379',
    ]);
    // A wildcard includes the loopback address, and etcd fails to bind it again.
    for (const wildcard of ['https://0.0.0.0:2379', 'https://[::]:2379']) {
      const moved = { clientUrls: [wildcard], formerListenClientUrls: ['https://127.0.0.1:2379'] };
      expect(listeners(moved).at(-1)?.replaceAll("'", '')).toBe(`--listen-client-urls=${wildcard}`);
    }
  });

  test('is written in the form that this host uses', () => {
    const first = (form: PlanInput['form']): string | undefined => configured({ form }, 'm1=http://10.0.0.1:2380')[0]?.[1][0];
    expect([undefined, 'variable', 'file'].map((form) => first(form as PlanInput['form']))).toEqual([
      '--name=m1',
      'ETCD_NAME="m1"',
      'name: "m1"',
    ]);
  });
});

describe('stopping and starting', () => {
  test('uses the configured systemd unit', () => {
    const plan = planOf(plannedInput({ unit: 'etcd-member' }));
    expect(stepOf(plan, 'stop-etcd').commands).toEqual(['systemctl stop etcd-member', '! systemctl is-active etcd-member']);
    expect(stepOf(plan, 'start-etcd').commands).toEqual(['systemctl start --no-block etcd-member']);
  });

  test('moves static pods out of the manifests directory and waits until their processes have exited', () => {
    const plan = planOf(plannedInput({ platform: 'kubeadm' }));
    expect(stepOf(plan, 'stop-etcd').commands).toEqual([
      '[ ! -e /etc/kubernetes/manifests/etcd.yaml ] || mv --backup=numbered /etc/kubernetes/manifests/etcd.yaml /etc/kubernetes/etcd.yaml.held-by-etcd-warden',
      'systemctl restart kubelet && sleep 3',
      expect.stringMatching(/listen-peer-urls.*\/cmdline.*kill \$pid.*timeout 180/),
    ]);
    expect(stepOf(plan, 'stop-clients').title).toBe('stop the API servers');
    expect(stepOf(plan, 'check').commands[0]).toContain('--cacert /etc/kubernetes/pki/etcd/ca.crt');
  });

  test('prints the complete etcd command line on the plain platform', () => {
    const https = planOf(plannedInput({ platform: 'plain' }));
    expect(stepOf(https, 'stop-etcd').commands).toEqual([]);
    const starts = https.steps.filter(({ name }) => name === 'start-etcd');
    expect(starts.map(({ member }) => member)).toEqual(['m1', 'm2', 'm3']);
    expect(starts[0]?.commands[0]).toMatch(/^etcd --name=m1 --data-dir=\/var\/lib\/etcd .*--initial-cluster-state=existing$/u);
    expect(starts[0]?.notes).toEqual([
      'add any other flags that this member needs, such as the certificate flags',
      expect.stringContaining('--quota-backend-bytes'),
    ]);
    const http = planOf(plannedInput({ platform: 'plain' }, 'm1=http://10.0.0.1:2380'));
    expect(stepOf(http, 'start-etcd').notes[0]).toBe('add any other flags that this member needs');
    expect(stepOf(http, 'configure').title).toContain('the flags of the next step');
  });

  test('a member with a new name or port keeps TLS on a host that has served clients with it', () => {
    const old = { id: 1n, name: 'm1', peerUrls: ['http://10.0.0.1:2380'], clientUrls: ['https://10.0.0.1:2379'], isLearner: false };
    const clientUrlsAt = (host: string) => planOf(plannedInput({ oldMembers: [old] }, `new=http://${host}:12380`)).members[0]!.clientUrls;
    expect(['10.0.0.1', '10.0.0.2'].map(clientUrlsAt)).toEqual([['https://10.0.0.1:12379'], ['http://10.0.0.2:12379']]);
  });

  test('warns if data that was served with TLS would be served without it, and names the flags that keep the URLs', () => {
    const old = { id: 1n, name: 'm1', peerUrls: ['http://localhost:2380'], clientUrls: ['https://127.0.0.1:2379'], isLearner: false };
    const input = plannedInput({ platform: 'plain', oldMembers: [old] }, 'default=http://localhost:2380');
    const plain = planOf(input);
    expect(plain.warnings.join('\n')).toMatch(
      /at http:\/\/localhost:2379, without TLS.*`--member m1 --initial-cluster m1=http:\/\/localhost:2380`/u,
    );
    expect(stepOf(plain, 'start-etcd').notes[0]).toContain('WITHOUT TLS');

    const kept = planOf({ ...input, targets: [{ ...input.targets[0]!, clientUrls: old.clientUrls }] });
    expect(kept.warnings.join()).not.toContain('TLS');
    expect(stepOf(kept, 'start-etcd').notes[0]).toContain('such as the certificate flags');
    expect(stepOf(kept, 'check').notes).toEqual([expect.stringContaining('add --cacert')]);

    const neverTls = planOf({ ...input, oldMembers: [{ ...old, clientUrls: ['http://127.0.0.1:2379'] }] });
    expect(neverTls.warnings.join()).not.toContain('TLS');
  });

  test('keeps the quota of an etcd that was started by hand', () => {
    const start = stepOf(planOf(plannedInput({ platform: 'plain', quota: '8589934592' })), 'start-etcd');
    expect(start.commands[0]).toContain(' --quota-backend-bytes=8589934592');
    expect(start.notes.join()).not.toContain('quota');
  });

  test('does not search for old data next to a new directory', () => {
    const input = plannedInput({ platform: 'plain' }, 'm1=http://10.0.0.1:2380');
    const plan = planOf({ ...input, targets: input.targets.map((target) => ({ ...target, occupied: false })) });
    expect(stepOf(plan, 'clean-up').commands).toEqual([]);
    expect(stepOf(plan, 'clean-up').notes[0]).toContain('the directory that etcd used before');
  });

  test('mentions the API servers unless the backup has no Kubernetes keys', () => {
    const titles = (kubernetes: boolean | undefined): string[] => {
      const plan = planOf(plannedInput({ source: plannedSource({ kubernetes }) }));
      return [stepOf(plan, 'stop-clients').title, stepOf(plan, 'start-clients').title];
    };
    expect(titles(true)).toEqual(['stop the API servers', 'start the API servers']);
    expect(titles(undefined)).toEqual(['stop the clients (for Kubernetes, the API servers)', 'start the API servers']);
    expect(titles(false)).toEqual(['stop everything that writes to this cluster', 'start the clients']);
  });

  test.each([[['--cluster', 'prod']], [['--user', 'root']]])('does not take %j for certificates', (accessFlags) => {
    const check = (platform: 'plain' | 'kubeadm') => stepOf(planOf(plannedInput({ platform, accessFlags })), 'check');
    expect(check('plain').notes).toEqual([expect.stringContaining('add --cacert')]);
    expect(check('kubeadm').commands[0]).toContain(`${accessFlags.join(' ')} --cacert /etc/kubernetes/pki/etcd/ca.crt`);
  });

  test('runs the check with flags that reach the members, regardless of the configuration file on that host', () => {
    const plan = planOf(plannedInput({ platform: 'kubeadm', accessFlags: ['--cacert', '/ca'] }));
    expect(stepOf(plan, 'check').commands).toEqual([
      'etcd-warden restore --check --endpoints https://10.0.0.1:2379,https://10.0.0.2:2379,https://10.0.0.3:2379 --record /var/lib/etcd.restore.json --cacert /ca',
    ]);
    const [configured] = stepOf(
      planOf(plannedInput({ configFile: '/etc/w.yaml', accessFlags: ['--config', '/etc/w.yaml'] })),
      'check',
    ).commands;
    expect(configured).toMatch(/ --check https:.* --config \/etc\/w\.yaml$/u);
    // A configuration file in the default location needs no flag, and --endpoints would cause it to be ignored.
    const [usual] = stepOf(planOf(plannedInput({ platform: 'kubeadm', configFile: '/etc/etcd-warden/config.yaml' })), 'check').commands;
    expect(usual).toMatch(/ --check https:\S+ --record \S+$/u);
  });
});

describe('the revision bump', () => {
  const revisions = (changes: Partial<PlanInput>): PlanJson['revisions'] => planOf(plannedInput(changes)).revisions;
  const of = (kubernetes: boolean | undefined, revision: string | undefined = '12345'): Partial<PlanInput> => ({
    source: plannedSource({ kubernetes, revision }),
  });

  test('applies to all data, and reports both revisions and the reason', () => {
    expect(revisions(of(true))).toEqual({
      raised: 'yes',
      by: '1000000000',
      from: '12345',
      to: '1000012345',
      why: expect.stringContaining('ErrCompacted'),
    });
    for (const kubernetes of [false, undefined]) expect(revisions(of(kubernetes))).toMatchObject({ raised: 'yes', to: '1000012345' });
    expect(revisions({ source: { ...plannedSource({ kubernetes: true }), revision: undefined } })).toEqual({
      raised: 'yes',
      by: '1000000000',
      why: expect.any(String),
    });
  });

  test('uses the requested amount, starting from the restored revision', () => {
    expect(revisions({ content: { ...FULL_CONTENT, revision: 11000n, bump: { by: 10n } } })).toMatchObject({
      raised: 'yes',
      from: '11000',
      to: '11010',
    });
  });

  test('is skipped with --no-bump, with a warning', () => {
    const content = { ...FULL_CONTENT, bump: 'none' } as const;
    expect(revisions({ content, ...of(true) }).why).toContain('restart all of them');
    expect(revisions({ content, ...of(false) })).toEqual({ raised: 'no', why: expect.stringContaining('restart all of them') });
  });

  test('is not done by RKE2 and k3s, so every caching client is restarted', () => {
    const plan = planOf(plannedInput({ platform: 'k3s', ...of(true) }));
    expect(plan.revisions).toMatchObject({ raised: 'no' });
    expect(stepOf(plan, 'restart-caches').commands[0]).toBe('timeout 15m systemctl restart k3s-agent');
  });

  test.each(['plain', 'systemd', 'kubeadm', 'k3s'] as const)('does not replace the restart of the clients on %s', (platform) => {
    for (const kubernetes of [true, false]) {
      const { steps } = planOf(plannedInput({ platform, ...of(kubernetes) }));
      expect(steps.at(-2)?.name).toBe('restart-caches');
    }
  });
});

test.each(['plain', 'systemd', 'kubeadm', 'k3s'] as const)('with authentication, a plan on %s restarts Patroni too', (platform) => {
  for (const auth of [true, undefined]) {
    const plan = planOf(plannedInput({ platform, source: plannedSource({ auth }) }));
    expect(stepOf(plan, 'restart-logins').title).toBe('restart each client that logs in with a password, Patroni too');
    expect(stepOf(plan, 'restart-logins').notes.join()).toContain('stop Patroni on the standbys, restart it on the primary');
    expect(stepOf(plan, 'restart-caches').title).not.toContain('Patroni');
  }
});

test('a plan restarts no client for its password if the new raft log starts above every token', () => {
  const plan = planOf(plannedInput({ source: plannedSource({ auth: true }), rejectsOldTokens: true }));
  expect(plan.steps.map(({ name }) => name)).not.toContain('restart-logins');
  expect(stepOf(plan, 'restart-caches').title).toContain('but not a running Patroni');
});

test('with the old cluster ID, a plan restarts Patroni also without authentication', () => {
  const changes = { source: plannedSource({ auth: false }), repeatsClusterId: true, waitingKeys: [] };
  const withPatroni = planOf(plannedInput({ ...changes, content: { ...FULL_CONTENT, leaderKeys: 'omit' } }));
  expect(stepOf(withPatroni, 'restart-caches').title).toBe('restart the clients that watch or cache keys, Patroni too');
  expect(stepOf(planOf(plannedInput(changes)), 'restart-caches').title).not.toContain('Patroni too');
});

describe('the wait of Patroni', () => {
  const electionOf = (changes: Partial<PlanInput>): PlanStep | undefined =>
    planOf(plannedInput({ content: { ...FULL_CONTENT, leaderKeys: 'omit' }, ...changes })).steps.find(
      ({ name }) => name === 'elect-patroni',
    );

  test('ends with a command for each key, which reaches the new members', () => {
    const step = electionOf({ waitingKeys: ["/it's/status", '-x/status'], login: { user: 'root', tls: { caFile: '/ca.crt' } } });
    const etcdctl = String.raw`^etcdctl --endpoints=http\S+ --cacert /ca.crt --user root del`;
    expect(step?.commands).toEqual([
      expect.stringMatching(new RegExp(String.raw`${etcdctl} '/it'\\''s/status'$`)),
      expect.stringMatching(new RegExp(`${etcdctl} -- -x/status$`)),
    ]);
    expect(step?.notes.join()).toMatch(/READ-ONLY.*failsafe_mode/);
  });

  test('is left to status if the data could not be searched', () => {
    expect(electionOf({ waitingKeys: undefined })?.title).toContain('etcd-warden status');
  });

  test('also ends with a command if kept keys have a marker', () => {
    expect(electionOf({ content: { ...FULL_CONTENT, leaderKeys: 'keep' }, waitingKeys: ['/a/status'] })?.commands).toHaveLength(1);
  });

  test('says so if the command lacks the login that the data needs', () => {
    const changes = { waitingKeys: ['/a/status'], source: plannedSource({ auth: true }) };
    expect(electionOf(changes)?.notes.join()).toContain('--user');
    expect(electionOf({ ...changes, login: { user: 'root', tls: { caFile: '/ca.crt' } } })?.notes.join()).not.toContain('--user');
  });

  test('has no step without a marker', () => {
    expect(electionOf({ waitingKeys: [] })).toBeUndefined();
    expect(electionOf({ waitingKeys: ['/a/status'], platform: 'k3s' })).toBeUndefined();
  });
});

describe('the warnings of a plan', () => {
  const warned = (changes: Partial<PlanInput>, members?: string): string => planOf(plannedInput(changes, members)).warnings.join('\n');

  test('report why the backup is suspect, and its alarms', () => {
    expect(warned({ source: plannedSource({ suspect: 'no member agreed', alarms: ['CORRUPT', 'NOSPACE'] }) })).toMatch(
      /suspect: no member agreed[^]*CORRUPT alarm was active[^]*NOSPACE alarm was active/u,
    );
  });

  test('report the gap between the backup and the requested time', () => {
    const plan = planOf(plannedInput({ source: plannedSource({ askedTime: '2026-11-22T11:00:00.123Z' }) }));
    expect(plan.source.gapMs).toBe(3_600_000);
    expect(plan.warnings.join()).toContain('older than the requested time');
    expect(planOf(plannedInput()).source.gapMs).toBeUndefined();
  });

  test('note that the NOSPACE alarm does not need to be disarmed', () => {
    const notes = (alarms: readonly string[]): readonly string[] =>
      stepOf(planOf(plannedInput({ configFile: '/etc/etcd-warden/config.yaml', units: [], source: plannedSource({ alarms }) })), 'check')
        .notes;
    expect(notes(['NOSPACE'])).toEqual(['the restore cleared the NOSPACE alarm, so you do not need to disarm it']);
    expect(notes([])).toEqual([]);
  });

  test('note that users and passwords come from the backup', () => {
    expect(warned({ source: plannedSource({ auth: true }) })).toContain('users, roles and passwords');
  });

  test('note that an even number of members has no advantage', () => {
    expect(warned({}, 'm1=http://10.0.0.1:1,m2=http://10.0.0.2:1')).toContain(
      'a cluster of 2 members tolerates no more failures than a cluster of 1',
    );
    expect(warned({})).not.toContain('use an odd number');
  });

  test('note that members on localhost are not reachable from other hosts', () => {
    expect(warned({}, 'default=http://localhost:2380')).toContain('list the members with --initial-cluster');
    expect(warned({ platform: 'rke2' }, 'default=http://localhost:2380')).not.toContain('--initial-cluster');
  });

  test('note the assumption that all hosts are set up alike', () => {
    expect(warned({})).toContain('are set up like this one (systemd, etcd 3.6)');
    const alone = plannedInput({}, 'm1=http://10.0.0.1:2380');
    expect(planOf(alone).warnings.join()).not.toContain('like this one');
  });

  test('explain how to send the snapshot file to the first RKE2 server', () => {
    const note = (input: PlanInput): string => stepOf(planOf(input), 'export').notes.join('\n');
    expect(note(plannedInput({ platform: 'rke2' }))).toContain('| ssh 10.0.0');
    expect(note(plannedInput({ platform: 'rke2' }, 'default=http://localhost:2380'))).toContain('| ssh FIRST-SERVER');
    const bucket = plannedSource({ stores: [{ name: 'b', address: 's3://b', local: false, objects: [] }] });
    expect(note(plannedInput({ platform: 'rke2', source: bucket }))).not.toContain('ssh');
  });
});

describe('the list of what a snapshot does not contain', () => {
  const what = (changes: Partial<PlanInput>): string =>
    planOf(plannedInput(changes))
      .notInSnapshot.map((each) => `${each.what}: ${each.where}`)
      .join('\n');

  test('includes the PKI, service account keys and encryption provider for Kubernetes', () => {
    expect(what({ platform: 'kubeadm', source: plannedSource({ kubernetes: true }) })).toMatch(
      /pki\/etcd[^]*manifests\/etcd\.yaml[^]*service account keys[^]*--encryption-provider-config/u,
    );
  });

  test('includes only the certificates and settings for standalone etcd', () => {
    expect(what({})).toContain('--trusted-ca-file');
    expect(what({})).not.toContain('service account');
  });

  test('gives one command to retrieve the files stored with the backup', () => {
    const sums = { bytes: 1, sha256: 'd'.repeat(64), crc32: '0123abcd' };
    const files = { host: 'm1', paths: ['/etc/kubernetes'], count: 30, plainBytes: 1, ...sums };
    const source = plannedSource({ files });
    expect(what({ source, sourceFlags: ['--from', '/my backups'] }).split('\n')[0]).toBe(
      `stored with this backup: 30 files and directories from m1, under /etc/kubernetes: etcd-warden export ${source.name} --files ./host-files --from '/my backups'`,
    );
  });

  test('includes the server token for RKE2', () => {
    expect(what({ platform: 'rke2' })).toContain('/var/lib/rancher/rke2/server/token');
  });
});

test('a plan reports the token, cluster ID and member IDs as etcd prints them', () => {
  const plan = planOf(plannedInput());
  expect(plan.clusterId).toMatch(/^[1-9a-f][0-9a-f]*$/u);
  expect(plan.members.map(({ name, id = '' }) => [name, /^[1-9a-f][0-9a-f]*$/u.test(id)])).toEqual([
    ['m1', true],
    ['m2', true],
    ['m3', true],
  ]);
  expect(plan.initialCluster).toBe('m1=https://10.0.0.1:2380,m2=https://10.0.0.2:2380,m3=https://10.0.0.3:2380');
  expect(planOf(plannedInput({ attempt: 2 })).clusterId).not.toBe(plan.clusterId);
});

test('a plan states no IDs that depend on a file which it has yet to save, and offers no etcdutl', () => {
  const plan = planOf(plannedInput({ givenToken: 'mine', areIdsUnknown: true, content: { ...FULL_CONTENT, bump: 'none' } }));
  expect(plan).toMatchObject({ token: 'mine', clusterId: undefined });
  for (const member of plan.members) expect(member).toMatchObject({ id: undefined, etcdutl: { possible: false } });
});

test.each([true, false])('the check of a central host says which credentials it needs, if the address is its own: %s', (here) => {
  const input = plannedInput({ configFile: '/etc/etcd-warden/config.yaml', login: { user: 'root' } }, 'm1=https://10.0.0.1:2380');
  const targets = input.targets.map((target) => ({ ...target, here, clientUrls: ['https://10.0.0.1:2379'] }));
  expect(stepOf(planOf({ ...input, targets }), 'check').notes.join()).toMatch(/--cacert.*--user/);
});
