/** Builds the steps that several causes share. Pure. */
import { majority } from '../../etcd/cluster/voters.ts';
import { PLATFORM_TABLE } from '../../platform/platform-table.ts';
import { logFilesOf } from '../../platform/service/logs.ts';
import { memberLocation, type Step } from '../../step.ts';
import { hostOf } from '../../util/net/host.ts';
import { plural } from '../../util/words.ts';
import { command } from '../../util/quote.ts';
import type { HostFacts, Peer, Peers } from './types.ts';

export const RUN_AGAIN: Step = { title: 'run this check again, before you start etcd', commands: ['etcd-warden doctor'] };

export function manualStep(title: string, ...notes: readonly string[]): Step {
  return { title, commands: [], notes, decision: true };
}

/** @param sentences a remedy, whose first sentence becomes the title */
export function remedyStep(sentences: string): Step {
  const [first = '', ...rest] = sentences.replace(/\.$/, '').split(/(?<=\.) (?=[A-Z`])/);
  const title = first.replace(/^[A-Z](?![A-Z\d])/, (letter) => letter.toLowerCase()).replace(/(?:, and start etcd)?\.?$/, '');
  return manualStep(title, ...(rest.length === 0 ? [] : [rest.join(' ')]));
}

/** Also ends a pause of systemd or the kubelet between two starts. */
export function startStep({ instance: { platform, unit = 'etcd', label }, process, unitState, obstacles }: HostFacts): Step {
  const row = PLATFORM_TABLE[platform];
  const isActive = process !== undefined || unitState === 'activating';
  const has = (code: string): boolean => obstacles.some((each) => each.code === code);
  const before = [
    ...(has('unit-disabled') ? [command('systemctl', 'enable', unit)] : []),
    ...(unitState === 'failed' ? [command('systemctl', 'reset-failed', unit)] : []),
  ];
  const start = isActive ? row.restart(unit) : row.revive(unit);
  const title = `${isActive ? 'restart' : 'start'} ${platform === 'kubeadm' ? 'the etcd pod' : label}; it keeps its data`;
  return start.length === 0 ? manualStep(title) : { title, commands: [...before, ...start] };
}

export function readLogStep({ instance }: HostFacts): Step {
  const [file] = logFilesOf(instance);
  if (file === undefined)
    return manualStep("find etcd's own log, which says why it does not run", '`etcd-warden doctor --log FILE` explains it');
  return { title: "read etcd's log file", commands: [command('etcd-warden', 'doctor', '--log', file)], decision: true };
}

export function recoverStep(title: string, ...args: readonly string[]): Step {
  return { title, commands: [command('etcd-warden', 'recover', ...args)], answer: 'what it would do and what is lost, then a question' };
}

/** @param withOwn whether this host's member counts as running */
export function lacksQuorum({ others, haveQuorum }: Peers, withOwn = true): boolean {
  return !haveQuorum && Number(withOwn) + others.filter(({ state }) => state === 'running').length < majority(others.length + 1);
}

/** A host that refuses a connection is there, and may only need a start. */
export function areHostsGone({ others, haveQuorum }: Pick<Peers, 'others' | 'haveQuorum'>): boolean {
  return !haveQuorum && 1 + others.filter(({ state }) => state !== 'unreachable' && state !== 'moved').length < majority(others.length + 1);
}

/** Leads to the other members that a quorum needs. `recover` is named only if their hosts do not respond. */
export function peerSteps(peers: Pick<Peers, 'others' | 'haveQuorum' | 'lostUrl'>): Step[] {
  if (haveHostsMoved(peers)) return movedSteps(peers);
  const missing = peers.others.filter(({ state }) => state !== 'running' && state !== 'blocked');
  const off = missing.filter(({ state }) => state === 'unreachable').map(({ name }) => name);
  const visit = ({ name, url, state, detail = url }: Peer): Step => ({
    title: 'find out why the other members do not take part',
    where: memberLocation(name, hostOf(state === 'moved' ? detail : url)),
    commands: ['etcd-warden doctor'],
  });
  const lost: Step = {
    ...recoverStep('only if those hosts are permanently lost: recover the cluster on this host'),
    notes: [`first make sure that ${off.join(', ')} stay off, and then confirm that with --lost ${off.join(',')}`],
    furtherWay: 'if those hosts are permanently lost',
    decision: true,
  };
  return [
    ...missing.filter(({ state }) => state !== 'unreachable').map(visit),
    ...(off.length === 0 ? [] : [manualStep(`power on ${off.join(', ')}, or repair the network and the firewall between the hosts`)]),
    ...(areHostsGone(peers) ? [lost] : []),
  ];
}

/** Whether the quorum is lost with signs that the addresses have changed, rather than that hosts are off. */
export function haveHostsMoved(peers: Pick<Peers, 'others' | 'haveQuorum' | 'lostUrl'>): boolean {
  return areHostsGone(peers) && (peers.lostUrl !== undefined || peers.others.some(({ state }) => state === 'moved'));
}

/** etcd changes its member list only with a quorum, and finds a quorum only at the addresses in that list. */
function movedSteps({ others, lostUrl }: Pick<Peers, 'others' | 'lostUrl'>): Step[] {
  const absent = others.filter(({ state }) => state === 'unreachable' || state === 'moved');
  const addresses = [
    ...(lostUrl === undefined ? [] : [`this host ${hostOf(lostUrl)}`]),
    ...absent.map(({ name, url }) => `${name} ${hostOf(url)}`),
  ];
  const moveBack = manualStep(
    `if you can, run the members at their old addresses again: ${addresses.join(', ')}`,
    'with a quorum, move one member at a time, and run `etcd-warden doctor` on it after each move',
  );
  const notes = [
    'first correct the URLs in the settings of every host. With TLS, the certificates must name the new addresses',
    'on each other host, run `etcd-warden recover --join` with the new address of this host. It stops etcd, prints a --survivor value, and waits',
    `add those values here, so that the newest data is used, and ${command('--lost', absent.map(({ name }) => name).join(','))} for the old addresses`,
    'if `recover` finds newer data on another host, run it there, and join that host from all others',
  ];
  return [
    moveBack,
    {
      ...recoverStep('otherwise: recover the cluster at the new addresses'),
      notes,
      decision: true,
    },
  ];
}

export function peerText({ name, url, state, detail }: Peer): string {
  const texts = {
    running: 'runs',
    stopped: 'refuses connections: its host is up, and its etcd is not',
    unreachable: 'does not respond: its host is off, cut off, or has another address',
    blocked: 'is out of reach, although its host responds at the client port',
    moved: `has moved to ${detail}`,
    hung: 'accepts connections, but does not respond',
    'tls-failed': `runs, but the connection fails: ${detail}`,
    foreign: `belongs to another cluster, ${detail}`,
  };
  return `${name} (${url}) ${texts[state]}`;
}

export function quorumText({ others, haveQuorum }: Peers): string {
  const running = others.filter(({ state }) => state === 'running').length;
  if (others.length === 0) return 'no other member is known';
  const needed = haveQuorum ? 'and they have a quorum' : `and a quorum needs ${majority(others.length + 1)} members`;
  return `${running} of the ${others.length} other members ${plural(running, 'runs', 'run')}, ${needed}`;
}
