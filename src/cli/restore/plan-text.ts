/** Formats a restore plan. Commands are never wrapped, so that they can be copied. */
import { type Command, lineOf, memberLocation, type Step } from '../../step.ts';
import { clusterText } from '../../util/names.ts';
import { formatBytes, formatDurationShort } from '../../util/units.ts';
import { leftOutText } from '../../restore/plan/plan.ts';
import type { RestorePlan } from '../../restore/plan/types.ts';
import { commandsText, hanging, noteText, stepsText } from '../output/steps.ts';
import { fields, indented, render, type Text, verbatim } from '../output/text.ts';

/** Longer lines would be hard to read, even in a file or on a wide terminal. */
const WIDTH = 100;
const INDENT = 3;

export function planText(plan: RestorePlan): Text {
  return narrow([
    fields(summaryOf(plan)),
    plan.warnings.length > 0 && '',
    plan.warnings.map((sentence) => `warning: ${sentence}`),
    '',
    stepsText(plan.steps),
    etcdutlText(plan),
    'Not in any snapshot:',
    plan.notInSnapshot.map(({ what, where }) => hanging(`- ${what} (${where})`, 2)),
  ]);
}

/** Formats the first lines of a plan that omits data from the change log. */
export function leftOutHeadline({ source: { leftOut } }: RestorePlan): Text {
  if (leftOut === undefined) return undefined;
  const why =
    '--latest is the newest backup, because the change log would also replay an accident. To stop before one, give --at an earlier time.';
  return [verbatim(leftOutText(leftOut)), narrow(why), ''];
}

export function shorterText(steps: readonly Step[]): Text {
  return steps.map(({ title, commands }) =>
    commands.length === 0
      ? [narrow(`Shorter: ${title}`), '']
      : [narrow(`Shorter: ${title}:`), indented(commandsText(commands), INDENT), ''],
  );
}

export function narrow(text: Text): Text {
  return (width, edit) =>
    render(text, Math.min(width, WIDTH), edit)
      .replaceAll(/\n{3,}/gu, '\n\n')
      .trimEnd();
}

function summaryOf(plan: RestorePlan): [string, Text][] {
  const { source, platform, etcd, token, clusterId, members } = plan;
  const rows: [string, Text][] = [
    [source.kind, `${source.name}${source.cluster === undefined ? '' : ` of ${clusterText(source.cluster)}`}`],
    ['taken', takenText(source)],
    ['revision', revisionText(source)],
    [
      'size',
      [
        formatBytes(source.databaseBytes),
        ...(source.storedBytes === undefined ? [] : [`${formatBytes(source.storedBytes)} stored`]),
        ...(source.encrypted ? ['encrypted'] : []),
      ].join(', '),
    ],
    ['stored on', source.stores.map(({ name, address }) => `${name} (${address})`).join(', ') || undefined],
    ['platform', `${platform.name}: ${platform.reason}`],
    ['etcd', `${etcd.minor}: ${etcd.reason}`],
  ];
  if (members.length > 0)
    rows.push(
      ['token', `${token} (${tokenOriginOf(plan)})`],
      ['cluster ID', clusterId ?? 'derived from the saved data; every restore must name the same'],
      ['members', members.map(({ name, id, peerUrls }) => [name, id, peerUrls.join(',')].filter(Boolean).join(' '))],
    );
  rows.push(['revisions', bumpText(plan.revisions)]);
  return rows;
}

function tokenOriginOf({ tokenGenerated, tokenFrom, attempt, clusterId, members }: RestorePlan): string {
  if (tokenGenerated === true) return 'generated for this plan';
  if (tokenFrom === 'derived') return `derived from the backup, the initial cluster and attempt ${attempt}`;
  const hasSuffix = members.length > 1 && clusterId !== undefined;
  return hasSuffix ? 'as specified, with a digest of the data' : 'as specified';
}

function takenText({ time, gapMs, askedTime }: RestorePlan['source']): string | undefined {
  if (time === undefined || gapMs === undefined || askedTime === undefined) return time;
  return `${time}, ${formatDurationShort(Math.abs(gapMs))} ${gapMs < 0 ? 'after' : 'before'} the requested time (${askedTime})`;
}

function revisionText({ revision, compactRevision }: RestorePlan['source']): string | undefined {
  if (revision === undefined || compactRevision === undefined) return revision;
  return `${revision} (${BigInt(compactRevision) < 1n ? 'with full history' : `history since ${compactRevision}`})`;
}

function bumpText({ raised, by, from, to, why }: RestorePlan['revisions']): string {
  if (raised === 'no') return `not bumped: ${why}`;
  const range = from === undefined || to === undefined ? '' : `, from ${from} to ${to}`;
  return `bumped${by === undefined ? '' : ` by ${by}`}${range}: ${why}`;
}

/** Formats the instructions for hosts without etcd-warden. */
function etcdutlText({ members, jobs }: RestorePlan): Text {
  if (jobs !== undefined) return undefined;
  const others = members.filter(({ here }) => here !== true);
  const reason = others.map(({ etcdutl }) => (etcdutl.possible ? undefined : etcdutl.reason)).find((one) => one !== undefined);
  if (reason !== undefined)
    return [
      `On a host without etcd-warden, etcdutl cannot restore the member: ${reason}. Restore the member on this host, and copy its data directory.`,
      '',
    ];
  const alternatives = others.flatMap(({ name, host, etcdutl }) => (etcdutl.possible ? [{ name, host, ...etcdutl }] : []));
  if (alternatives.length === 0) return undefined;
  const hosts = alternatives.map(({ name, host }) => memberLocation(name, host));
  const { commands } = alternatives[0]!;
  // What all hosts share is printed once.
  const perHost = (items: readonly Command[]): [hosts: string, item: Command][] =>
    new Set(items.map(lineOf)).size === 1 ? [[hosts.join(', '), items[0]!]] : items.map((item, at) => [hosts[at]!, item]);
  const steps = commands.flatMap((_, index) => perHost(alternatives.map((each) => each.commands[index]!)));
  const distinctNotes = new Map(alternatives.flatMap((each) => each.notes).map((note) => [lineOf(note), note]));
  const manualSteps = [
    steps.map(([where, command], index) => [where !== steps[index - 1]?.[0] && ['', `for ${where}`], commandsText([command])]),
    '',
    Array.from(distinctNotes.values(), noteText),
  ];
  return ['On a host without etcd-warden, use etcdutl instead of `etcd-warden restore`:', indented(manualSteps, INDENT), ''];
}
