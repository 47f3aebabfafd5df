/** Renders the members of a cluster, and their database size against the quota. */
import { count, plural, times } from '../../util/plural.ts';
import { formatBytes } from '../../util/units.ts';
import { html, type Html, name, tableContent } from './html.ts';
import type { PageEtcd, PageMember } from './model.ts';
import { exactly, formatSpan } from './times.ts';
import { percent } from './text.ts';
import { capitalize } from '../../util/capitalize.ts';

export function memberSection({ quorum, members, leaderChanges }: PageEtcd): Html {
  const responding = members.filter(({ role }) => role !== 'unreachable').length;
  const isNamed = members.some((member) => member.name !== '');
  const facts = [
    (!isNamed || responding < members.length) &&
      `${responding} of ${count(members.length, 'member')} ${plural(responding, 'responds', 'respond')}`,
    quorum === false && 'there is no quorum',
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
      <th scope="row">${name(member.name)}${error !== undefined && html`<small class="problem">${error}</small>`}</th>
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

export function quotaSection({ usedBytes, bytes, isAssumed, reachedMs }: NonNullable<PageEtcd['quota']>, nowMs: number): Html {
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
    isAssumed === true && html`<p class="note">The quota is assumed, because etcd does not report it. Set maintenance.quota.</p>`;
  return html`<section class="quota">
    <h4>Database size</h4>
    <p><strong>${percent(share)}</strong> of the quota used: ${formatBytes(usedBytes)} of ${formatBytes(bytes)}</p>
    <svg class="bar" viewBox="0 0 100 1" preserveAspectRatio="none" aria-hidden="true">
      <rect width="100" height="1" />
      <rect class="${verdict}" width="${filled}" height="1" /></svg
    >${assumption}${forecast}
  </section>`;
}
