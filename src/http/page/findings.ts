import type { Finding } from '../../doctor/types.ts';
import { memberNameOf, type Note, purposeOf, screenLinesOf, type Step, wherePrefix } from '../../step.ts';
import { findingTextOf } from '../../telemetry/findings/findings.ts';
import { capitalize } from '../../util/words.ts';
import { commands, html, type Html, icon, prose, VERDICT_LABELS } from './html.ts';

export function findingList(findings: readonly Finding[], level: 3 | 4, runbookUrl: string | undefined): Html | undefined {
  if (findings.length === 0) return undefined;
  return html`<ul class="findings">
    ${findings.map((finding) => findingItem(finding, level, runbookUrl))}
  </ul>`;
}

function findingItem(finding: Finding, level: 3 | 4, runbookUrl: string | undefined): Html {
  const { subject, measured, evidence = [], remedy, steps = [] } = finding;
  const { verdict, title, why, act } = findingTextOf(finding);
  const heading = html`${capitalize(title)}<span class="hidden"> (${VERDICT_LABELS[verdict]})</span>`;
  return html`<li class="${verdict}">
    ${icon(verdict)}
    <div>
      ${level === 3 ? html`<h3>${heading}</h3>` : html`<h4>${heading}</h4>`}
      ${measured !== '' && html`<p class="measured">${subject !== undefined && !measured.includes(subject) && html`<bdi>${subject}</bdi>: `}${prose(sentenceOf(measured), runbookUrl)}</p>`}
      <p class="why">${prose(why)}</p>
      ${
        evidence.length > 0 &&
        html`<ul class="evidence">
          ${evidence.map((line) => html`<li>${prose(sentenceOf(line), runbookUrl)}</li>`)}
        </ul>`
      }
      <p class="act">${prose(sentenceOf(remedy ?? act), runbookUrl)}</p>
      ${stepList(steps)}
    </div>
  </li>`;
}

/** Like error messages, measured values start in lower case and have no period. A name such as `m1` keeps its case. */
function sentenceOf(text: string): string {
  const capitalized = /^[a-z]+[ ,]/.test(text) ? capitalize(text) : text;
  return /[.!?:`]$/.test(capitalized) ? capitalized : `${capitalized}.`;
}

export function stepList(steps: readonly Step[]): Html | undefined {
  if (steps.length === 0) return undefined;
  return html`<ol class="steps">
    ${steps.map(stepItem)}
  </ol>`;
}

function stepItem({ title, why, where, commands: own, answer, notes = [] }: Step): Html {
  const lines = own.flatMap(screenLinesOf);
  const purpose = purposeOf(own);
  // A leading member name stays in lower case.
  const reason = where !== undefined && why?.startsWith(`${memberNameOf(where)} `) === true ? why : capitalize(why ?? '');
  return html`<li>
    ${prose(capitalize(title))}${where !== undefined && html` <span class="where">${wherePrefix(where)}<bdi>${where}</bdi></span>`}
    ${why !== undefined && html`<p class="why">${prose(reason)}</p>`} ${notes.map(noteItem)}
    ${purpose !== undefined && html`<p class="why">${prose(purpose)}</p>`} ${lines.length > 0 && commands(lines)}
    ${answer !== undefined && html`<p class="why">Expected output: ${prose(answer)}</p>`}
  </li>`;
}

function noteItem(note: Note): Html {
  const [text = '', ...lines] = screenLinesOf(note);
  return html`<p class="why">${prose(capitalize(text))}</p>
    ${lines.length > 0 && commands(lines)}`;
}
