/** Renders the last 90 days of backups, as a chart and as text. */
import { gapCauseText } from '../../runs/gap-text.ts';
import type { Gap } from '../../runs/gaps.ts';
import { count, plural } from '../../util/words.ts';
import { exactly, formatDay, formatSpan, html, type Html } from './html.ts';
import type { PageCluster, PageDay } from './model.ts';

const HEIGHT = 40;
const COLUMN = 10;

/** The marks differ in height and position as well as in color. */
type Kind = 'proved' | 'plain' | 'gap' | 'faulty' | 'none' | 'unread';
type Mark = Kind | 'ok' | 'failed';
/** Each path starts at the upper left corner of its bar. */
const SHAPES: Readonly<Record<Mark, string>> = {
  proved: '10h8v30h-8z',
  plain: '21h8v19h-8z',
  gap: '10h8v9h-8zm0 21h8v9h-8z',
  faulty: '30h8v10h-8z',
  none: '38h8v2h-8z',
  unread: '10h8v30h-8z',
  ok: '3h8v4h-8z',
  failed: '0h8v3h-8zm0 5h8v3h-8z',
};
const LEGEND: Readonly<Record<Mark, string>> = {
  proved: 'backup, confirmed by a member',
  plain: 'backup',
  gap: 'gap in the backups',
  faulty: 'partial or damaged',
  none: 'no backup',
  unread: 'unknown',
  ok: 'restore drill',
  failed: 'failed restore drill',
};

/** These marks are drawn above the bars. The legend centers them vertically. */
const ABOVE = { ok: true, failed: true };
const MARKS = Object.keys(LEGEND) as Mark[];

export function timeline(days: readonly PageDay[], id: string): Html | undefined {
  const [first] = days;
  if (first === undefined) return undefined;
  const width = days.length * COLUMN;
  const shown = new Set<Mark>(days.flatMap((day) => [kindOf(day), day.drill ?? kindOf(day)]));
  const third = Math.round(days.length / 3);
  return html`<figure class="timeline">
    <svg viewBox="0 0 ${width} ${HEIGHT}" preserveAspectRatio="none" role="img" aria-label="Backups by day" aria-describedby="${id}">
      ${shapes(days)}
    </svg>
    <div class="axis" aria-hidden="true">
      ${[0, third, 2 * third].map((at) => days[at] && html`<span>${formatDay(days[at].startMs)}</span>`)}<span>today</span>
    </div>
    <figcaption id="${id}">${describe(days)}</figcaption>
    <ul class="legend" aria-hidden="true">
      ${MARKS.filter((mark) => shown.has(mark)).map((mark) => html`<li><svg viewBox="0 ${mark in ABOVE ? -10 : 10} 8 30" preserveAspectRatio="none">${markOf(mark, [0])}</svg>${LEGEND[mark]}</li>`)}
    </ul>
  </figure>`;
}

/** Adjacent days that look the same are merged into one group, which keeps a page with many clusters small. */
function shapes(days: readonly PageDay[]): Html[] {
  const runs: PageDay[][] = [];
  for (const day of days) {
    const [before] = runs.at(-1) ?? [];
    if (before !== undefined && kindOf(before) === kindOf(day) && before.drill === day.drill) runs.at(-1)!.push(day);
    else runs.push([day]);
  }
  let index = 0;
  return runs.map((run) => {
    const columns = run.map((_, offset) => (index + offset) * COLUMN + 1);
    index += run.length;
    return html`<g><title>${titleOf(run)}</title>${markOf(kindOf(run[0]!), columns)}${markOf(run[0]!.drill, columns)}</g>`;
  });
}

function titleOf(run: readonly PageDay[]): string {
  const first = run[0]!;
  const sum = (field: 'backups' | 'faulty' | 'proved'): number => run.reduce((total, day) => total + day[field], 0);
  const [backups, faulty, proved] = [sum('backups'), sum('faulty'), sum('proved')];
  const facts = [
    (backups === 0 || first.hasGap) && LEGEND[kindOf(first)],
    backups > 0 && count(backups, 'backup'),
    faulty > 0 && `${faulty} partial or damaged`,
    proved > 0 && `${proved} confirmed`,
    first.drill && (first.drill === 'ok' ? 'restore drill' : 'failed restore drill'),
  ];
  return `${datesSpanOf(run)}: ${facts.filter(Boolean).join(', ')}`;
}

function datesSpanOf(run: readonly PageDay[]): string {
  return [...new Set([run[0]!, run.at(-1)!])].map(({ startMs }) => formatDay(startMs)).join(' to ');
}

function kindOf({ backups, faulty, proved, isUnknown, hasGap }: PageDay): Kind {
  if (hasGap) return 'gap';
  if (backups === 0) return isUnknown ? 'unread' : 'none';
  if (faulty > 0) return 'faulty';
  return proved > 0 ? 'proved' : 'plain';
}

/** @param columns the x coordinates where the bars start */
function markOf(kind: Mark | undefined, columns: readonly number[]): Html | undefined {
  if (kind === undefined) return undefined;
  const bar = SHAPES[kind];
  return html`<path class="${kind}" d="${columns.map((x) => `M${x} ${bar}`).join('')}" />`;
}

/** Describes the chart in text, for screen readers and to give exact values. */
export function describe(days: readonly PageDay[]): string {
  const kept = days.filter(({ backups }) => backups > 0);
  const sentences =
    kept.length === 0
      ? [`No backup is known from the last ${days.length} days.`]
      : [
          `${kept.length === days.length ? 'All of' : `${kept.length} of`} the last ${days.length} days ${plural(kept.length, 'has', 'have')} a backup.`,
        ];
  const unknown = days.filter(({ isUnknown }) => isUnknown).length;
  if (unknown > 0)
    sentences.push(
      `${count(unknown, 'day')} ${plural(unknown, 'is', 'are')} unknown: the record of runs does not cover ${plural(unknown, 'it', 'them')}, or was not read yet.`,
    );
  const gaps = days.filter(({ hasGap }) => hasGap);
  if (gaps.length > 0) sentences.push(`With a gap: ${datesOf(gaps)}.`);
  const faulty = days.filter((day) => day.faulty > 0);
  if (faulty.length > 0) sentences.push(`Partial or damaged: ${datesOf(faulty)}.`);
  const failed = days.filter(({ drill }) => drill === 'failed');
  const passed = days.filter(({ drill }) => drill === 'ok');
  if (passed.length > 0) sentences.push(`Successful restore drills: ${datesOf(passed)}.`);
  if (failed.length > 0) sentences.push(`Failed restore drills: ${datesOf(failed)}.`);
  return sentences.join(' ');
}

/** Lists the latest gaps, newest first. */
export function gapList({ days, gaps }: PageCluster['backups']): Html | undefined {
  if (days.length === 0) return undefined;
  const { recent = [], isComplete = false } = gaps ?? {};
  const doubt =
    !isComplete &&
    html`<p class="note">
      The record of runs was not read completely, so gaps may be missing. <code>etcd-warden report</code> lists them.
    </p>`;
  if (recent.length === 0) return html`${doubt}`;
  return html`<div class="gaps">
    <h5>Recent gaps</h5>
    <ul>
      ${recent.toReversed().map(gapItem)}
    </ul>
    ${doubt}
  </div>`;
}

function gapItem(gap: Gap): Html {
  const from = exactly(Date.parse(gap.from));
  const times = gap.ongoing ? html`Since ${from}` : html`${from} to ${exactly(Date.parse(gap.to))}, ${formatSpan(gap.durationMs)}`;
  return html`<li>${times}: ${gapCauseText(gap)}</li>`;
}

function datesOf(days: readonly PageDay[]): string {
  const last = days.slice(-4).map(({ startMs }) => formatDay(startMs));
  return days.length > last.length ? `${days.length} days, most recently ${last.at(-1)}` : last.join(', ');
}
