import { expect, test } from 'vitest';
import { clusterViewOf, memberView } from '../../../test/support/etcd/membership.ts';
import { unknownLaunch } from '../../platform/instances/launch.ts';
import { givenSettings } from '../../platform/settings.ts';
import { lineOf } from '../../step.ts';
import { type ClosedPeerPort, peerPortConditions } from './peer-ports.ts';

const [OLD, NEW, ANY, DEFAULT] = ['http://10.0.0.1:2380', 'http://10.0.0.9:2380', 'http://0.0.0.0:2380', 'http://localhost:2380'];
const member = { ...memberView(1n), peerUrls: [OLD] };
const view = clusterViewOf([member, memberView(2n), memberView(3n)]);

function local(listens: string, advertises: string, hasAddress: boolean): ClosedPeerPort {
  const effective = { ...unknownLaunch(''), peerUrls: [advertises], settings: givenSettings([`--listen-peer-urls=${listens}`], []) };
  const facts = { instance: { platform: 'systemd', effective }, isAdvertisedOpen: advertises !== OLD, hasAddress } as const;
  return { member, state: hasAddress ? 'refused' : 'unknown', local: facts };
}

function adviceFor(port: ClosedPeerPort): string[] {
  const conditions = peerPortConditions(view, [port], (_, ...args) => args.join(' '));
  return conditions.map(({ finding: { code, steps = [] } }) => `${code}: ${steps[0]?.commands.map(lineOf)[0] ?? steps[0]?.title}`);
}

test.each<[string, ClosedPeerPort, string]>([
  ['listens at a new URL', local(NEW, NEW, false), `peer-url-stale: member update 1 --peer-urls=${NEW}`],
  ['listens elsewhere, but advertises the old URL', local(NEW, OLD, true), 'peer-url-stale: correct the URLs'],
  ['has fallen back to the default URL', local(DEFAULT, DEFAULT, true), 'peer-url-stale: correct the URLs'],
  ['has lost its address while it ran', local(OLD, OLD, false), 'peer-url-stale: correct the URLs'],
  ['is rejected by the firewall of its own host', local(OLD, OLD, true), 'peer-port-unreachable: open the peer port 2380'],
  ['is on another host', { member, state: 'unknown' }, 'peer-port-unreachable: etcd-warden doctor'],
])('a member that %s is reported', (_, port, expected) => {
  expect(adviceFor(port)).toEqual([expect.stringContaining(expected)]);
});

test.each([
  ['3.4.40', 'remove this learner'],
  ['3.5.30', 'remove this learner'],
  ['3.5.31', 'member update'],
  ['3.6.11', 'remove this learner'],
  ['3.6.12', 'member update'],
])('beside etcd %s, the advice for a learner that has moved is to %s', (version, advice) => {
  const withVersion = (each: typeof member, release: string) => ({ ...each, status: { ...each.status!, version: release } });
  const learner = withVersion({ ...member, learner: true }, '3.7.0');
  const mixed = clusterViewOf([learner, withVersion({ ...memberView(2n), peerUrls: [ANY] }, version)]);
  for (const port of [local(NEW, NEW, false), local(OLD, OLD, false)]) {
    const steps = JSON.stringify(
      peerPortConditions(mixed, [{ ...port, member: learner }], (_, ...args) => args.join(' '))[0]!.finding.steps,
    );
    expect(steps).toContain(advice);
    expect(steps.includes('--peer-urls=')).toBe(advice === 'member update');
  }
});

test('a host behind NAT need not reach its own peer URL', () => {
  expect(adviceFor(local(ANY, OLD, false))).toEqual([]);
});
