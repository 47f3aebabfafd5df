/** Prints steps. Commands are never wrapped, so that they can be copied. */
import { locationSuffix, type Step } from '../../step.ts';
import { indented, render, type Text, verbatim } from './text.ts';

const INDENT = 3;

/** Consecutive steps that have the same title and differ only in their host share a number. */
export function stepsText(steps: readonly Step[]): Text {
  const groups: Step[][] = [];
  for (const step of steps) {
    const last = groups.at(-1);
    if (last?.[0]?.title === step.title && last[0].where !== undefined) last.push(step);
    else groups.push([step]);
  }
  return groups.map((group, index) => groupText(group, index + 1));
}

/** Formats the next steps, surrounded by empty lines. */
export function nextText(steps: readonly Step[]): Text {
  return steps.length > 0 && ['', 'what to do next:', trimmed(stepsText(steps)), ''];
}

function trimmed(text: Text): Text {
  return (width, edit) => render(text, width, edit).trimEnd();
}

function groupText(group: readonly Step[], number: number): Text {
  const first = group[0]!;
  if (group.length === 1 && isShort(first))
    return [
      hanging(`${number}. ${first.title}${locationSuffix(first)}`, INDENT),
      first.commands.length > 0 && indented(verbatim(first.commands.join('\n')), INDENT + 2),
    ];
  const shared = notesOf(first).filter((note) => group.every((step) => notesOf(step).includes(note)));
  const lastExpectedOutput = group.at(-1)!.answer;
  return [
    hanging(`${number}. ${first.title}${group.length === 1 ? locationSuffix(first) : ''}`, INDENT),
    indented(
      [
        first.why,
        shared.map(noteText),
        group.map((step, index) => [
          group.length > 1 && ['', `on ${step.where}`],
          notesOf(step)
            .filter((note) => !shared.includes(note))
            .map(noteText),
          commandsText(step.commands),
          // Expected output that is the same for all members is printed once, at the end.
          step.answer !== undefined &&
            (step.answer !== lastExpectedOutput || index === group.length - 1) && ['', `expected output: ${step.answer}`],
        ]),
      ],
      INDENT,
    ),
    '',
  ];
}

/** A step with only a title and commands needs no empty lines. */
function isShort(step: Step): boolean {
  return step.why === undefined && step.answer === undefined && notesOf(step).length === 0;
}

function notesOf({ notes = [] }: Step): readonly string[] {
  return notes;
}

export function noteText(note: string): Text {
  const [sentence, ...commands] = note.split('\n');
  return [`note: ${sentence}`, commandsText(commands), commands.length > 0 && ''];
}

/** Commands are four columns from the margin, like a Markdown code block. */
export function commandsText(lines: readonly string[]): Text {
  return lines.length > 0 && ['', verbatim(lines.join('\n').replaceAll(/^/gm, ' '))];
}

/** Formats a paragraph with a hanging indent. */
export function hanging(text: string, spaces: number): Text {
  return (width, edit) => render(indented(text, spaces), width, edit).slice(spaces);
}
