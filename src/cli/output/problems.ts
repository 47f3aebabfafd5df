/** Prints a problem for `status` and `doctor`: its title, its cause, and the safest next step. */
import type { Problem } from '../../doctor/problems.ts';
import { stepsWithoutCause } from '../../doctor/report.ts';
import type { Finding } from '../../doctor/types.ts';
import { findingTextOf } from '../../telemetry/findings/findings.ts';
import { rowStepsText, stepsText, trimmed } from './steps.ts';
import { colored, indented, type Text } from './text.ts';

export interface ShownProblem extends Problem {
  /** It is a reason for the exit code. Other problems are warnings. */
  readonly isFailure: boolean;
}

/** The problems that lead a screen, each followed by an empty line. */
export function problemsText(problems: readonly ShownProblem[], isVerbose: boolean): Text {
  const leading = problems.filter(({ lasting }) => isVerbose || lasting === undefined);
  return leading.map((problem) => [
    titleLine(problem.headline, problem.isFailure),
    indented(isVerbose ? fullText(problem) : briefText(problem), 2),
    '',
  ]);
}

/** The warnings that end a screen. With `--verbose`, they are among the problems. */
export function lastingText(problems: readonly Problem[], isVerbose: boolean): Text {
  return !isVerbose && problems.map(({ headline, lasting }) => lasting !== undefined && titleLine(`${headline}: ${lasting}`, false));
}

export function titleLine(title: string, isFailure: boolean): Text {
  return isFailure ? colored('red', `problem: ${title}`) : colored('yellow', `warning: ${title}`);
}

function briefText({ causes, effects, steps, furtherSteps }: Problem): Text {
  const ways = new Set(furtherSteps.map(({ furtherWay }) => furtherWay));
  return [
    causes.map((cause) => `cause: ${cause}`),
    effects.length > 0 && `also: ${effects.join('; ')}`,
    rowStepsText(steps),
    ways.size > 0 && `more: --verbose shows the steps ${[...ways].join(', and ')}`,
  ];
}

function fullText({ findings, consequences }: Problem): Text {
  // A symptom has the remedy and the steps of its cause.
  const also = consequences.map((finding) =>
    finding.role === 'symptom'
      ? `also: ${finding.measured}`
      : [`also: ${findingTextOf(finding).title}`, indented(findingDetails(finding), 2)],
  );
  return [findings.map(findingDetails), also];
}

/** Everything about a finding but its title. */
export function findingDetails(finding: Finding): Text {
  const { measured, evidence = [], remedy } = finding;
  const { why, act } = findingTextOf(finding);
  const steps = stepsWithoutCause(finding);
  return [
    `cause: ${measured}`,
    evidence.map((sentence) => `- ${sentence}`),
    `why: ${why}`,
    `remedy: ${remedy ?? act}`,
    steps.length > 0 && trimmed(stepsText(steps)),
  ];
}
