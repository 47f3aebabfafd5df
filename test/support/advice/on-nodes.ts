/** Breaks the member of a test node, checks what `doctor` says first, and follows its advice until the cluster is healthy. */
import { expect } from 'vitest';
import type { Host } from '../nodes/host.ts';
import { warden } from '../nodes/recovery.ts';
import { SystemdHost } from '../nodes/systemd/host.ts';
import { until } from '../processes.ts';
import { followAdvice, type Stage } from './follow.ts';
import type { PrintedStep } from './operator.ts';

export interface Breakage {
  readonly name: string;
  /** The code of the first finding. */
  readonly code: string;
  /** What the first cause says. */
  readonly says: RegExp;
  /** What the advice must contain. */
  readonly advises?: string;
  /** A string is a script for the first host. */
  readonly make: string | (() => Promise<unknown>);
  /** What an operator does when a step with this title asks for it. Printed commands must do everything else. */
  readonly manual?: readonly [title: RegExp, action: string | (() => Promise<unknown>)];
  /** Only then may the advice name `recover`. */
  readonly isGone?: true;
  /** Saves the text for the docs under this name. */
  readonly transcript?: string;
}

type Remedies = Pick<Breakage, 'manual' | 'isGone'>;
export type Fault = Remedies & Pick<Breakage, 'name' | 'make'>;

export interface Members {
  /** `doctor` runs on the first. */
  readonly hosts: readonly [Host, ...Host[]];
  readonly isHealthy: () => Promise<boolean>;
  /** How long a start may take. */
  readonly settleMs: number;
}

export async function breakAndFollow(breakage: Breakage, members: Members): Promise<void> {
  const [host] = members.hosts;
  await perform(breakage.make, host);
  const { code, stdout } = await warden(host, ['doctor', '--json']);
  const [first] = (JSON.parse(stdout) as { checks: { measured: string; findings: { code: string }[] }[] }).checks;
  expect(first?.findings[0]?.code, stdout).toBe(breakage.code);
  // The text shows this as the first cause.
  expect(first?.measured, stdout).toMatch(breakage.says);
  expect(code).toBe(15);
  if (breakage.advises !== undefined) expect(stdout).toContain(breakage.advises);
  if (breakage.transcript !== undefined) await warden(host, ['doctor'], { transcript: breakage.transcript });
  await followUntilHealthy([breakage], members, 'status');
}

/** Either cause may come first, but the advice must lead past both. */
export async function breakTwiceAndFollow(pair: readonly Fault[], members: Members): Promise<void> {
  for (const { make } of pair) await perform(make, members.hosts[0]);
  await followUntilHealthy(pair, members, 'status');
}

export async function followUntilHealthy(faults: readonly Remedies[], members: Members, command: 'status' | 'doctor'): Promise<void> {
  const { entries, violations } = await followAdvice(stageOn(members, faults), { duties: new Set(), command: () => command });
  expect(violations, entries.join('\n')).toEqual([]);
  expect(await members.isHealthy(), entries.join('\n')).toBe(true);
}

function perform(action: Breakage['make'], host: Host): Promise<unknown> {
  return typeof action === 'string' ? host.sh(action) : action();
}

export function stageOn({ hosts, isHealthy, settleMs }: Members, faults: readonly Remedies[]): Stage {
  const hostAt = (where: string | null): Host => hosts.find(({ name }) => where?.startsWith(`${name} `)) ?? hosts[0];
  // Whether another host is lost is for the operator to say.
  const rebuilds = ({ title, commands }: PrintedStep): boolean =>
    !/^(?:only if the data or the host|then )/.test(title) && commands.some((line) => /\b(?:recover|restore|replace)\b/.test(line));
  const isGone = faults.some((fault) => fault.isGone);
  const pending = new Set(faults.map(({ manual }) => manual).filter((manual) => manual !== undefined));
  async function run(line: string, where: string | null): ReturnType<Stage['run']> {
    const host = hostAt(where);
    // A host stays off until a step has to be done on it.
    if (host instanceof SystemdHost && !(await host.isOn())) await host.boot();
    // The operator agrees to the question of `recover`.
    return host.attempt(line.startsWith('etcd-warden recover') ? `${line} --yes` : line);
  }
  return {
    adviceLine: (command) => `etcd-warden ${command}${command === 'status' ? ' --cluster-only' : ''} --json`,
    run,
    async decide({ title, where, commands, decision }) {
      if (title.startsWith('wait: ')) return { kind: 'done', duty: undefined };
      // These hosts have the real units that `member restart` needs.
      if (!decision && commands.length > 0) {
        for (const line of commands) expect(await run(line, where), line).toMatchObject({ code: 0 });
        return { kind: 'done', duty: undefined };
      }
      const manual = [...pending].find(([pattern]) => pattern.test(title));
      if (manual === undefined) return { kind: 'not-now' };
      pending.delete(manual);
      await perform(manual[1], hostAt(where));
      return { kind: 'done', duty: undefined };
    },
    findHarm: (steps) => (isGone ? [] : steps.filter(rebuilds).map(({ title }) => `nothing is gone, but the advice is to ${title}`)),
    settle: () => until(isHealthy, '', { timeoutMs: settleMs, everyMs: 500 }).catch(() => undefined),
  };
}
