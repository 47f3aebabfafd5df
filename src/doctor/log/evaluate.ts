/** Turns the events in a log into findings, with the commands that fix the cause. */
import { maximum } from '../../util/values.ts';
import { nameText } from '../../util/names.ts';
import { plural } from '../../util/words.ts';
import { formatDurationShort } from '../../util/units.ts';
import { command, quote } from '../../util/quote.ts';
import type { Step } from '../../step.ts';
import type { Finding } from '../types.ts';
import { type Election, electionCauseOf, type ElectionSummary, isPlanned, type Names, reasonOf } from './elections.ts';
import { type Exit, isWait } from '../../etcd/log/exits.ts';
import type { FaultCode } from '../../etcd/log/faults.ts';
import { describePeerTls, type PeerTlsError, START_REMEDIES } from '../../etcd/log/diagnosis.ts';
import { FINDINGS } from '../../telemetry/findings/findings.ts';
import type { LogHistory } from './history.ts';

/** Matches the etcdHighNumberOfLeaderChanges alert in etcd's own rules. */
const ELECTION_THRESHOLD = { elections: 4, withinMs: 15 * 60_000 };
/** A foreign member sends several requests a second, so a problem whose last request is older than this is over. */
const ONGOING_WINDOW_MS = 10_000;
/** etcd compares the clocks every 30 s. */
const CLOCK_REPORT_MAX_AGE_MS = 60_000;
/** Replacing the member's data does not fix these faults. */
const KEEPS_DATA: readonly FaultCode[] = ['disk-full', 'start-failed', 'out-of-memory', 'crashed', 'corrupt-alarm'];

/** A note for commands that have neither a configuration file nor an endpoint. */
export const NO_ENDPOINTS_NOTE = 'without a configuration file, add --endpoints with a healthy member';

export interface ParsedLog {
  readonly members: readonly LogHistory[];
  readonly names: Names;
  readonly elections: ElectionSummary;
  /** The time of the last log line. */
  readonly endMs: number | undefined;
}

export function findingsOf(parsed: ParsedLog): readonly Finding[] {
  const faults = parsed.members.flatMap((member) => exitFindings(member, parsed.names));
  const others = otherClusters(parsed);
  const tls = peerTlsFindings(parsed);
  const explained = faults.some(({ code }) => code !== 'exited-earlier') || others.length + tls.length > 0;
  return [
    ...faults,
    ...others,
    ...tls,
    ...(explained ? [] : leaderless(parsed)),
    ...leaderChanges(parsed),
    ...slowDisks(parsed),
    ...clocks(parsed),
  ];
}

/** The exit that the member has not recovered from comes first. Earlier ones are its evidence, or else a warning. */
function exitFindings(member: LogHistory, names: Names): Finding[] {
  const subject = labelOf(member, names);
  const [last, ...earlier] = member.exits.list();
  if (last === undefined) return [];
  const evidence = [...(last.verdict === '' ? [] : [`systemd: ${last.verdict}`]), ...earlier.map((exit) => `earlier, ${exitText(exit)}`)];
  const { code } = last;
  if (last.followedBy === 'success') {
    const remedy = code === 'out-of-memory' ? FINDINGS[code].act : undefined;
    return [{ code: 'exited-earlier', subject, measured: exitText(last), evidence, remedy }];
  }
  const isRemoved = code === 'member-was-removed';
  const steps = KEEPS_DATA.includes(code) ? [] : [...replaceSteps(member, names, isRemoved), ...(isRemoved ? [] : recoverSteps(member))];
  return [{ code, subject, measured: exitText(last), evidence, remedy: last.cause && START_REMEDIES[last.cause], steps }];
}

function exitText(exit: Exit): string {
  const { hasExited, text, times, timeMs } = exit;
  const at = timeMs === undefined ? '' : ` at ${new Date(timeMs).toISOString()}`;
  const when = times > 1 ? ` ${times} times${at === '' ? '' : `, the last time${at}`}` : at;
  const verb = isWait(exit) ? 'could not start' : hasExited ? 'exited' : 'reported';
  return `etcd ${verb}${when}: ${text}`;
}

function peerTlsFindings({ members, names, endMs }: ParsedLog): Finding[] {
  const findings = members.flatMap((member) => {
    const own = labelOf(member, names);
    const groups = Map.groupBy(member.peerTls.list(endMs), ({ problem, certificate }) => `${problem} ${certificate}`);
    return [...groups.values()].map((errors): Finding => {
      const peers = errors.map(({ peer }) => (peer === '' ? 'another member' : names.label(peer))).join(' and ');
      const [error] = errors as [PeerTlsError];
      const subject = error.certificate === 'own' ? own : peers;
      return { code: 'peer-tls-failed', subject, ...describePeerTls(error, own, peers) };
    });
  });
  // The logs of both sides show the same error.
  return [...new Map(findings.map((finding) => [finding.remedy, finding])).values()];
}

function replaceSteps(member: Pick<LogHistory, 'id' | 'name' | 'dataDir' | 'walDir'>, names: Names, removed: boolean): Step[] {
  const name = names.nameOf(member.id) || member.name || member.id;
  const urls = removed ? names.urlsOf(member.id) : [];
  const replace = ['etcd-warden member replace', name === '' ? 'NAME' : quote(name)];
  if (urls.length > 0) replace.push(`--peer-urls ${quote(urls.join(','))}`);
  const directories = [
    member.dataDir.startsWith('/') && `--data-dir ${quote(member.dataDir)}`,
    member.dataDir.startsWith('/') && member.walDir.startsWith('/') && `--wal-dir ${quote(member.walDir)}`,
  ].filter((flag) => flag !== false);
  return [
    {
      title: 'show what is wrong and what would be done',
      commands: [[...replace, '--dry-run'].join(' ')],
      notes: [NO_ENDPOINTS_NOTE],
    },
    {
      title: 'replace the member',
      where: directories.length === 0 ? undefined : name || 'the host of the member',
      commands: [[...replace, '--yes', ...directories].join(' ')],
      notes: [NO_ENDPOINTS_NOTE],
    },
  ];
}

/** A log rarely shows whether other members exist: etcd can exit before it lists them, and --initial-cluster may be out of date. */
function recoverSteps({ name, dataDir }: LogHistory): Step[] {
  const directory = dataDir.startsWith('/') ? ['--data-dir', dataDir] : [];
  return [
    {
      title: 'only if it is the only member, or the others have no quorum: recover the cluster instead',
      why: 'no other member can then provide the data. The command uses the newest intact data, and asks first',
      where: name || 'the host of the member',
      commands: [command('etcd-warden', 'recover', ...directory)],
      notes: ['without a configuration file, add --from with the store of the backups'],
      decision: true,
    },
  ];
}

function otherClusters({ members, names, endMs }: ParsedLog): Finding[] {
  const found = new Map<string, Finding>();
  for (const member of members) {
    for (const [theirs, { times, lastMs, peers, callers }] of member.foreignContacts) {
      if (lastMs !== undefined && endMs !== undefined && endMs - lastMs > ONGOING_WINDOW_MS) continue;
      const ours = member.cluster === '' ? "this member's cluster" : `cluster ${member.cluster}`;
      const calls = `${count(times, 'request')} between ${ours} and cluster ${theirs} ${plural(times, 'was', 'were')} rejected`;
      for (const finding of wrongClusterFindings(member, [...peers], { members, names }, theirs, calls, callers)) {
        const key = `${finding.code} ${finding.subject}`;
        if (!found.has(key)) found.set(key, finding);
      }
    }
  }
  // A member that is known to be in the wrong cluster is not also reported as a harmless caller.
  const findings = [...found.values()];
  const certain = findings.filter(({ code }) => code === 'other-cluster');
  return certain.length > 0 ? certain.map(withRecoveryCaveat) : findings;
}

/** A recovered member writes the same log as one that was started by mistake. Only the succession record tells them apart. */
function withRecoveryCaveat({ steps, ...finding }: Finding): Finding {
  const caveat = 'if `etcd-warden recover` created one of the two clusters, replace nothing: `etcd-warden doctor` shows which one counts';
  const [first, ...others] = steps ?? [];
  if (first === undefined) return { ...finding, evidence: [caveat] };
  return { ...finding, steps: [{ ...first, notes: [caveat, ...(first.notes ?? [])] }, ...others] };
}

/** Decides which side is wrong: the one that has no contact with any member of its own cluster. */
function wrongClusterFindings(
  member: LogHistory,
  peers: readonly string[],
  { members, names }: Pick<ParsedLog, 'members' | 'names'>,
  theirs: string,
  calls: string,
  callers: ReadonlySet<string>,
): Finding[] {
  const own = labelOf(member, names);
  const { leadership } = member;
  if (peers.length === 0) return foreignCallerFindings(member, { names, theirs, calls, callers });
  if (leadership !== 'leader' && peers.length > 1) {
    const measured = `${own} has no leader, and ${peers.length} other members belong to cluster ${theirs}: ${calls}`;
    return [{ code: 'other-cluster', subject: own, measured, steps: replaceSteps(member, names, false) }];
  }
  return peers.map((id) => {
    const label = names.label(id);
    const measured = `a member of cluster ${theirs} responds at the address of ${label}: ${calls}`;
    const log = members.find(({ name }) => name !== '' && name === names.nameOf(id));
    const steps = replaceSteps(log ?? { id, name: '', dataDir: '', walDir: '' }, names, false);
    if (leadership !== 'none') return { code: 'other-cluster', subject: label, measured, steps };
    // Neither of the two members has a majority, so either could be the wrong one.
    return { code: 'other-cluster', subject: `${own} or ${label}`, measured, remedy: undecidedRemedy(own, label) };
  });
}

/** Members connect only to addresses in their cluster's member list, so the callers consider this member one of theirs. */
function foreignCallerFindings(
  member: LogHistory,
  { names, theirs, calls, callers }: { names: Names; theirs: string; calls: string; callers: ReadonlySet<string> },
): Finding[] {
  const own = labelOf(member, names);
  const { peerContact, leadership } = member;
  if (peerContact === 'met' || (peerContact === 'unknown' && leadership === 'leader'))
    return [{ code: 'stranger-calls', subject: own, measured: `${calls} by ${own}, whose log this is` }];
  const who = callers.size === 0 ? 'members' : count(callers.size, 'member');
  const expected = `${who} of cluster ${theirs} ${plural(callers.size, 'expects', 'expect')} ${own} in that cluster`;
  const state =
    peerContact === 'unknown'
      ? 'belongs to a different cluster'
      : leadership === 'leader'
        ? 'is a cluster of its own'
        : 'has no contact with any member of its own cluster';
  const measured = `this is the log of ${own}, which ${state}, while ${expected}: ${calls}`;
  // A single caller may itself be the wrong member.
  if (callers.size !== 1) return [{ code: 'other-cluster', subject: own, measured, steps: replaceSteps(member, names, false) }];
  const [caller = ''] = callers;
  return [
    { code: 'other-cluster', subject: `${own} or ${names.label(caller)}`, measured, remedy: undecidedRemedy(own, names.label(caller)) },
  ];
}

function undecidedRemedy(one: string, other: string): string {
  return `Find out whether ${one} or ${other} has the correct data (\`etcd-warden status --endpoints ADDRESS\`), and replace the other one: docs/guides/members.md.`;
}

/** A single log cannot show why there was no leader. */
function leaderless({ members, names, endMs = 0 }: ParsedLog): Finding[] {
  return members.flatMap((member) => {
    const period = member.leaderless;
    if (period === undefined || period.untilMs === period.sinceMs || endMs - period.untilMs > ONGOING_WINDOW_MS * 2) return [];
    const own = labelOf(member, names);
    const others = [...new Set([...member.listed, ...member.unreachable.keys()])]
      .filter((id) => id !== member.id)
      .map((id) => names.label(id));
    const logs = others.length === 0 ? 'the logs of the other members' : `the logs of ${others.join(' and ')}`;
    return [
      {
        code: 'leader-missing',
        subject: own,
        measured: `${own} had no leader from ${isoSecond(period.sinceMs)} until the end of the log, ${formatDurationShort(period.untilMs - period.sinceMs)} later${period.from === '' ? '' : `; the previous leader was ${names.label(period.from)}`}`,
        evidence: unreachablePeers(member, names),
        remedy: `Read ${logs} from that time on. They show whether these members stopped, were paused, or have a leader that ${own} cannot reach.`,
      },
    ];
  });
}

function unreachablePeers({ unreachable }: LogHistory, names: Names): string[] {
  const labelsWith = (wanted: string): string =>
    [...unreachable].flatMap(([id, why]) => (why === wanted ? [names.label(id)] : [])).join(' and ');
  const [ended, silent] = [labelsWith('ended'), labelsWith('silent')];
  const closedText = `the connections to ${ended} were closed or refused: etcd is not running there, was restarted, or expects TLS where this member uses none`;
  return [
    ...(ended === '' ? [] : [closedText]),
    ...(silent === '' ? [] : [`${silent} did not respond: hung, or cut off by a network partition`]),
  ];
}

function slowDisks({ members, elections: { kept }, names }: ParsedLog): Finding[] {
  return members.flatMap((member) => {
    const { id, slowSyncs, longestSyncMs } = member;
    const elections = kept.filter((election) => election.seenBy === id && election.signs.syncMs !== undefined && !isPlanned(election));
    if (elections.length === 0) return [];
    const own = labelOf(member, names);
    const syncs = plural(slowSyncs, 'a WAL sync', `${slowSyncs} WAL syncs`);
    const measured = `${syncs} on ${own} took over a second, the longest ${formatDurationShort(longestSyncMs)}, and ${count(elections.length, 'election')} followed within seconds`;
    return [{ code: 'slow-disk', subject: own, measured }];
  });
}

function count(number: number, noun: string): string {
  return plural(number, `one ${noun}`, `${number} ${noun}s`);
}

export function isoSecond(ms: number): string {
  return `${new Date(ms).toISOString().slice(0, 19)}Z`;
}

function clocks({ members, names, endMs = 0 }: ParsedLog): Finding[] {
  return members.flatMap((member) => {
    const { clock } = member;
    if (clock === undefined || endMs - (clock.timeMs ?? endMs) > CLOCK_REPORT_MAX_AGE_MS) return [];
    const [own, other] = [labelOf(member, names), names.label(clock.peer)];
    return [
      {
        code: 'clock-skew',
        subject: `${own}, ${other}`,
        measured: `the clocks of ${own} and ${other} differ by ${formatDurationShort(clock.ms)}`,
      },
    ];
  });
}

function leaderChanges({ elections: { kept, losses }, members, names }: ParsedLog): Finding[] {
  // A member that keeps exiting has its own finding, with the cause.
  const exiting = new Set(members.filter(({ exits }) => exits.list().some(({ times }) => times > 1)).map(({ id }) => id));
  const unplanned = kept.filter(
    (election) => !isPlanned(election) && !(exiting.has(election.from) && electionCauseOf(election) === 'restarted'),
  );
  const worst = busiest(unplanned);
  if (worst.length < ELECTION_THRESHOLD.elections) return [];
  const [most] = losses;
  const reasons = Map.groupBy(worst, (election) => `${electionCauseOf(election)} ${election.from}`);
  const evidence = [...reasons]
    .map(([, elections]) => elections)
    .toSorted((a, b) => b.length - a.length)
    .slice(0, 3)
    .map((elections) => `${plural(elections.length, 'once', `${elections.length} times`)}: ${reasonOf(elections[0]!, names)}`);
  const disk = diskClaim(members);
  return [
    {
      code: 'leader-changes',
      subject: most === undefined ? undefined : names.label(most.id),
      measured: `${worst.length} elections within ${formatDurationShort(Math.max(1000, worst.at(-1)!.timeMs! - worst[0]!.timeMs!))}`,
      evidence: disk === undefined ? evidence : [...evidence, disk],
    },
  ];
}

/** Returns the longest run of elections within the time window. */
function busiest(elections: readonly Election[]): readonly Election[] {
  const timed = elections.filter(({ timeMs }) => timeMs !== undefined);
  let [from, best] = [0, { from: 0, to: 0 }];
  for (const [to, { timeMs }] of timed.entries()) {
    while (timeMs! - timed[from]!.timeMs! > ELECTION_THRESHOLD.withinMs) from += 1;
    if (to + 1 - from > best.to - best.from) best = { from, to: to + 1 };
  }
  return timed.slice(best.from, best.to);
}

/** etcd logs `likely from slow disk` for every late heartbeat, whatever its cause. */
export function diskClaim(members: readonly LogHistory[]): string | undefined {
  const blamed = members.reduce((sum, member) => sum + member.blamedDisk, 0);
  const slow = members.reduce((sum, member) => sum + member.slowSyncs, 0);
  const longest = formatDurationShort(maximum([0, ...members.map(({ longestSyncMs }) => longestSyncMs)]));
  if (blamed === 0 && slow === 0) return undefined;
  if (blamed === 0) return `${count(slow, 'WAL sync')} took over a second (longest: ${longest}): the disk is slow at times`;
  const claim = `etcd blamed a slow disk for ${plural(blamed, 'a late heartbeat', `${blamed} late heartbeats`)}`;
  return slow === 0
    ? `${claim}, but logged no WAL sync that took over a second: the log does not prove a slow disk`
    : `${claim}, and ${count(slow, 'WAL sync')} took over a second (longest: ${longest}): the disk is slow at times`;
}

export function labelOf({ name, id }: Pick<LogHistory, 'name' | 'id'>, names: Names): string {
  return nameText(names.nameOf(id) || name || id || 'an unnamed member');
}
