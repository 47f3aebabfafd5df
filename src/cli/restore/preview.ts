/** Formats what a restore would undo, as text and JSON. */
import { CONTENT_ERROR_CODES } from '../../boltdb/errors.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { count, listText } from '../../util/words.ts';
import { formatDurationShort } from '../../util/units.ts';
import { displayKey } from '../../inspect/display/text.ts';
import { command as shellCommand } from '../../restore/plan/step.ts';
import { type PreviewOptions, runPreview } from '../../restore/flows/preview.ts';
import type { RestoreInputs, RestoreOptions } from '../../restore/prepare/prepare.ts';
import type { NewerRestorePoint } from '../../restore/preview/newer-restore-points.ts';
import type { ComparedPart, Preview, CurrentData } from '../../restore/preview/preview.ts';
import { RESTORE_EFFECTS, type RestoreEffect, type Group, type VolatileObjects } from '../../restore/preview/tally.ts';
import { hintLine, indented, render, type Text, verbatim } from '../output/text.ts';
import { type Column, table } from '../output/table.ts';
import type { RestoreInvocation } from './flags.ts';
import { givenFlags } from '../../suggest/given-flags.ts';
import { narrow } from './plan-text.ts';
import { type CommandResult, durationOption, numberOption, type Invocation } from '../command.ts';
import { nullable } from '../../util/values.ts';
import { loginsText } from '../output/loss.ts';
import { printNote } from '../output/terminal.ts';
import type { RestoreCall } from './call.ts';
import { previewDisk } from './candidates-report.ts';

/** `names` shows all groups with object names. `summary` shows the largest groups, for a plan. `brief` shows fewer, for one screen. */
type Detail = 'names' | 'summary' | 'brief';

/** Builds a `restore` command from these arguments that reads the same stores. */
type Command = (args: readonly string[]) => string;

/** The comparison in a plan has a shorter timeout, because the user is waiting for the steps. */
const PREVIEW_TIMEOUT_MS = { names: 60_000, summary: 20_000 };
const DEFAULT_NAME_LIMIT = 10;

export async function printPreview({ invocation, settings, inputs, pods }: RestoreCall, given: RestoreOptions): Promise<CommandResult> {
  const { context, output } = invocation;
  const options = pods?.podRestoreFor(given).restoreOptions ?? given;
  if ('member' in options.source)
    return previewDisk({ dataDir: options.source.member.path, walDir: options.source.member.walDir }, context.signal);
  const note = (text: string): void => printNote(output, text);
  const preview = await runPreview(options, inputs, { ...previewOptionsOf('names', invocation, settings), note }, context);
  const { json, ...result } = previewResult('names', invocation, preview, inputs);
  return { ...result, json: { outcome: 'previewed', ...json } };
}

export function previewOptionsOf(
  detail: Exclude<Detail, 'brief'>,
  invocation: RestoreInvocation,
  settings: ClusterConfig | undefined,
): PreviewOptions {
  const limit = numberOption(invocation, 'limit', 0) ?? DEFAULT_NAME_LIMIT;
  return {
    keyPrefix: settings?.keyPrefix,
    names: detail === 'summary' ? 0 : invocation.options.full === true ? Infinity : limit,
    timeoutMs: durationOption(invocation, 'timeout') ?? PREVIEW_TIMEOUT_MS[detail],
  };
}

export function previewResult(
  detail: Detail,
  { options }: Invocation,
  preview: Preview,
  inputs: RestoreInputs,
): { readonly exitCode: number; readonly json: Record<string, unknown>; readonly text: Text } {
  const given = { directory: process.cwd(), stores: inputs.stores };
  const flags = (['call', 'store', 'cluster'] as const).flatMap((scope) => givenFlags(options, scope, undefined, given));
  const command: Command = (args) => shellCommand('etcd-warden', 'restore', ...args, ...flags, '--preview');
  const { compared, error } = preview;
  return {
    exitCode: compared === undefined ? 1 : error === undefined ? 0 : 3,
    json: previewJson(preview, command),
    text: narrow(previewText(preview, detail, command)),
  };
}

const MAX_ROWS = { names: Infinity, summary: 15, brief: 3 };

const VOLATILE_LABELS: Readonly<Record<VolatileObjects['what'], readonly [one: string, several: string]>> = {
  events: ['event', 'events'],
  leases: ['lease', 'leases'],
  'node-status': ['node status', 'node statuses'],
  'expiring-keys': ['expiring key', 'expiring keys'],
  compactions: ['compaction marker', 'compaction markers'],
};

export function previewText(preview: Preview, detail: Detail, command: Command): Text {
  const { compared, newer } = preview;
  return [
    headline(preview, detail),
    // A plan and a recovery have a row of their own for them.
    detail === 'names' && preview.logins !== undefined && ['', loginsText(preview.logins)],
    compared !== undefined && [
      partText(compared.part, preview),
      detail === 'brief'
        ? compared.groups.length > 0 && [
            groupsText(compared.groups, detail),
            compared.groups.some(({ outside }) => outside) && OUTSIDE_WARNING,
          ]
        : [compared.groups.length > 0 && ['', groupsText(compared.groups, detail), '', LEGEND], volatileText(compared.restless)],
    ],
    newer.length > 0 && ['', 'Newer data that you could restore instead:', '', newer.map((each) => newerText(each, command))],
  ];
}

const OUTSIDE_WARNING = 'warning: the disks and hosts of these volumes and nodes are not rolled back';

const LEGEND =
  'GONE: exists now, but not after the restore. BACK: was deleted and will reappear. CHANGED: was modified and will revert to its older state. Volumes and nodes are listed first, because disks and hosts outside etcd are not rolled back with it.';

function headline({ ageMs, time, compared, logins, error }: Preview, detail: Detail): Text {
  const age = formatDurationShort(ageMs);
  const data = time === undefined ? `The file was written ${age} ago` : `The data is ${age} old${detail === 'brief' ? '' : ` (${time})`}`;
  if (compared === undefined) {
    const { message, hint } = error ?? {};
    const why = `${data}. ${logins === undefined ? 'Nothing' : 'No key'} could be compared, because ${message}.`;
    const other = 'Use --data-dir to specify the data directory of a stopped member on this host';
    const isDamage = error !== undefined && CONTENT_ERROR_CODES.has(error.code);
    const instead = !isDamage && `${other}, and compare with that directory instead.`;
    // A hint can be a command, which must not be wrapped.
    if (hint !== undefined) return [why, (width, edit) => render(verbatim(edit(hintLine(hint))), width), instead];
    return `${why} ${other}. If the cluster runs at a different address, set it in the configuration file or with --endpoints.`;
  }
  const effects = effectsText(compared.groups);
  const current = currentDataText(compared.with);
  const noEffect = logins === undefined ? 'undo nothing' : 'change no key';
  if (compared.part === undefined) return `${data}. The restore would ${effects ?? noEffect}, compared with ${current}.`;
  const unfinished = `${data}. The comparison with ${current} did not finish`;
  if (effects === undefined) return `${unfinished}, so the effect of the restore is unknown.`;
  return `${unfinished}. The restore would at least ${effects}.`;
}

const EFFECT_VERBS = [
  ['back', 'bring back'],
  ['changed', 'revert'],
  ['gone', 'remove'],
] as const;

function effectsText(groups: readonly Group[]): string | undefined {
  const effects = EFFECT_VERBS.flatMap(([effect, verb]) => {
    const keys = groups.reduce((sum, group) => sum + group[effect], 0);
    return keys === 0 ? [] : `${verb} ${count(keys, 'key')}`;
  });
  return effects.length === 0 ? undefined : listText(effects);
}

function currentDataText({ kind, name, revision, quorum, sameHistory, refusal }: CurrentData): string {
  const notes = [
    ...(refusal === undefined ? [] : [refusal]),
    ...(kind === 'cluster' && !quorum ? ['it has no quorum, so its newest changes may be missing'] : []),
    ...(sameHistory ? [] : ['values were compared, because its history may differ from that of the backup']),
  ];
  const what = kind === 'cluster' ? 'the running cluster' : `${name} on this host`;
  return `${what} at revision ${revision}${notes.length === 0 ? '' : ` (${notes.join('; ')})`}`;
}

function partText(part: ComparedPart | undefined, { error }: Preview): Text {
  if (part === undefined) return undefined;
  const done = [
    ...(part.volumesAndNodes ? ['volumes and nodes'] : []),
    ...(part.before === undefined ? [] : [`the keys before ${displayKey(part.before)}`]),
  ];
  const compared = done.length === 0 ? 'only some volumes and nodes' : `only ${done.join(', and ')}`;
  const advice = error?.code === 'timeout' ? '. Use `restore --preview` with --timeout to allow more time' : '';
  return `warning: ${compared} were compared, because ${error?.message}${advice}`;
}

function groupsText(groups: readonly Group[], detail: Detail): Text {
  const shown = groups.slice(0, Math.max(MAX_ROWS[detail], groups.filter(({ outside }) => outside).length));
  const omitted = groups.length - shown.length;
  return [
    table(COLUMNS, shown),
    omitted > 0 && `(${count(omitted, 'smaller row')}: see \`restore --preview\`)`,
    detail === 'names' &&
      groups.map((group) => [
        '',
        titleOf(group),
        indented(
          RESTORE_EFFECTS.map((effect) => namesText(group, effect)),
          2,
        ),
      ]),
  ];
}

const COLUMNS: readonly Column<Group>[] = [
  { title: 'GONE', type: 'number', value: 'gone' },
  { title: 'BACK', type: 'number', value: 'back' },
  { title: 'CHANGED', type: 'number', value: 'changed' },
  { title: 'NAMESPACE', value: 'namespace' },
  { title: 'KIND', wrap: true, value: kindText },
];

export function kindText({ kind, resource, prefix }: Group): string {
  if (prefix === undefined) return kind ?? resource ?? '';
  return prefix.length === 0 ? '(other keys)' : displayKey(prefix);
}

function titleOf(group: Group): string {
  return `${kindText(group)}${group.namespace === undefined ? '' : ` in ${group.namespace}`}`;
}

function namesText({ names, ...counts }: Group, effect: RestoreEffect): Text {
  const shown = names[effect];
  const omitted = counts[effect] - shown.length;
  return [
    shown.map((name) => `${effect.padEnd(9)}${displayKey(name)}`),
    omitted > 0 && `${effect.padEnd(9)}(${omitted} more: use --limit or --full)`,
  ];
}

export function volatileText(volatile: readonly VolatileObjects[]): Text {
  if (volatile.length === 0) return undefined;
  const all = volatile.map(({ what, count: number }) => count(number, ...VOLATILE_LABELS[what]));
  return `Not counted, because they change constantly: ${all.join(', ')}.`;
}

function newerText({ kind, time, revision, args }: NewerRestorePoint, command: Command): Text {
  return verbatim(`    ${command(args)}   # ${kind === 'backup' ? 'backup' : 'change log'} as of ${time}, revision ${revision}`);
}

function previewJson({ compared, newer, error, logins, ...age }: Preview, command: Command): Record<string, unknown> {
  return {
    ...nullable(age),
    compared: compared === undefined ? null : comparedJson(compared),
    logins: logins ?? null,
    ...(error === undefined ? {} : { error }),
    newer: newer.map(({ args, ...each }) => ({ ...each, command: command(args) })),
  };
}

function comparedJson(compared: NonNullable<Preview['compared']>): Record<string, unknown> {
  const { groups, restless: volatile, counts, part } = compared;
  const { refusal: _refusal, ...currentData } = compared.with;
  return {
    with: currentData,
    complete: part === undefined,
    same: counts.same,
    groups: groups.map(({ kind, resource, namespace, prefix, gone, back, changed, names }) => ({
      ...nullable({ kind, resource, namespace, prefix: prefix && displayKey(prefix) }),
      gone,
      back,
      changed,
      names: Object.fromEntries(RESTORE_EFFECTS.map((effect) => [effect, names[effect].map((name) => displayKey(name))])),
    })),
    restless: volatile,
  };
}
