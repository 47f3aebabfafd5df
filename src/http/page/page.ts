/** Renders the complete page as text. */
import { maximum, minimum } from '../../util/arrays.ts';
import type { Verdict } from '../../doctor/types.ts';
import { count, plural } from '../../util/plural.ts';
import { clusterDetails, fact } from './cluster.ts';
import { findingList } from './findings.ts';
import { newestLabelOf, protectionOf, summarize } from './summary.ts';
import { constant, html, name, type Html } from './html.ts';
import { favicon, icon, SYMBOLS, VERDICT_LABELS } from './icons.ts';
import type { PageCluster, PageModel } from './model.ts';
import { clusterTable, type ClusterEntry } from './cluster-table.ts';
import { SCRIPT } from './script.ts';
import { STYLES } from './styles.ts';
import { ago, exactly, formatSpan } from './times.ts';

/** The Content Security Policy contains their hashes, so these elements must contain exactly this text. */
const STYLE_ELEMENT = constant(`<style>${STYLES}</style>`);
const SCRIPT_ELEMENT = constant(`<script>${SCRIPT}</script>`);

/** With up to this many clusters, all are expanded. */
const MAX_EXPANDED_CLUSTERS = 2;
const VERDICT_ORDER: readonly Verdict[] = ['bad', 'warn', 'unknown', 'ok'];

/** Above this number, clusters that are known only from the stores become table rows, except for some with problems. */
const MAX_DETAILED_CLUSTERS = 20;
const MAX_DETAILED_PROBLEMS = 10;

export function renderPage(model: PageModel): string {
  const { nowMs, version, findings, reduced, dismissed = [] } = model;
  const entries = model.clusters.map((cluster, index) => ({ cluster, id: idOf(cluster, index) }));
  const sorted = entries.toSorted((a, b) => VERDICT_ORDER.indexOf(a.cluster.verdict) - VERDICT_ORDER.indexOf(b.cluster.verdict));
  const { verdict, headline, detail } = summarize(model);
  const isShort = sorted.length <= MAX_DETAILED_CLUSTERS;
  const problems = sorted.filter(({ cluster }) => !cluster.configured && cluster.verdict !== 'ok').slice(0, MAX_DETAILED_PROBLEMS);
  const isDetailed = (each: ClusterEntry): boolean => isShort || each.cluster.configured || problems.includes(each);
  const details = ({ cluster, id }: ClusterEntry): Html => {
    const open = cluster.verdict === 'bad' || cluster.verdict === 'warn' || sorted.length <= MAX_EXPANDED_CLUSTERS;
    return clusterDetails(cluster, { nowMs, id, open });
  };
  const section = (heading: string, some: readonly ClusterEntry[]): Html | undefined => {
    if (some.length === 0) return undefined;
    const rows = some.filter((each) => !isDetailed(each));
    return html`<section>
      <h2>${heading}</h2>
      ${some.filter(isDetailed).map(details)} ${rows.length > 0 && clusterTable(rows, nowMs)}
    </section>`;
  };
  const own = sorted.filter(({ cluster }) => cluster.configured);
  const watched = sorted.filter(({ cluster }) => cluster.watched);
  const others = sorted.filter(({ cluster }) => !cluster.configured && !cluster.watched);
  const page = html`<!doctype html>
    <html lang="en">
      <head>
        <meta charset="utf-8" />
        <meta name="viewport" content="width=device-width, initial-scale=1" />
        <meta name="color-scheme" content="light dark" />
        <title>${headline} – etcd-warden</title>
        <link rel="icon" href="${favicon(verdict)}" />
        ${STYLE_ELEMENT}
      </head>
      <body>
        ${SYMBOLS}
        <header>
          <p class="brand">etcd-warden</p>
          <p class="as-of">As of ${exactly(nowMs, 'seconds')}</p>
        </header>
        <main>
          <p id="lost" role="alert" hidden></p>
          <section class="glance ${verdict}" aria-labelledby="headline">
            ${icon(verdict)}
            <div class="headline">
              <div role="status"><h1 id="headline">${headline}</h1></div>
              ${detail !== undefined && html`<p>${detail}</p>`}
            </div>
            ${summaryFacts(model)}
          </section>
          ${
            findings.length > 0 &&
            html`<section class="daemon">
              <h2>This daemon</h2>
              ${findingList(findings, 3)}
            </section>`
          }
          ${sorted.length > MAX_EXPANDED_CLUSTERS && overview(sorted, sorted.filter(isDetailed))}
          ${section(plural(own.length, 'Cluster'), own)} ${section('Watched clusters', watched)}
          ${section('Other clusters found in the stores', others)}
          ${
            dismissed.length > 0 &&
            html`<p class="note">
              Dismissed until new backups appear: ${dismissed.map((each, index) => html`${index > 0 && ', '}${name(each)}`)}.
            </p>`
          }
        </main>
        <footer>
          <p>etcd-warden ${version}. This page is read-only: use the command line to make changes.</p>
          ${reduced && html`<p>Member names, errors and the timeline are hidden, because this address is exposed to the network. <code>http.details: always</code> shows them.</p>`}
        </footer>
        ${SCRIPT_ELEMENT}
      </body>
    </html> `;
  return page.markup;
}

/** Returns an ID that is stable across refreshes and usable in a link. Names in a store can contain characters that IDs cannot. */
function idOf({ name }: PageCluster, index: number): string {
  return /^[a-z0-9-]+$/.test(name) ? `cluster-${name}` : `cluster.${index}`;
}

/** With several clusters, shows the worst value ("up to", "at least"). */
function summaryFacts({ clusters: all, nowMs }: PageModel): Html | undefined {
  const clusters = all.filter(({ backupsOff }) => backupsOff !== true);
  // The backups of a cluster that has no schedule here may be of any age.
  const monitored = clusters.filter((cluster) => cluster.configured || cluster.watched);
  const evaluated = monitored.length > 0 ? monitored : clusters;
  const known = evaluated.filter(({ backups }) => backups.newestMs !== undefined);
  if (known.length === 0) return undefined;
  const several = known.length > 1;
  const oldest = worstOf(known, ({ backups }) => backups.newestMs, minimum)!;
  const reach = worstOf(known, ({ backups }) => backups.oldestMs, maximum);
  const broken = evaluated.filter((cluster) => ['exposed', 'unlisted'].includes(protectionOf(cluster, nowMs)));
  const since = worstOf(broken.length > 0 ? broken : evaluated, ({ sinceMs }) => sinceMs, broken.length > 0 ? minimum : maximum);
  const drilled = evaluated.every(({ backups }) => backups.drilledMs !== undefined && backups.isDrillOffline !== true)
    ? worstOf(evaluated, ({ backups }) => backups.drilledMs, minimum)
    : undefined;
  const newest = newestLabelOf(known);
  const isDoubtful = broken.length === 0 && evaluated.some(({ findings }) => findings.some(({ isShortfall }) => isShortfall));
  return html`<dl>
    ${several ? fact(`${newest} backups`, html`up to ${formatSpan(nowMs - oldest)} old`, exactly(oldest)) : fact(`${newest} backup`, ago(oldest, nowMs), exactly(oldest))}
    ${since !== undefined && !isDoubtful && fact(broken.length > 0 ? 'Unprotected for' : 'Protected for', formatSpan(nowMs - since), html`since ${exactly(since)}`)}
    ${reach !== undefined && fact('Backup history', html`${several && 'at least '}${formatSpan(nowMs - reach)}`, exactly(reach))}
    ${drilled !== undefined && fact(several ? 'Restore drills' : 'Last restore drill', several ? html`up to ${formatSpan(nowMs - drilled)} old` : ago(drilled, nowMs), exactly(drilled))}
  </dl>`;
}

function worstOf(
  clusters: readonly PageCluster[],
  timeOf: (cluster: PageCluster) => number | undefined,
  choose: (values: readonly number[]) => number,
): number | undefined {
  const times = clusters.flatMap((cluster) => timeOf(cluster) ?? []);
  return times.length === 0 ? undefined : choose(times);
}

/** @param linked the clusters that have a details section */
function overview(sorted: readonly ClusterEntry[], linked: readonly ClusterEntry[]): Html {
  const tallies = VERDICT_ORDER.flatMap((verdict) => {
    const number = sorted.filter(({ cluster }) => cluster.verdict === verdict).length;
    return number === 0 ? [] : [`${number} ${VERDICT_LABELS[verdict]}`];
  });
  return html`<nav aria-label="Clusters">
    <p>${count(sorted.length, 'cluster')}: ${tallies.join(', ')}</p>
    <ul>
      ${linked.map(
        ({ id, cluster }) =>
          html`<li>
            <a class="${cluster.verdict}" href="#${id}.body"
              >${icon(cluster.verdict)}${name(cluster.name)}<span class="hidden">: ${VERDICT_LABELS[cluster.verdict]}</span></a
            >
          </li>`,
      )}
    </ul>
  </nav>`;
}
