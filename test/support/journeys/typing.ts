/** Types what a screen has printed, and treats any failure as a fault of the product. */
import { ERRORS } from '../../../src/errors.ts';
import type { Host } from '../nodes/host.ts';
import { type Block, hostsAt } from './screen.ts';
import type { Screen } from './terminals.ts';
import type { World } from './world.ts';

const SETTING = /^(ETCD_\w+)=/;
const INTERRUPTED_EXITS: ReadonlySet<number> = new Set([130, 137]);

/** A refusal is no fault if the way out that it prints works. */
export class Refused extends Error {
  readonly screen: Screen;

  constructor(screen: Screen) {
    super(`${screen.host.name} refused: ${screen.line}\n${screen.text}`);
    this.screen = screen;
  }
}

export function requireSuccess(screen: Screen): Screen {
  const { host, line, code, text } = screen;
  if (code === ERRORS.refused.exit) throw new Refused(screen);
  if (code !== 0) throw new Error(`a command exited with code ${code} on ${host.name}: ${line}\n${text}`);
  return screen;
}

export function wasInterrupted({ code }: Screen): boolean {
  return INTERRUPTED_EXITS.has(code);
}

/** @returns the last screen: an operator who types a command twice has not seen the first */
export async function typeLine({ terminals, typesTwice }: World, host: Host, line: string): Promise<Screen> {
  if (typesTwice) requireSuccess(await terminals.type(host, line));
  return requireSuccess(await terminals.type(host, line));
}

/** @param own the host that has printed the block */
export async function typeBlock(world: World, own: Host, { where, lines }: Block): Promise<void> {
  for (const host of hostsAt(where, own, world.hosts))
    for (const line of lines) await (SETTING.test(line) ? applySetting(host, line) : typeLine(world, host, line));
}

function applySetting(host: Host, line: string): Promise<unknown> {
  return host.sh(`sed -i '/^${SETTING.exec(line)![1]}=/d' /etc/default/etcd; cat >>/etc/default/etcd`, { input: `${line}\n` });
}
