import { memberNameOf, type Note, purposeOf, screenLinesOf, type Step, wherePrefix } from '../../step.ts';
import { commands, html, prose, type Html } from './html.ts';
import { capitalize } from '../../util/capitalize.ts';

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
