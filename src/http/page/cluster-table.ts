/** Renders clusters as table rows, for a page with hundreds of clusters. */
import { maximum } from '../../util/arrays.ts';
import { formatBytes } from '../../util/units.ts';
import { findingTextOf } from '../../telemetry/findings/findings.ts';
import { html, type Html, name, tableContent } from './html.ts';
import { icon, VERDICT_LABELS } from './icons.ts';
import type { PageCluster } from './model.ts';
import { ago, formatSpan } from './times.ts';

export interface ClusterEntry {
  /** The ID is unique on the page and stable across refreshes. */
  readonly id: string;
  readonly cluster: PageCluster;
}

export function clusterTable(entries: readonly ClusterEntry[], nowMs: number): Html {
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
