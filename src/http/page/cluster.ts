/** Renders one cluster: a summary row with its state, and the details below it. */
import { isOutage } from '../../doctor/assessment/outage.ts';
import type { Finding, Verdict } from '../../doctor/types.ts';
import { capitalize, count, listText, plural, times } from '../../util/words.ts';
import { formatBytes } from '../../util/units.ts';
import { problemList } from './findings.ts';
import { ago, type Content, exactly, formatSpan, html, type Html, icon, name, prose, tableContent, VERDICT_LABELS } from './html.ts';
import type { PageCluster, PageEtcd, PageJob, PageMember } from './model.ts';
import { isUnlisted, type Lead, newestLabelOf, problemsBeside, uncheckedText } from './summary.ts';
import { gapList, timeline } from './timeline.ts';

export interface ClusterRenderOptions {
  readonly nowMs: number;
  readonly runbookUrl: string | undefined;
  /** The ID is unique on the page and stable across refreshes. */
  readonly id: string;
  readonly open: boolean;
  readonly lead: Lead | undefined;
  /** The page has no other cluster, so the banner has the times of its backups. */
  readonly isAlone: boolean;
}

export function clusterDetails(cluster: PageCluster, options: ClusterRenderOptions): Html {
  const { nowMs, runbookUrl, id, open, lead, isAlone } = options;
  const { verdict, findings, running, stores, etcd, configured } = cluster;
  return html`<details class="cluster" id="${id}" data-verdict="${verdict}" ${open && html` open`}>
    <summary>
      ${icon(verdict)}
      <h3>${name(cluster.name)} <span class="verdict ${verdict}">${VERDICT_LABELS[verdict]}</span></h3>
      ${keyFacts(cluster, nowMs)}
    </summary>
    <div class="body" id="${id}.body">
      ${!isAlone && lead?.clusters.includes(cluster) === true && html`<p class="note"><a href="#lead">The cause and the next step are at the top.</a></p>`}
      ${problemList(problemsBeside(lead, findings, cluster), { id, runbookUrl, level: 4 })} ${uncheckedNote(cluster, options)}
      ${
        running.length > 0 &&
        html`<ul class="jobs">
          ${running.map((job, index) => jobItem(job, `${id}.job${index}`, nowMs))}
        </ul>`
      }
      ${cluster.backupsOff !== true && backupSection(cluster, options)}
      <div class="columns">
        <div>${stores.length > 0 && storeTable(cluster, options)}${etcd?.quota && quotaSection(etcd.quota, nowMs)}</div>
        ${etcd !== undefined && memberSection(etcd, findings)}${
          etcd === undefined &&
          configured &&
          !findings.some(isOutage) &&
          html`<section>
            <h4>etcd</h4>
            <p>No member has responded yet.</p>
          </section>`
        }
      </div>
      ${footnote(cluster, nowMs)}
    </div>
  </details>`;
}

/** These facts are also shown while the details are collapsed. */
function keyFacts(cluster: PageCluster, nowMs: number): Html {
  const { backups, etcd } = cluster;
  const { newestMs, oldestMs, nextMs } = backups;
  const share = etcd?.quota?.bytes === undefined ? undefined : etcd.quota.usedBytes / etcd.quota.bytes;
  return html`<ul class="key">
    <li>${newestMs === undefined ? noBackupText(cluster) : html`backup ${ago(newestMs, nowMs)}`}</li>
    ${nextMs !== undefined && html`<li class="next">next ${ago(nextMs, nowMs)}</li>`}
    ${oldestMs !== undefined && html`<li>history: ${formatSpan(nowMs - oldestMs)}</li>`}${share !== undefined && html`<li>${percent(share)} of ${etcd?.quota?.isAssumed === true ? 'assumed quota' : 'quota'}</li>`}
  </ul>`;
}

function noBackupText(cluster: PageCluster): string {
  if (cluster.backupsOff === true) return 'backups are off';
  if (cluster.listing === true) return 'listing backups';
  if (isUnlisted(cluster)) return 'backups unknown';
  return cluster.backups.partial > 0 ? 'no complete backup' : 'no backup';
}

/** Without etcd, these checks are one more consequence. */
function uncheckedNote(
  { unchecked = [], findings, nextDoctorRunMs }: PageCluster,
  { id, nowMs, runbookUrl }: ClusterRenderOptions,
): Content {
  if (unchecked.length === 0 || findings.some(isOutage)) return undefined;
  const text = uncheckedText(
    unchecked.map(({ check }) => check),
    nextDoctorRunMs,
    nowMs,
  );
  const reasons = unchecked.flatMap(({ check, gaps }) => gaps.map((gap) => html`<li>${capitalize(check)}: ${prose(gap, runbookUrl)}</li>`));
  if (reasons.length === 0) return html`<p>${text}</p>`;
  return html`<details class="more" id="${id}.unchecked">
    <summary>${text}</summary>
    <ul class="evidence">
      ${reasons}
    </ul>
  </details>`;
}

function backupSection(cluster: PageCluster, { id, nowMs, runbookUrl, isAlone }: ClusterRenderOptions): Html {
  const { newestMs, maxAgeMs, oldestMs, provedMs, drilledMs, verifiedMs, nextMs, needs = [], days, recoveryWindow } = cluster.backups;
  const { isDrillOffline = false } = cluster.backups;
  if (cluster.listing === true || isUnlisted(cluster))
    return html`<section>
      <h4>Backups</h4>
      <p>${isUnlisted(cluster) ? 'Unknown until every store can be listed.' : 'The stores are being listed.'}</p>
    </section>`;
  const exposed = cluster.protection === 'exposed';
  const isInBanner = isAlone && newestMs !== undefined;
  const isDrillInBanner = isInBanner && drilledMs !== undefined;
  const never = 'never';
  const windowLimits = (recoveryWindow?.limits ?? []).map((limit) => html`; but ${prose(limit, runbookUrl)}`);
  return html`<section>
    <h4>Backups</h4>
    <dl class="facts">
      ${!isInBanner && fact(newestLabelOf([cluster]), at(newestMs, nowMs) ?? 'none', newestMs === undefined ? undefined : exactly(newestMs), exposed ? 'bad' : undefined)}
      ${!isInBanner && oldestMs !== undefined && fact('Backup history', formatSpan(nowMs - oldestMs), exactly(oldestMs))}
      ${recoveryWindow !== undefined && fact('Point-in-time recovery', html`from ${exactly(recoveryWindow.sinceMs)}`, html`until ${ago(recoveryWindow.untilMs, nowMs)}${windowLimits}`)}
      ${nextMs !== undefined && fact('Next', at(nextMs, nowMs), maxAgeMs === undefined ? undefined : `too old after ${formatSpan(maxAgeMs)}`)}
      ${cluster.watched && maxAgeMs !== undefined && fact('Too old after', formatSpan(maxAgeMs))}
      ${fact('Confirmed by a member', at(provedMs, nowMs) ?? never, provedMs === undefined ? undefined : exactly(provedMs))}
      ${cluster.watched && fact('Verified', at(verifiedMs, nowMs) ?? never, verifiedMs === undefined ? undefined : exactly(verifiedMs))}
      ${isDrillOffline ? fact('Offline drill', at(drilledMs, nowMs), 'no etcd was started') : !isDrillInBanner && fact('Restore drill', at(drilledMs, nowMs) ?? never, drilledMs === undefined ? undefined : exactly(drilledMs))}
      ${keptFact(cluster)}
    </dl>
    ${needs.length > 0 && html`<p class="note">API server encryption keys: ${prose(needs.join('; '), runbookUrl)}.</p>`}
    ${timeline(days, `${id}.days`)} ${gapList(cluster.backups)}
  </section>`;
}

/** A partial backup can be restored, so it counts. While a store cannot be listed, nobody knows whether it has its copies. */
function keptFact({ backups: { complete, partial, damaged }, stores }: PageCluster): Html {
  const unlisted = stores.filter(({ error }) => error !== undefined).map((store) => store.name);
  if (unlisted.length > 0 && unlisted.length === stores.length) return fact('Kept', 'unknown', 'no store can be listed', 'warn');
  const kept = complete + partial;
  const notes = [
    unlisted.length > 0 && `unknown on ${listText(unlisted)}`,
    unlisted.length === 0 && partial > 0 && `${partial} of them partial`,
    damaged > 0 && `${damaged} more damaged`,
  ].filter((note) => note !== false);
  const allWell = kept === 0 ? undefined : 'all complete';
  return fact('Kept', count(kept, 'backup'), notes.length === 0 ? allWell : notes.join(', '), damaged > 0 ? 'warn' : undefined);
}

export function fact(label: string, value: Content, detail?: Content, verdict?: Verdict): Html {
  return html`<div${verdict && html` class="${verdict}"`}><dt>${label}</dt><dd>${value}${detail !== undefined && html`<small>${detail}</small>`}</dd></div>`;
}

function at(ms: number | undefined, nowMs: number): Html | undefined {
  return ms === undefined ? undefined : ago(ms, nowMs);
}

/** A problem has the error of its store, so the table does not repeat it. */
function isExplained(subject: string, findings: readonly Finding[]): boolean {
  return findings.some((finding) => finding.subject === subject && finding.measured !== '');
}

function storeTable({ stores, findings }: PageCluster, { nowMs, runbookUrl }: ClusterRenderOptions): Html {
  const rows = stores.map((each) => {
    const { name: store, backups, bytes, newestMs, oldestMs, rules, waiting = 0, missing, isIdle = false, error, uploadError } = each;
    const lack = missing > 0 && `missing ${count(missing, 'copy', 'copies')}`;
    const explainedLack = lack && (uploadError === undefined ? lack : `${lack}: ${uploadError}`);
    const failure = error === '' || isExplained(store, findings) ? 'cannot be read' : error;
    const problem = error === undefined ? !isIdle && explainedLack : failure;
    const idle = isIdle && lack && html`<small>${lack}, because another host takes the backups</small>`;
    const history = oldestMs !== undefined && html`, oldest ${ago(oldestMs, nowMs)}`;
    const retention =
      rules !== undefined && html`<small>${rules}${history}${waiting > 0 && `; ${waiting} waiting for another store`}</small>`;
    const isListed = error === undefined;
    const none = isListed ? 'none' : '–';
    return html`<tr>
      <th scope="row">${name(store)}${retention}${idle}${problem && html`<small class="problem">${prose(problem, runbookUrl)}</small>`}</th>
      <td>${isListed ? backups : '–'}</td>
      <td>${isListed ? formatBytes(bytes) : '–'}</td>
      <td>${newestMs === undefined ? none : ago(newestMs, nowMs)}</td>
    </tr>`;
  });
  return html`<section>
    <table>
      <caption>
        Stores
      </caption>
      ${tableContent(['Store', 'Backups', 'Size', 'Newest'], rows)}
    </table>
  </section>`;
}

function jobItem({ title, sinceMs, message, progress }: PageJob, id: string, nowMs: number): Html {
  const done = progress === undefined ? undefined : Math.round(progress * 100);
  return html`<li>
    <p id="${id}">
      <strong>${capitalize(title)}</strong
      >${message !== undefined && html`: ${prose(message)}`}${done !== undefined && html` <b>${done} %</b>`}${sinceMs !== undefined && html` <small>started ${ago(sinceMs, nowMs)}</small>`}
    </p>
    <progress aria-labelledby="${id}" max="100" ${done !== undefined && html` value="${done}"`}></progress>
  </li>`;
}

function footnote({ role, doctorRunMs, configured, backupsOff }: PageCluster, nowMs: number): Html | undefined {
  const parts = [
    role === 'standby' &&
      html`Another daemon is active and ${backupsOff === true ? 'maintains the cluster' : 'takes the backups'}; this daemon is on standby.`,
    !configured && html`Known only from the stores: this daemon does not back up this cluster.`,
    doctorRunMs !== undefined && html`Last doctor run: ${ago(doctorRunMs, nowMs)}.`,
  ].filter((part) => part !== false);
  return parts.length === 0 ? undefined : html`<p class="note">${parts.map((part) => html`${part} `)}</p>`;
}

// Renders the members of a cluster, and their database size against the quota.

export function memberSection({ quorum, members, leaderChanges }: PageEtcd, findings: readonly Finding[] = []): Html {
  const responding = members.filter(({ role }) => role !== 'unreachable').length;
  const isNamed = members.some((member) => member.name !== '');
  const facts = [
    (!isNamed || responding < members.length) &&
      `${responding} of ${count(members.length, 'member')} ${plural(responding, 'responds', 'respond')}`,
    quorum === false && !findings.some(isOutage) && 'there is no quorum',
    leaderChanges > 0 && `the leader changed ${times(leaderChanges)} in the last day`,
  ].filter((fact) => fact !== false);
  return html`<section>
    ${isNamed ? memberTable(members) : html`<h4>etcd</h4>`}${facts.length > 0 && html`<p class="note">${capitalize(facts.join(', '))}.</p>`}
  </section>`;
}

function memberTable(members: readonly PageMember[]): Html {
  const rows = members.map((member) => {
    const { role, version, dbSize, dbSizeInUse, error } = member;
    const size = dbSize === undefined ? '–' : formatBytes(dbSize);
    return html`<tr class="${role}">
      <th scope="row">${name(member.name)}${error !== undefined && html`<small class="problem">${prose(error)}</small>`}</th>
      <td class="role">${role}</td>
      <td>${version ?? '–'}</td>
      <td>${size}${dbSizeInUse !== undefined && html`<small>${formatBytes(dbSizeInUse)} used</small>`}</td>
    </tr>`;
  });
  return html`<table>
    <caption>
      etcd members
    </caption>
    ${tableContent(['Member', 'Role', 'Version', 'Size'], rows)}
  </table>`;
}

function quotaSection({ usedBytes, bytes, isAssumed, reachedMs }: NonNullable<PageEtcd['quota']>, nowMs: number): Html {
  if (bytes === undefined)
    return html`<section>
      <h4>Database size</h4>
      <p>${formatBytes(usedBytes)}. The quota is unknown.</p>
    </section>`;
  const share = usedBytes / bytes;
  const verdict = share >= 0.95 ? 'bad' : share >= 0.8 ? 'warn' : 'ok';
  const filled = Math.min(100, Math.round(share * 1000) / 10);
  const forecast =
    reachedMs !== undefined &&
    html`<p class="note">Full in ${formatSpan(reachedMs - nowMs)} at the current growth rate: ${exactly(reachedMs)}.</p>`;
  const assumption =
    isAssumed === true &&
    html`<p class="note">The quota is assumed, because etcd does not report it. Set <code>maintenance.quota</code>.</p>`;
  return html`<section class="quota">
    <h4>Database size</h4>
    <p><strong>${percent(share)}</strong> of the quota used: ${formatBytes(usedBytes)} of ${formatBytes(bytes)}</p>
    <svg class="bar" viewBox="0 0 100 1" preserveAspectRatio="none" aria-hidden="true">
      <rect width="100" height="1" />
      <rect class="${verdict}" width="${filled}" height="1" /></svg
    >${assumption}${forecast}
  </section>`;
}

/** Rounds down, so that 100 % means full. */
export function percent(share: number): string {
  return `${share > 0 && share < 0.01 ? '< 1' : Math.floor(share * 100)} %`;
}
