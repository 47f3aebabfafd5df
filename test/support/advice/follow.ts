/**
 * Follows printed advice without any knowledge of etcd: runs `status` or `doctor`, executes the printed commands
 * verbatim and in order, and repeats until nothing is left to do. Advice that is refused, or that comes back after it
 * was followed, is a violation.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { type ErrorDetails, ERRORS } from '../../../src/errors.ts';
import { EACH_MEMBER_HOST } from '../../../src/restore/plan/step.ts';
import type { Member } from '../etcd/member.ts';
import type { Duty } from './disaster.ts';
import { harmfulAdvice } from './invariants.ts';
import { decide, type Decision, replacementOperator, needsOperator, powerOn, type PrintedStep } from './operator.ts';
import { errorText } from './error-text.ts';
import type { ShellResult, World } from './world.ts';

const MAX_TURNS = 20;
/** Time for a started etcd to begin responding. */
const SETTLE_MS = 4_000;
/** The transcript includes the output of commands that take longer than this. */
const SLOW_COMMAND_SECONDS = 40;
/** Read-only commands report the severity of their findings in the exit code. */
const READ_ONLY_COMMAND = /\betcd-warden (?:status|doctor)\b/;
const REJECTED_EXITS: ReadonlySet<number | null> = new Set([ERRORS.usage.exit, ERRORS.refused.exit]);
/** Each of two disasters may need the same step. */
const MAX_ATTEMPTS = 2;
/** Waiting and looking change nothing, and come between the steps that do. */
const MAX_CHECKS = 8;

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

/** Where the advice is followed, and who does what it leaves to an operator. */
export interface Stage {
  /** Returns the command line that prints the advice as JSON. */
  adviceLine(command: 'status' | 'doctor'): string;
  /** @param where as in a step */
  run(line: string, where: string | null): Promise<ShellResult>;
  /** Whether two steps mean the same host, although they name it differently. */
  isSameHost?(where: string | null, other: string | null): boolean;
  decide(step: PrintedStep): Promise<Decision>;
  /** Returns one sentence for each step that would harm something healthy. */
  findHarm(steps: readonly PrintedStep[]): readonly string[];
  /** Waits for a started etcd to begin responding. */
  settle(): Promise<void>;
}

function isHostOf({ name, endpoint }: Member, where: string | null): boolean {
  if (where === null) return false;
  return where.startsWith(`${name} `) || [name, `the host of ${endpoint}`, EACH_MEMBER_HOST].includes(where);
}

/** @param member undefined for a host without etcd */
async function runOnHost(world: World, line: string, member?: Member): Promise<ShellResult> {
  if (member !== undefined) await powerOn(world, member);
  const operator = replacementOperator(world);
  // On a real host, `doctor` finds the member itself. Here, it would examine every etcd of the machine.
  const needsTarget = member !== undefined && line === 'etcd-warden doctor --json';
  const target = needsTarget ? ` --platform systemd --endpoints ${member.endpoint}` : '';
  const result = await world.shell(line + target, member, operator.see);
  await operator.done();
  return result;
}

export function stageOf(world: World): Stage {
  return {
    adviceLine: (command) => `etcd-warden ${command} --json --config ${world.configFile}`,
    async run(line, where) {
      const members = world.cluster.members.filter((member) => isHostOf(member, where));
      if (members.length === 0) return runOnHost(world, line);
      const results = await Promise.all(members.map((member) => runOnHost(world, line, member)));
      return results.find(({ code }) => code !== 0) ?? results[0]!;
    },
    isSameHost: (where, other) => world.cluster.members.some((member) => isHostOf(member, where) && isHostOf(member, other)),
    decide: (step) => decide(world, step),
    findHarm: (steps) => harmfulAdvice(world, steps),
    settle: () => delay(SETTLE_MS),
  };
}

/** In a note, the lines after the first are commands. They say what to try if the step does not help. */
function commandsInNotes({ notes }: PrintedStep): string[] {
  return notes.flatMap((note) => note.split('\n').slice(1));
}

function allowedAttemptsOf(step: PrintedStep): number {
  const isCheck = step.title.startsWith('wait') || READ_ONLY_COMMAND.test(step.commands[0] ?? '');
  if (isCheck) return MAX_CHECKS;
  return commandsInNotes(step).length > 0 ? 2 * MAX_ATTEMPTS : MAX_ATTEMPTS;
}

/** If the endpoints select no cluster, the command refuses, and its hint is the advice. */
function parseSteps(json: string): readonly PrintedStep[] {
  const { steps, error } = JSON.parse(json) as { steps?: readonly PrintedStep[]; error?: ErrorDetails };
  if (steps !== undefined) return steps;
  if (error?.code !== 'cluster-ids-disagree' || error.hint === undefined) throw new Error('there are no steps');
  return [{ title: error.hint, why: error.message, where: null, commands: [], notes: [], decision: true }];
}

export async function followAdvice(stage: Stage, { duties, command, log }: FollowOptions): Promise<Transcript> {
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
  /** Counts how often each step was followed. */
  const followed = new Map<string, number>();

  async function run(line: string, { where }: Pick<PrintedStep, 'where'>): Promise<string> {
    const startedAt = performance.now();
    const { code, stdout, stderr } = await stage.run(line, where);
    record(`${where ?? 'anywhere'}$ ${line} -> ${code}`);
    const seconds = Math.round((performance.now() - startedAt) / 1_000);
    if (seconds > SLOW_COMMAND_SECONDS) record(`that took ${seconds} s:\n${stderr}${stdout}`);
    const hasFailed = READ_ONLY_COMMAND.test(line) ? REJECTED_EXITS.has(code) : code !== 0;
    if (hasFailed) reportViolation(`a printed command exited with code ${code}: ${line}\n${stderr}${stdout}`);
    return stdout;
  }

  /** @returns whether the step changed anything */
  async function follow(step: PrintedStep): Promise<boolean> {
    const key = JSON.stringify([step.title.replaceAll(/\d+/g, '#'), step.where]);
    const attempt = (followed.get(key) ?? 0) + 1;
    const acted = needsOperator(step) ? await followManually(step) : await followCommands(step, attempt);
    if (!acted) return false;
    followed.set(key, attempt);
    if (attempt > allowedAttemptsOf(step)) reportViolation(`the same advice is given again, without progress: ${step.title}`);
    return true;
  }

  async function followManually(step: PrintedStep): Promise<boolean> {
    const decided = await stage.decide(step);
    if (decided.kind === 'unknown') record(`left to an operator: ${step.title}`);
    if (decided.kind !== 'done') return false;
    record(`done manually: ${step.title}`);
    if (decided.duty !== undefined && !duties.has(decided.duty))
      reportViolation(`the advice leaves to an operator what etcd-warden could do itself: ${step.title}`);
    return true;
  }

  async function followCommands(step: PrintedStep, attempt: number): Promise<boolean> {
    if (attempt > MAX_ATTEMPTS && commandsInNotes(step).length > 0) await followNotes(step);
    else if (step.where !== null && /^etcd-warden doctor\b/.test(step.commands[0] ?? '')) await followElsewhere(step);
    else for (const line of step.commands) await run(line, step);
    return step.commands.length > 0;
  }

  /** Follows what `doctor` prints on another host, apart from its references to further hosts. */
  async function followElsewhere({ commands, where }: PrintedStep): Promise<void> {
    const { steps } = JSON.parse(await run(`${commands[0]} --json`, { where })) as { steps: readonly PrintedStep[] };
    for (const sentence of stage.findHarm(steps)) reportViolation(sentence);
    const localSteps = steps.filter((step) => step.where === null || stage.isSameHost?.(step.where, where) === true);
    for (const step of localSteps) await follow({ ...step, where });
  }

  /** Commands that analyze a log print steps of their own. */
  async function followNotes(step: PrintedStep): Promise<void> {
    for (const line of commandsInNotes(step)) {
      const isLog = /\bdoctor\b.* --log\b/.test(line);
      const text = await run(isLog ? `${line} --json` : line, step);
      const { findings = [] } = isLog ? (JSON.parse(text) as { findings?: { steps: PrintedStep[] }[] }) : {};
      for (const next of findings.flatMap(({ steps }) => steps)) await follow(next);
    }
  }

  for (let turn = 0; turn < MAX_TURNS && violations.length === 0; turn += 1) {
    const { code, stdout, stderr } = await stage.run(stage.adviceLine(command(turn)), null);
    let steps: readonly PrintedStep[];
    try {
      steps = parseSteps(stdout);
    } catch (error) {
      reportViolation(`${command(turn)} --json exited with code ${code} and printed no advice: ${errorText(error)}\n${stdout}${stderr}`);
      break;
    }
    record(
      `${command(turn)}: ${steps.map(({ title }) => title).join('; ') || 'nothing to do'}${steps[0]?.why ? ` (${steps[0].why})` : ''}`,
    );
    for (const sentence of stage.findHarm(steps)) reportViolation(sentence);
    let acted = false;
    for (const step of steps) {
      if (violations.length > 0) break;
      acted = (await follow(step)) || acted;
    }
    if (!acted) return { entries, violations };
    await stage.settle();
  }
  if (violations.length === 0) reportViolation(`there is still something to do after ${MAX_TURNS} rounds of advice`);
  return { entries, violations };
}
