/** Finds the commands on a screen by their layout, as a reader does. */
import type { Host } from '../nodes/host.ts';
import { commandsIn } from '../screen.ts';

/** Commands, with the numbered title and the host that they stand under. */
export interface Block {
  readonly title: string;
  readonly where: string;
  readonly lines: readonly string[];
}

/** Returns the commands and settings of all numbered steps, in their order. */
export function numberedBlocksIn(text: string): Block[] {
  // A step ends at the next line that starts at the margin.
  const steps = text.match(/^\d+\. .*\n(?:(?: .*)?\n)*/gm) ?? [];
  return steps.flatMap((step) => {
    const title = step.split('\n', 1)[0]!;
    const [common = '', ...perHost] = step.split(/(?<=\n\n) {3}on /);
    const whereInTitle = /, on (.*)/.exec(title)?.[1] ?? 'this host';
    return [
      { title, where: whereInTitle, lines: commandsIn(common) },
      ...perHost.map((part) => ({ title, where: part.split('\n', 1)[0]!, lines: commandsIn(part) })),
    ];
  });
}

/** Returns the commands in backticks. */
export function quotedCommandsIn(text: string): string[] {
  return Array.from(text.matchAll(/`((?:etcd-warden|systemctl)\s[^`]+)`/g), ([, line]) => line!.replaceAll(/\s+/g, ' '));
}

/** @param own the host that has printed `where` */
export function hostsAt<T extends Host>(where: string, own: T, hosts: readonly T[]): readonly T[] {
  if (where.startsWith('this host')) return [own];
  if (/\b(?:every|each|all)\b/.test(where)) return hosts;
  const named = hosts.filter(({ name, address }) => where.includes(name) || where.includes(address));
  return named.length > 0 ? named : [own];
}
