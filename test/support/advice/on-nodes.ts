/** Breaks the member of a test node, checks what `doctor` says first, and follows its advice until the cluster is healthy. */
import { expect } from 'vitest';
import type { Host } from '../nodes/host.ts';
import { warden } from '../nodes/recovery.ts';
import { until } from '../processes.ts';
import { followAdvice, type Stage } from './follow.ts';
import type { PrintedStep } from './operator.ts';

export interface Breakage {
  readonly name: string;
  /** The code of the first finding. */
  readonly code: string;
  /** What the first line says. */
  readonly says: RegExp;
  /** A string is a script for the first host. */
  readonly make: string | (() => Promise<unknown>);
  /** What an operator does when a step with this title asks for it. Printed commands must do everything else. */
  readonly manual?: readonly [title: RegExp, action: string | (() => Promise<unknown>)];
  /** Only then may the advice name `recover`. */
  readonly isGone?: true;
  /** Saves the text for the docs under this name. */
  readonly transcript?: string;
}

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
  // This is the first line of the text.
  expect(first?.measured, stdout).toMatch(breakage.says);
  expect(code).toBe(15);
  if (breakage.transcript !== undefined) await warden(host, ['doctor'], { transcript: breakage.transcript });
  const { entries, violations } = await followAdvice(stageOn(members, breakage), { duties: new Set(), command: () => 'status' });
  expect(violations, entries.join('\n')).toEqual([]);
  expect(await members.isHealthy(), entries.join('\n')).toBe(true);
}

function perform(action: Breakage['make'], host: Host): Promise<unknown> {
  return typeof action === 'string' ? host.sh(action) : action();
}

function stageOn({ hosts, isHealthy, settleMs }: Members, { manual, isGone }: Breakage): Stage {
  const hostAt = (where: string | null): Host => hosts.find(({ name }) => where?.startsWith(`${name} `)) ?? hosts[0];
  const rebuilds = ({ commands }: PrintedStep): boolean => commands.some((line) => /\b(?:recover|restore|replace)\b/.test(line));
  let isDone = false;
  return {
    adviceLine: (command) => `etcd-warden ${command} --cluster-only --json`,
    // The operator agrees to the question of `recover`.
    run: (line, where) => hostAt(where).attempt(line.startsWith('etcd-warden recover') ? `${line} --yes` : line),
    async decide({ title, where }) {
      if (title.startsWith('wait: ')) return { kind: 'done', duty: undefined };
      if (isDone || manual?.[0].test(title) !== true) return { kind: 'not-now' };
      isDone = true;
      await perform(manual[1], hostAt(where));
      return { kind: 'done', duty: undefined };
    },
    findHarm: (steps) => (isGone ? [] : steps.filter(rebuilds).map(({ title }) => `nothing is gone, but the advice is to ${title}`)),
    settle: () => until(isHealthy, '', { timeoutMs: settleMs, everyMs: 500 }).catch(() => undefined),
  };
}
