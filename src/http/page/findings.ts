import type { Finding } from '../../doctor/types.ts';
import { findingTextOf } from '../../telemetry/findings/findings.ts';
import { html, prose, type Html } from './html.ts';
import { icon, VERDICT_LABELS } from './icons.ts';
import { stepList } from './steps.ts';
import { capitalize } from '../../util/capitalize.ts';

/** @param level the heading level */
export function findingList(findings: readonly Finding[], level: 3 | 4): Html | undefined {
  if (findings.length === 0) return undefined;
  return html`<ul class="findings">
    ${findings.map((finding) => findingItem(finding, level))}
  </ul>`;
}

function findingItem(finding: Finding, level: 3 | 4): Html {
  const { subject, measured, evidence = [], remedy, steps = [] } = finding;
  const { verdict, title, why, act } = findingTextOf(finding);
  const heading = html`${capitalize(title)}<span class="hidden"> (${VERDICT_LABELS[verdict]})</span>`;
  return html`<li class="${verdict}">
    ${icon(verdict)}
    <div>
      ${level === 3 ? html`<h3>${heading}</h3>` : html`<h4>${heading}</h4>`}
      ${measured !== '' && html`<p class="measured">${subject !== undefined && !measured.includes(subject) && html`<bdi>${subject}</bdi>: `}${sentenceOf(measured)}</p>`}
      <p class="why">${prose(why)}</p>
      ${
        evidence.length > 0 &&
        html`<ul class="evidence">
          ${evidence.map((line) => html`<li>${sentenceOf(line)}</li>`)}
        </ul>`
      }
      <p class="act">${prose(sentenceOf(remedy ?? act))}</p>
      ${stepList(steps)}
    </div>
  </li>`;
}

/** Like error messages, measured values start in lower case and have no period. A name such as `m1` keeps its case. */
function sentenceOf(text: string): string {
  const capitalized = /^[a-z]+[ ,]/.test(text) ? capitalize(text) : text;
  return /[.!?:`]$/.test(capitalized) ? capitalized : `${capitalized}.`;
}
