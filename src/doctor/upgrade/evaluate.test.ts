import { describe, expect, test } from 'vitest';
import type { Command } from '../../step.ts';
import { clusterConfig } from '../../../test/support/daemon-fakes.ts';
import { memberView, clusterViewOf, type MemberOverrides } from '../../../test/support/etcd/membership.ts';
import type { JobContext } from '../../context.ts';
import { evaluateBackupLists } from '../checks/upgrade.ts';
import type { Finding } from '../types.ts';
import {
  evaluateHealth,
  evaluateReleases,
  evaluateRunningReleases,
  evaluateStoredMembership,
  type UpgradeFacts,
  versionsText,
} from './evaluate-members.ts';
import { evaluateAuth, evaluateSettings, evaluateV2Api } from './evaluate-settings.ts';
import { parseTarget } from './releases.ts';
import { stagesOf, upgradeSteps } from './preflight.ts';
import type { Setting } from '../../platform/settings.ts';

/** m1 is the leader. */
const viewOf = (...versions: readonly (string | MemberOverrides)[]) =>
  clusterViewOf(versions.map((spec, index) => memberView(BigInt(index + 1), typeof spec === 'string' ? { version: spec } : spec)));

function factsOf(target: string, versions: readonly (string | MemberOverrides)[], part: Partial<UpgradeFacts> = {}): UpgradeFacts {
  const none = { stored: new Map(), settings: new Map(), v2: new Map(), auth: false };
  return { view: viewOf(...versions), target: parseTarget(target), ...none, ...part };
}

const codes = (findings: readonly Finding[]): string[] => findings.map(({ code }) => code);

describe('releases', () => {
  test.each([
    ['3.6', ['3.5.26', '3.5.35', '3.5.35'], []],
    ['3.7', ['3.6.11'], []],
    ['3.6', ['3.6.16'], []],
    ['3.6', ['3.5.25', '3.5.35'], ['upgrade-bugs']],
    ['3.7', ['3.6.10'], ['upgrade-bugs']],
    ['3.6', ['3.4.45'], ['minor-skipped']],
    ['3.6', ['3.5.35', '3.6.16'], ['upgrade-unfinished']],
    ['3.7', ['3.5.20', '3.6.2'], ['upgrade-unfinished', 'minor-skipped', 'upgrade-bugs', 'upgrade-bugs']],
    ['3.6.2', ['3.5.35'], ['upgrade-bugs']],
    ['3.6.11', ['3.5.35'], ['upgrade-bugs']],
    ['3.6.12', ['3.5.35'], []],
    ['3.7.3', ['3.6.16'], ['upgrade-bugs']],
    ['3.7.4', ['3.6.16'], []],
    ['3.7.3', ['3.7.1'], []],
  ])('to %s from %j: %j', (target, versions, expected) => {
    expect(codes(evaluateReleases(factsOf(target, versions)))).toEqual(expected);
  });

  test('a required intermediate update names the oldest release, its bugs and the release to install first', () => {
    const [finding] = evaluateReleases(factsOf('3.6', ['3.5.20', '3.5.9', '3.5.35']));
    expect(finding).toMatchObject({
      code: 'upgrade-bugs',
      subject: 'm1 and m2',
      measured: expect.stringMatching(/^etcd 3\.5\.9 .*#20967, fixed in 3\.5\.26/),
      evidence: [expect.stringContaining('#19557')],
      remedy: 'update all members to etcd 3.5.37 or later before upgrading any of them to etcd 3.6',
    });
    const [guide] = evaluateReleases(factsOf('3.7', ['3.6.10']));
    expect(guide).toMatchObject({
      code: 'upgrade-bugs',
      measured: "etcd's upgrade guide does not allow upgrading from etcd 3.6.10 to etcd 3.7",
    });
  });

  test('running releases are reported only if they lose data', () => {
    expect(evaluateRunningReleases(viewOf('3.4.45', '3.5.6', '3.5.20', '3.6.0', '3.7.3'))).toEqual([]);
    expect(evaluateRunningReleases(viewOf('3.5.2', '3.5.35', '3.5.2'))).toMatchObject([
      { subject: 'm1 and m3', evidence: [expect.any(String)] },
    ]);
  });

  test('are summarized briefly', () => {
    expect(versionsText(viewOf('3.6.16', '3.5.35', '3.6.16'))).toBe('m1 and m3 run etcd 3.6.16, m2 runs etcd 3.5.35');
    expect(versionsText(viewOf('3.6.16', { is: 'down' }, '3.6.16'))).toBe('m1 and m3 run etcd 3.6.16');
    expect(versionsText(viewOf('3.6.16', '3.6.16'))).toBe('all members run etcd 3.6.16');
  });
});

test('an unhealthy cluster is not ready, and the finding states why', () => {
  expect(evaluateHealth(viewOf('3.5.35', '3.5.35', { learner: true }))).toEqual([]);
  const [finding] = evaluateHealth(viewOf('3.5.35', { is: 'down' }, { is: 'deaf' }, { is: 'unstarted' }, '3.5.35', '3.5.35', '3.5.35'));
  expect([finding?.measured, ...(finding?.evidence ?? [])]).toEqual([
    'm2 does not respond: m2 is down',
    'reads through m3 fail',
    '4 was added, but never started',
  ]);
});

describe('stored member lists', () => {
  const wrong = { returning: [{ id: 'abc', name: 'm1' }], demoted: [{ id: '2', name: 'm2' }] };
  const right = { returning: [], demoted: [] };

  test('yield one finding for each member, with the databases that list it incorrectly', () => {
    const stored = new Map([
      [1n, wrong],
      [2n, right],
      [3n, wrong],
    ]);
    expect(evaluateStoredMembership(factsOf('3.6', ['3.5.20', '3.5.20', '3.5.20'], { stored }))).toMatchObject([
      { code: 'member-returns', measured: 'm1 (abc) is not a member, but is still listed in the database of m1 and m3' },
      { code: 'member-demoted', remedy: expect.stringMatching(/^update all members to etcd 3\.5\.37 or later/) },
    ]);
  });

  test('of a release that corrects them need only a restart', () => {
    const [finding] = evaluateStoredMembership(factsOf('3.6', ['3.5.26'], { stored: new Map([[1n, wrong]]) }));
    expect(finding?.remedy).toMatch(/^restart m1, /);
  });

  test('of a backup warn only about the upgrade', () => {
    expect(evaluateBackupLists({ ...right, backup: 'B', gap: undefined })).toEqual([]);
    expect(evaluateBackupLists({ ...wrong, backup: 'B', gap: undefined })).toMatchObject([
      { code: 'stored-members-differ', measured: expect.stringMatching(/^m1 \(abc\), which was removed, .*; m2 \(2\), which is a voter/) },
    ]);
  });
});

describe('settings', () => {
  const using = (...settings: Setting[]) => ({ settings: new Map([[1n, { settings, complete: true }]]) });

  test.each<[string, Setting['source'], string, string, string, string]>([
    ['debug', 'flag', 'true', '3.5', 'setting-refused', 'use --log-level=debug instead when you install etcd 3.5'],
    ['debug', 'variable', 'true', '3.5', 'setting-ignored', 'use ETCD_LOG_LEVEL=debug instead when you install etcd 3.5'],
    ['log-output', 'file', 'x', '3.5', 'setting-ignored', 'use log-outputs instead when you install etcd 3.5'],
    ['logger', 'file', 'capnslog', '3.5', 'setting-refused', 'use logger: zap instead when you install etcd 3.5'],
    ['enable-v2', 'flag', 'false', '3.6', 'setting-refused', 'remove it when you install etcd 3.6'],
    ['max-snapshots', 'flag', '5', '3.8', 'setting-refused', 'remove it when you install etcd 3.8'],
    ['v2-deprecation', 'flag', 'gone', '3.8', 'setting-refused', 'remove it when you install etcd 3.8'],
    ['v2-deprecation', 'flag', 'not-yet', '3.8', 'setting-refused', 'remove it when you install etcd 3.6'],
    ['v2-deprecation', 'variable', 'not-yet', '3.6', 'setting-refused', 'remove it when you install etcd 3.6'],
    [
      'experimental-corrupt-check-time',
      'flag',
      '1h',
      '3.7',
      'setting-refused',
      'use --corrupt-check-time instead when you install etcd 3.7',
    ],
  ])('%s as a %s with %s, when upgrading to %s: %s', (name, source, value, target, code, remedy) => {
    const facts = factsOf(target, ['3.4.45'], using({ name, value, source }));
    expect(evaluateSettings(facts)).toMatchObject([{ code, remedy }]);
  });

  test('that the new release still has are fine', () => {
    const facts = using(
      { name: 'logger', value: 'zap', source: 'flag' },
      { name: 'experimental-corrupt-check-time', value: '1h', source: 'flag' },
    );
    expect(evaluateSettings(factsOf('3.6', ['3.5.35'], facts))).toEqual([]);
  });
});

test('the v2 API and passwords matter only where a release drops them', () => {
  const v2 = new Map([[2n, { entries: 1 }]]);
  expect(evaluateV2Api(factsOf('3.5', ['3.4.45', '3.4.45'], { v2 }))).toEqual([]);
  expect(evaluateV2Api(factsOf('3.6', ['3.5.35', '3.5.35'], { v2 }))[0]?.measured).toMatch(
    /^m2 serves the v2 API; it has 1 top-level entry/,
  );
  expect(codes(evaluateAuth(factsOf('3.6', ['3.4.45', '3.5.35'], { auth: true })))).toEqual(['passwords-at-risk']);
  expect(evaluateAuth(factsOf('3.6', ['3.5.35'], { auth: true }))).toEqual([]);
});

describe('steps', () => {
  const reach = { cluster: clusterConfig(), context: { config: { file: undefined, clusters: {}, stores: {} } } as unknown as JobContext };
  function stepsTo(target: string, versions: readonly string[], unread = false): string[] {
    const stages = stagesOf(viewOf(...versions), parseTarget(target));
    return upgradeSteps({ stages, platform: 'plain', from: 4, unread, commandTarget: reach }).map(
      ({ title, where }) => `${title} @ ${where}`,
    );
  }

  test('start with a backup, and upgrade one member at a time, the leader last', () => {
    expect(stepsTo('3.6', ['3.5.35', '3.5.26', '3.5.35'])).toEqual([
      'take a backup @ undefined',
      ...['m2 (10.0.0.2)', 'm3 (10.0.0.3)', 'm1 (10.0.0.1)'].map(
        (where) => `install etcd 3.6.18 or later, restart it, and continue only when all members respond @ ${where}`,
      ),
    ]);
  });

  test('skip members that are already upgraded, and add the intermediate patch releases', () => {
    const steps = stepsTo('3.6.14', ['3.5.35', '3.5.20', '3.6.14']);
    expect(steps.map((step) => /3\.\d\.\d+.*@ m\d/.exec(step)?.[0].replace(/,.*@/, ' @') ?? step)).toEqual([
      'take a backup @ undefined',
      '3.5.37 or later @ m2',
      'check the next stage @ undefined',
      '3.6.14 @ m2',
      '3.6.14 @ m1',
    ]);
    expect(stepsTo('3.6', ['3.6.2'])).toEqual([]);
  });

  test('take the backup into the stores that the doctor was given, with their connection flags', () => {
    const s3 = { type: 's3', name: 'bucket', bucket: 'etcd-backups', prefix: 'prod', endpoint: 'https://s3.example.org' };
    const more = { pathStyle: true, encryption: 'none', proxy: 'http://user:secret@proxy:8080', retries: 3 };
    const stores = { bucket: { ...s3, ...more }, nas: { type: 'local', name: 'nas', path: '/mnt/my backups' } };
    const commandIn = (file: string | undefined, names: readonly string[]): Command | undefined => {
      const cluster = clusterConfig({ backup: { stores: names } });
      const context = { config: { file, clusters: { prod: cluster }, stores } } as unknown as JobContext;
      const stages = stagesOf(viewOf('3.5.35'), parseTarget('3.6'));
      return upgradeSteps({ stages, platform: 'plain', from: 5, unread: false, commandTarget: { cluster, context } })[0]?.commands[0];
    };
    const plain = 'etcd-warden backup --label before-upgrade';
    const reach = '--endpoints http://127.0.0.1:2379';
    expect(commandIn(undefined, ['bucket', 'nas'])).toBe(
      `${plain} --cluster prod --to s3://etcd-backups/prod --to '/mnt/my backups' --s3-endpoint https://s3.example.org --s3-path-style true ${reach}`,
    );
    expect(commandIn(undefined, [])).toBe(`${plain} --to /var/backups/etcd --cluster prod ${reach}`);
    expect(commandIn('/etc/etcd-warden/config.yaml', ['nas'])).toBe(plain);
  });

  test("name removed settings only if the members' settings are unknown", () => {
    expect(stepsTo('3.6', ['3.5.35'], true)[1]).toMatch(/^check for these settings on all members/);
  });
});
