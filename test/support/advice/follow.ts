/**
 * Follows printed advice without any knowledge of etcd: runs `status` or `doctor`, executes the printed commands
 * verbatim and in order, and repeats until nothing is left to do.
 */
import { setTimeout as delay } from 'node:timers/promises';
import type { Duty } from './disaster.ts';
import { harmfulAdvice } from './invariants.ts';
import { decide, replacementOperator, needsOperator, type PrintedStep } from './operator.ts';
import { errorText } from './error-text.ts';
import type { World } from './world.ts';

const MAX_TURNS = 20;
/** Time for a started etcd to begin responding. */
const SETTLE_MS = 4_000;
/** The transcript includes the output of commands that take longer than this. */
const SLOW_COMMAND_SECONDS = 40;
/** Read-only commands report the severity of their findings in the exit code. */
const READ_ONLY_COMMAND = /\betcd-warden (?:status|doctor)\b/;

export interface Transcript {
  /** Each step that was followed, with its outcome. */
  readonly entries: string[];
  readonly violations: string[];
}

export interface FollowOptions {
  readonly duties: ReadonlySet<Duty>;
  /** The command to run for advice in this turn. */
  readonly command: (turn: number) => 'status' | 'doctor';
  readonly log?: (sentence: string) => void;
}

export async function followAdvice(world: World, { duties, command, log }: FollowOptions): Promise<Transcript> {
  const entries: string[] = [];
  const violations: string[] = [];
  const record = (sentence: string): void => {
    entries.push(sentence);
    log?.(sentence);
  };
  const reportViolation = (sentence: string): void => {
    violations.push(sentence);
    record(`VIOLATION: ${sentence}`);
  };
  /** Counts how often each step was printed. */
  const printed = new Map<string, number>();

  async function run(line: string, { where }: Pick<PrintedStep, 'where'>): Promise<string> {
    const member = world.cluster.members.find(({ name }) => where?.startsWith(`${name} `) === true || where === name);
    const operator = replacementOperator(world);
    const startedAt = performance.now();
    const { code, stdout, stderr } = await world.shell(line, member, operator.see);
    await operator.done();
    record(`${where ?? 'anywhere'}$ ${line} -> ${code}`);
    const seconds = Math.round((performance.now() - startedAt) / 1_000);
    if (seconds > SLOW_COMMAND_SECONDS) record(`that took ${seconds} s:\n${stderr}${stdout}`);
    if (code !== 0 && !READ_ONLY_COMMAND.test(line))
      reportViolation(`a printed command exited with code ${code}: ${line}\n${stderr}${stdout}`);
    return stdout;
  }

  /** @returns whether the step changed anything */
  async function follow(step: PrintedStep): Promise<boolean> {
    const key = JSON.stringify([step.title.replaceAll(/\d+/g, '#'), step.where]);
    const times = (printed.get(key) ?? 0) + 1;
    printed.set(key, times);
    if (times > 4) {
      reportViolation(`the same advice is given repeatedly: ${step.title}`);
      return false;
    }
    if (needsOperator(step)) {
      const decided = await decide(world, step);
      if (decided.kind === 'done') record(`done manually: ${step.title}`);
      if (decided.kind === 'done' && decided.duty !== undefined && !duties.has(decided.duty))
        reportViolation(`the advice leaves to an operator what etcd-warden could do itself: ${step.title}`);
      if (decided.kind === 'unknown') record(`left to an operator: ${step.title}`);
      return decided.kind === 'done';
    }
    // The step failed to help twice, so follow its notes instead.
    if (times > 2) return followNotes(step);
    for (const line of step.commands) await run(line, step);
    return step.commands.length > 0;
  }

  /** In a note, the lines after the first are commands. Commands that analyze a log print steps of their own. */
  async function followNotes(step: PrintedStep): Promise<boolean> {
    let acted = false;
    for (const line of step.notes.flatMap((note) => note.split('\n').slice(1))) {
      const isLog = /\bdoctor\b.* --log\b/.test(line);
      const text = await run(isLog ? `${line} --json` : line, step);
      acted = true;
      const { findings = [] } = isLog ? (JSON.parse(text) as { findings?: { steps: PrintedStep[] }[] }) : {};
      for (const next of findings.flatMap(({ steps }) => steps)) await follow(next);
    }
    return acted;
  }

  for (let turn = 0; turn < MAX_TURNS && violations.length === 0; turn += 1) {
    const { code, stdout, stderr } = await world.shell(`etcd-warden ${command(turn)} --json --config ${world.configFile}`);
    let steps: readonly PrintedStep[];
    try {
      ({ steps } = JSON.parse(stdout) as { steps: readonly PrintedStep[] });
    } catch (error) {
      reportViolation(`${command(turn)} --json exited with code ${code} and printed no JSON: ${errorText(error)}\n${stdout}${stderr}`);
      break;
    }
    record(
      `${command(turn)}: ${steps.map(({ title }) => title).join('; ') || 'nothing to do'}${steps[0]?.why ? ` (${steps[0].why})` : ''}`,
    );
    for (const sentence of harmfulAdvice(world, steps)) reportViolation(sentence);
    let acted = false;
    for (const step of steps) {
      if (violations.length > 0) break;
      acted = (await follow(step)) || acted;
    }
    if (!acted) return { entries, violations };
    await delay(SETTLE_MS);
  }
  if (violations.length === 0) reportViolation(`there is still something to do after ${MAX_TURNS} rounds of advice`);
  return { entries, violations };
}
