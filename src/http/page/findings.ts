/** Renders problems: the title, the cause and the next step. The reasons and the further ways on are in a disclosure. */
import type { Problem } from '../../doctor/problems.ts';
import { verdictOf, worst } from '../../doctor/report.ts';
import type { Finding } from '../../doctor/types.ts';
import { memberNameOf, type Note, purposeOf, screenLinesOf, type Step, wherePrefix } from '../../step.ts';
import { findingTextOf } from '../../telemetry/findings/findings.ts';
import { capitalize, listText } from '../../util/words.ts';
import { commands, type Content, html, type Html, icon, prose, VERDICT_LABELS } from './html.ts';

export interface ProblemOptions {
  /** The start of the IDs, which are stable across refreshes. */
  readonly id: string;
  readonly runbookUrl: string | undefined;
  /** The level of the titles. Undefined if the banner above has the title. */
  readonly level: 2 | 3 | 4 | undefined;
}

const HEADINGS = {
  2: (title: Html) => html`<h2>${title}</h2>`,
  3: (title: Html) => html`<h3>${title}</h3>`,
  4: (title: Html) => html`<h4>${title}</h4>`,
};

export function problemList(problems: readonly Problem[], options: ProblemOptions): Html | undefined {
  if (problems.length === 0) return undefined;
  return html`<ul class="findings">
    ${problems.map((problem) => problemItem(problem, options))}
  </ul>`;
}

function problemItem(problem: Problem, { id: listId, runbookUrl, level }: ProblemOptions): Html {
  const { headline, findings, consequences, furtherSteps, lasting } = problem;
  const verdict = worst([...findings, ...consequences].map(verdictOf));
  const id = `${listId}.${findingTextOf(findings[0]).title.replaceAll(/\W+/g, '-')}`;
  const title = html`${prose(capitalize(headline))}<span class="hidden"> (${VERDICT_LABELS[verdict]})</span>`;
  const ways = [...new Set(furtherSteps.flatMap(({ furtherWay }) => furtherWay ?? []))];
  const account = accountOf(problem, runbookUrl);
  return html`<li class="${verdict}" id="${id}">
    ${level !== undefined && icon(verdict)}
    <div>
      ${level !== undefined && HEADINGS[level](title)}
      ${lasting === undefined ? account : html`<p>${prose(sentenceOf(lasting), runbookUrl)}</p>`}
      <details class="more" id="${id}.more">
        <summary>Details${ways.length > 0 && `, and the steps ${listText(ways)}`}</summary>
        ${lasting !== undefined && account} ${reasonsOf(problem, runbookUrl)} ${stepList(furtherSteps, runbookUrl)}
      </details>
    </div>
  </li>`;
}

function accountOf({ causes, effects, steps }: Problem, runbookUrl: string | undefined): Html {
  return html`${causes.map((cause) => html`<p class="measured">${prose(sentenceOf(cause), runbookUrl)}</p>`)}
  ${effects.length > 0 && html`<p class="why">Also, ${prose(effects.join('; '), runbookUrl)}.</p>`} ${stepList(steps, runbookUrl, 'brief')}`;
}

/** Has what the findings say beyond the first screen. */
function reasonsOf({ findings, consequences, causes, effects, steps }: Problem, runbookUrl: string | undefined): Html {
  const all = [...findings, ...consequences];
  const shown = new Set(['', ...causes, ...effects]);
  const measured = new Set(all.flatMap((finding) => [finding.measured, ...(finding.evidence ?? [])]).filter((line) => !shown.has(line)));
  const reasonOf = (finding: Finding): string => {
    const { title, why } = findingTextOf(finding);
    return consequences.includes(finding) ? `${capitalize(title)}. ${why}` : why;
  };
  const paragraphs = (texts: Iterable<string>): Html[] =>
    [...new Set(texts)].map((text) => html`<p class="why">${prose(sentenceOf(text), runbookUrl)}</p>`);
  // The remedy of a finding without steps is its step.
  const isRemedyShown = (finding: Finding): boolean => steps.length > 0 && (finding.steps ?? []).length === 0;
  const remedies = new Set(findings.filter((each) => !isRemedyShown(each)).map((each) => each.remedy ?? findingTextOf(each).act));
  const codes = [...new Set(all.map(({ code }) => code))];
  return html`${paragraphs(all.map(reasonOf))}
    ${
      measured.size > 0 &&
      html`<ul class="evidence">
        ${[...measured].map((line) => html`<li>${prose(sentenceOf(line), runbookUrl)}</li>`)}
      </ul>`
    }
    ${paragraphs(remedies)}
    <p class="why">Finding: ${codes.map((code, index) => html`${index > 0 && ', '}${codeLink(code, runbookUrl)}`)}</p>`;
}

function codeLink(code: string, runbookUrl: string | undefined): Content {
  return runbookUrl === undefined ? code : html`<a href="${runbookUrl}/reference/findings.md#${code}">${code}</a>`;
}

/** Like error messages, measured values start in lower case and have no period. A name such as `m1` keeps its case. */
function sentenceOf(text: string): string {
  const capitalized = /^[a-z]+[ ,]/.test(text) ? capitalize(text) : text;
  return /[.!?:`]$/.test(capitalized) ? capitalized : `${capitalized}.`;
}

/** As on the command line, a brief step leads with its command, and has a reason only if that warns of something. */
type StepForm = 'brief' | 'full';

export function stepList(steps: readonly Step[], runbookUrl?: string, form: StepForm = 'full'): Html | undefined {
  if (steps.length === 0) return undefined;
  return html`<ol class="steps">
    ${steps.map((step) => stepItem(step, runbookUrl, form))}
  </ol>`;
}

function stepItem(step: Step, runbookUrl: string | undefined, form: StepForm): Html {
  const { title, why, where, commands: own, answer, notes = [], isRoutine } = step;
  const lines = own.flatMap(screenLinesOf);
  const purpose = purposeOf(own);
  const remark = (text: string): Html => html`<p class="why">${prose(text, runbookUrl)}</p>`;
  // A leading member name stays in lower case.
  const reason = where !== undefined && why?.startsWith(`${memberNameOf(where)} `) === true ? why : capitalize(why ?? '');
  const action = html`${purpose !== undefined && remark(purpose)} ${lines.length > 0 && commands(lines)}`;
  const noted = notes.map((note) => noteItem(note, runbookUrl));
  const explained = why !== undefined && remark(reason);
  const expected = answer !== undefined && remark(`Expected output: ${answer}`);
  const body = form === 'brief' ? [action, isRoutine !== true && explained, noted] : [explained, noted, action, expected];
  return html`<li>
    <strong>${prose(capitalize(title), runbookUrl)}</strong
    >${where !== undefined && html` <span class="where">${wherePrefix(where)}<bdi>${where}</bdi></span>`} ${body}
  </li>`;
}

function noteItem(note: Note, runbookUrl: string | undefined): Html {
  const [text = '', ...lines] = screenLinesOf(note);
  return html`<p class="why">${prose(capitalize(text), runbookUrl)}</p>
    ${lines.length > 0 && commands(lines)}`;
}
