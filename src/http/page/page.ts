/** Renders the status page, and serves it at `GET /`. */
import { createHash } from 'node:crypto';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import type { Verdict } from '../../doctor/types.ts';
import { findingTextOf } from '../../telemetry/findings/findings.ts';
import { maximum, minimum } from '../../util/values.ts';
import { count, plural } from '../../util/words.ts';
import { formatBytes, MINUTE_MS } from '../../util/units.ts';
import type { Request } from '../listener.ts';
import type { HttpResponse } from '../response.ts';
import { clusterDetails, fact } from './cluster.ts';
import { problemList } from './findings.ts';
import {
  ago,
  constant,
  exactly,
  favicon,
  formatSpan,
  html,
  type Html,
  icon,
  name,
  prose,
  SYMBOLS,
  tableContent,
  VERDICT_LABELS,
} from './html.ts';
import type { PageCluster, PageModel } from './model.ts';
import { SCRIPT } from './script.ts';
import { STYLES } from './styles.ts';
import { newestLabelOf, problemsBeside, summarize } from './summary.ts';

export interface RenderedPage {
  readonly plain: Buffer;
  readonly zipped: Buffer;
}

/** Higher levels take twice as long and barely reduce the size. */
const GZIP_LEVEL = 4;

export async function render(model: PageModel): Promise<RenderedPage> {
  const plain = Buffer.from(renderPage(model));
  return { plain, zipped: await promisify(gzip)(plain, { level: GZIP_LEVEL }) };
}

export function pageResponse({ plain, zipped }: RenderedPage, { headers }: Pick<Request, 'headers'>): HttpResponse {
  const useGzip = acceptsGzip(headers['accept-encoding']);
  return {
    status: 200,
    contentType: 'text/html; charset=utf-8',
    body: useGzip ? zipped : plain,
    headers: { ...SECURITY_HEADERS, Vary: 'Accept-Encoding', ...(useGzip ? { 'Content-Encoding': 'gzip' } : {}) },
  };
}

function acceptsGzip(header: string | string[] = ''): boolean {
  return /(?:^|[,\s])(?:x-)?gzip\s*(?:$|,|;(?!\s*q=0(?:\.0*)?\s*(?:$|,)))/i.test(String(header));
}

/** The page cannot load resources, send data or be framed. Its script may only fetch from the same origin. */
const SECURITY_HEADERS: Readonly<Record<string, string>> = {
  'Content-Security-Policy': [
    "default-src 'none'",
    `style-src '${hashOf(STYLES)}'`,
    `script-src '${hashOf(SCRIPT)}'`,
    "connect-src 'self'",
    'img-src data:',
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
  ].join('; '),
  'Referrer-Policy': 'no-referrer',
  'Cross-Origin-Resource-Policy': 'same-origin',
};

function hashOf(text: string): string {
  return `sha256-${createHash('sha256').update(text).digest('base64')}`;
}

/** The Content Security Policy contains their hashes, so these elements must contain exactly this text. */
const STYLE_ELEMENT = constant(`<style>${STYLES}</style>`);
const SCRIPT_ELEMENT = constant(`<script>${SCRIPT}</script>`);

const MAX_EXPANDED_CLUSTERS = 2;
const VERDICT_ORDER: readonly Verdict[] = ['bad', 'warn', 'unknown', 'ok'];

/** Above this number, clusters that are known only from the stores become table rows, except for some with problems. */
const MAX_DETAILED_CLUSTERS = 20;
const MAX_DETAILED_PROBLEMS = 10;

export function renderPage(model: PageModel): string {
  const { nowMs, version, findings, reduced, runbookUrl, dismissed = [] } = model;
  const entries = model.clusters.map((cluster, index) => ({ cluster, id: idOf(cluster, index) }));
  const sorted = entries.toSorted((a, b) => VERDICT_ORDER.indexOf(a.cluster.verdict) - VERDICT_ORDER.indexOf(b.cluster.verdict));
  const { verdict, headline, detail, lead } = summarize(model);
  const ofDaemon = problemsBeside(lead, findings);
  const isShort = sorted.length <= MAX_DETAILED_CLUSTERS;
  const problems = sorted.filter(({ cluster }) => !cluster.configured && cluster.verdict !== 'ok').slice(0, MAX_DETAILED_PROBLEMS);
  const isDetailed = (each: ClusterEntry): boolean => isShort || each.cluster.configured || problems.includes(each);
  const details = ({ cluster, id }: ClusterEntry): Html => {
    const open = cluster.verdict === 'bad' || cluster.verdict === 'warn' || sorted.length <= MAX_EXPANDED_CLUSTERS;
    return clusterDetails(cluster, { nowMs, runbookUrl, id, open, lead, isAlone: sorted.length === 1 });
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
          <section class="glance ${verdict}" aria-labelledby="headline">
            ${icon(verdict)}
            <div class="headline">
              <div role="status"><h1 id="headline">${headline}</h1></div>
              <p id="detail">${detail !== undefined && prose(detail, runbookUrl)}</p>
            </div>
            ${summaryFacts(model)}
          </section>
          ${lead !== undefined && html`<div class="lead" id="lead">${problemList([lead.problem], { id: 'lead', runbookUrl, level: lead.isNamed ? undefined : 2 })}</div>`}
          ${
            ofDaemon.length > 0 &&
            html`<section class="daemon">
              <h2>This daemon</h2>
              ${problemList(ofDaemon, { id: 'daemon', runbookUrl, level: 3 })}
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
  const broken = evaluated.filter(({ protection }) => protection === 'exposed');
  const timed = broken.length > 0 ? broken : evaluated;
  // A cluster without a time has just changed its state.
  const isTimed = timed.every(({ sinceMs, configured, watched }) => sinceMs !== undefined || !(configured || watched));
  const since = isTimed ? worstOf(timed, ({ sinceMs }) => sinceMs, broken.length > 0 ? minimum : maximum) : undefined;
  const drilled = evaluated.every(({ backups }) => backups.drilledMs !== undefined && backups.isDrillOffline !== true)
    ? worstOf(evaluated, ({ backups }) => backups.drilledMs, minimum)
    : undefined;
  const newest = newestLabelOf(known);
  const isDoubtful = broken.length === 0 && evaluated.some(({ protection }) => protection === 'limited');
  return html`<dl>
    ${several ? fact(`${newest} backups`, upTo(nowMs - oldest), exactly(oldest)) : fact(`${newest} backup`, ago(oldest, nowMs), exactly(oldest))}
    ${since !== undefined && !isDoubtful && fact(broken.length > 0 ? 'Unprotected for' : 'Protected for', formatSpan(nowMs - since), html`since ${exactly(since)}`)}
    ${reach !== undefined && fact('Backup history', several ? atLeast(nowMs - reach) : formatSpan(nowMs - reach), exactly(reach))}
    ${drilled !== undefined && fact(several ? 'Restore drills' : 'Last restore drill', several ? upTo(nowMs - drilled) : ago(drilled, nowMs), exactly(drilled))}
  </dl>`;
}

/** `< 1 min` is an upper bound already. */
function upTo(ageMs: number): string {
  return `${ageMs < MINUTE_MS ? '' : 'up to '}${formatSpan(ageMs)} old`;
}

function atLeast(spanMs: number): string {
  return `${spanMs < MINUTE_MS ? '' : 'at least '}${formatSpan(spanMs)}`;
}

function worstOf(
  clusters: readonly PageCluster[],
  timeOf: (cluster: PageCluster) => number | undefined,
  choose: (values: readonly number[]) => number,
): number | undefined {
  const times = clusters.flatMap((cluster) => timeOf(cluster) ?? []);
  return times.length === 0 ? undefined : choose(times);
}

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

// Renders clusters as table rows, for a page with hundreds of clusters.

interface ClusterEntry {
  /** The ID is unique on the page and stable across refreshes. */
  readonly id: string;
  readonly cluster: PageCluster;
}

function clusterTable(entries: readonly ClusterEntry[], nowMs: number): Html {
  const titles = ['Cluster', 'Newest backup', 'Too old after', 'Backups', 'Size', 'Verified', 'Restore drill'];
  const rows = entries.map((each) => row(each, nowMs));
  return html`<table class="many">
    ${tableContent(titles, rows)}
  </table>`;
}

function row({ id, cluster }: ClusterEntry, nowMs: number): Html {
  const { verdict, findings, backups, stores } = cluster;
  const { newestMs, maxAgeMs, verifiedMs, drilledMs, complete, partial, damaged } = backups;
  const [worst] = findings;
  const at = (ms: number | undefined): Html | string => (ms === undefined ? 'never' : ago(ms, nowMs));
  // One store may have fewer backups than another.
  const bytes = maximum([0, ...stores.map((store) => store.bytes)]);
  return html`<tr id="${id}">
    <th scope="row">
      ${icon(verdict)}${name(cluster.name)}<span class="hidden">: ${VERDICT_LABELS[verdict]}</span
      >${worst !== undefined && html`<small class="problem">${findingTextOf(worst).title}</small>`}
    </th>
    <td>${newestMs === undefined ? 'none' : ago(newestMs, nowMs)}</td>
    <td>${maxAgeMs === undefined ? '–' : formatSpan(maxAgeMs)}</td>
    <td>${complete + partial + damaged}</td>
    <td>${formatBytes(bytes)}</td>
    <td>${at(verifiedMs)}</td>
    <td>${at(drilledMs)}${backups.isDrillOffline === true && ', offline'}</td>
  </tr>`;
}
