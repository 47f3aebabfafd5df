/** Prints steps. Commands are never wrapped, so that they can be copied. */
import { type Command, locationSuffix, memberNameOf, type Note, purposeOf, screenLinesOf, type Step } from '../../step.ts';
import { indented, render, type Text, verbatim } from './text.ts';

const INDENT = 3;

/** Consecutive steps that have the same title share a number. If they differ only in their member, they are printed once. */
export function stepsText(steps: readonly Step[]): Text {
  return withoutRepeatedBlocks(groupsOf(steps)).map((group, index) => groupText(group, index + 1));
}

/** Shorter commands are easier to copy again than to look up. */
const MIN_BLOCK_LINES = 3;

/** A later step refers to the number of the step that has the same block. */
function withoutRepeatedBlocks(groups: readonly Step[][]): Step[][] {
  const blockOf = ({ commands }: Step): string => commands.flatMap(screenLinesOf).join('\n');
  const isRepeatedIn = (group: readonly Step[], block: string): boolean => group.every((step) => blockOf(step) === block);
  return groups.map((group, index) =>
    group.map((step) => {
      const block = blockOf(step);
      const first = groups.findIndex((earlier) => isRepeatedIn(earlier, block));
      if (block.split('\n').length < MIN_BLOCK_LINES || first < 0 || first >= index) return step;
      return { ...step, commands: [], notes: [...notesOf(step), `run the commands of step ${first + 1}`] };
    }),
  );
}

function groupsOf(steps: readonly Step[]): Step[][] {
  const groups: Step[][] = [];
  for (const step of merged(steps)) {
    const last = groups.at(-1);
    if (last?.[0]?.title === step.title && last[0].where !== undefined) last.push(step);
    else groups.push([step]);
  }
  return groups;
}

function merged(steps: readonly Step[]): Step[] {
  const runs: Step[][] = [];
  for (const step of steps) {
    const last = runs.at(-1);
    if (step.where !== undefined && last?.[0]?.where !== undefined && keyOf(last[0]) === keyOf(step)) last.push(step);
    else runs.push([step]);
  }
  return runs.map((run) => {
    const first = run[0]!;
    if (run.length === 1) return first;
    const distinct = (texts: readonly (string | undefined)[]): (string | undefined)[] => [...new Set(texts)].filter(Boolean);
    const names = distinct(run.map(({ where }) => memberNameOf(where!))).join(', ');
    const places = distinct(run.map(({ where }) => where)).join(', ');
    const reasons = distinct(run.map(({ why }) => why)).join('; ');
    return { ...first, title: titleFor(first, `members ${names}`), where: places, why: reasons || undefined };
  });
}

function titleFor({ title, where = '' }: Step, members: string): string {
  return `${title} `.replace(`member ${memberNameOf(where)} `, () => `${members} `).trimEnd();
}

function keyOf(step: Step): string {
  return JSON.stringify([titleFor(step, ''), step.commands, step.answer, step.notes]);
}

/** Formats steps for one screen: without empty lines and expected output, and with a reason only if it warns of something. */
export function briefStepsText(steps: readonly Step[]): Text {
  return groupsOf(steps).map((group, index) => {
    const first = group[0]!;
    const title = `${index + 1}. ${first.title}${group.length === 1 ? locationSuffix(first) : ''}`;
    const hasCommands = group.some(({ commands }) => commands.length > 0);
    const notes = [...new Set(group.flatMap(notesOf))];
    const details = [...(first.why === undefined || first.isRoutine === true ? [] : [first.why]), ...notes.map(noteText)];
    return [
      hanging(hasCommands ? `${title}:` : title, INDENT),
      group.map(({ where, commands }) => [
        group.length > 1 && indented(`on ${where}`, INDENT),
        commands.length > 0 && indentedCommands(commands, INDENT + 2),
      ]),
      details.length > 0 && indented(details, INDENT),
    ];
  });
}

/** Formats steps as rows below a problem. Like {@link briefStepsText}, it keeps a reason only if that warns of something. */
export function rowStepsText(steps: readonly Step[]): Text {
  const groups = groupsOf(steps);
  return groups.map((group, index) => {
    const first = group[0]!;
    const reasons = first.why === undefined || first.isRoutine === true ? [] : [first.why];
    const notes = [...new Set([...reasons, ...group.flatMap(notesOf)])].map(screenLinesOf);
    return [
      `${groups.length === 1 ? 'next' : `step ${index + 1}`}: ${first.title}${group.length === 1 ? locationSuffix(first) : ''}`,
      group.map(({ where, commands }) => [
        group.length > 1 && `on ${where}`,
        commands.length > 0 && indentedCommands(commands, INDENT + 1),
      ]),
      notes.map(([sentence, ...commands]) => [`note: ${sentence}`, commands.length > 0 && indentedCommands(commands, INDENT + 1)]),
    ];
  });
}

/** Formats the next steps, surrounded by empty lines. */
export function nextText(steps: readonly Step[]): Text {
  return steps.length > 0 && ['', 'what to do next:', trimmed(stepsText(steps)), ''];
}

export function trimmed(text: Text): Text {
  return (width, edit) => render(text, width, edit).trimEnd();
}

function groupText(group: readonly Step[], number: number): Text {
  const first = group[0]!;
  if (group.length === 1 && isShort(first))
    return [hanging(`${number}. ${first.title}${locationSuffix(first)}`, INDENT), commandsUnderTitle(first.commands)];
  const shared = notesOf(first).filter((note) => group.every((step) => notesOf(step).includes(note)));
  const lastExpectedOutput = group.at(-1)!.answer;
  const details = [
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
  ];
  return [hanging(`${number}. ${first.title}${group.length === 1 ? locationSuffix(first) : ''}`, INDENT), indented(details, INDENT), ''];
}

/** A step with only a title and commands needs no empty lines. */
function isShort(step: Step): boolean {
  return step.why === undefined && step.answer === undefined && notesOf(step).length === 0;
}

function notesOf({ notes = [] }: Step): readonly Note[] {
  return notes;
}

export function noteText(note: Note): Text {
  const [sentence, ...commands] = screenLinesOf(note);
  return [`note: ${sentence}`, commandsText(commands), commands.length > 0 && ''];
}

/** Commands are four columns from the margin, like a Markdown code block. */
export function commandsText(commands: readonly Command[]): Text {
  const lines = commands.flatMap(screenLinesOf).map((line) => ` ${line}`);
  return lines.length > 0 && [purposeOf(commands), '', verbatim(lines.join('\n'))];
}

function commandsUnderTitle(commands: readonly Command[]): Text {
  const purpose = purposeOf(commands);
  return [purpose !== undefined && indented(purpose, INDENT), commands.length > 0 && indentedCommands(commands, INDENT + 2)];
}

export function indentedCommands(commands: readonly Command[], spaces: number): Text {
  return indented(verbatim(commands.flatMap(screenLinesOf).join('\n')), spaces);
}

export function hanging(text: string, spaces: number): Text {
  return (width, edit) => render(indented(text, spaces), width, edit).slice(spaces);
}
