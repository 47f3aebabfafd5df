/** Runs `recover` and `recover --undo` on the first host, and on the others what those print. */
import { ERRORS } from '../../../src/errors.ts';
import type { Host } from '../nodes/host.ts';
import type { Attempt } from './journey.ts';
import { hostsAt, numberedBlocksIn } from './screen.ts';
import type { Screen } from './terminals.ts';
import { requireSuccess, typeBlock, wasInterrupted } from './typing.ts';
import type { World } from './world.ts';

const JOIN_REQUEST = /^on (.*):\n +(etcd-warden recover --join .*)\n/gm;
const OTHERS_FIRST = /run `([^`]+)` on (.*), and last on this host/;

export async function runRecover(
  world: World,
  line: string,
  { interruption, isAbandoned }: Partial<Pick<Attempt, 'interruption' | 'isAbandoned'>> = {},
): Promise<void> {
  const { hosts, terminals } = world;
  const [first] = hosts;
  const joins = new Map<Host, Promise<Screen>>();
  function joinOn(where: string, join: string): void {
    for (const host of hostsAt(where, first, hosts)) if (!joins.has(host)) joins.set(host, terminals.type(host, join));
  }
  function onText(text: string): void {
    for (const [, where, join] of text.matchAll(JOIN_REQUEST)) joinOn(where!, join!);
  }

  try {
    let screen = await terminals.type(first, line, { interruption, onText });
    if (wasInterrupted(screen)) {
      if (isAbandoned === true) return;
      screen = await terminals.type(first, line, { onText });
    }
    // Members that were stopped already are named only at the end.
    for (const { where, lines } of numberedBlocksIn(requireSuccess(screen).text))
      for (const join of lines.filter((each) => each.includes(' --join '))) joinOn(where, join);
    for (const joined of await Promise.all(joins.values())) await followSteps(world, requireSuccess(joined));
  } finally {
    for (const host of joins.keys()) await terminals.pressCtrlC(host);
    await Promise.all(joins.values());
  }
}

/** @returns the last screen of this host, which may be a refusal */
export async function runUndo(world: World, host: Host, line: string): Promise<Screen> {
  const { hosts, terminals, typesTwice } = world;
  let screen = await terminals.type(host, line);
  const othersFirst = OTHERS_FIRST.exec(screen.text.replaceAll(/\s+/g, ' '));
  if (othersFirst !== null) {
    for (const other of hostsAt(othersFirst[2]!, host, hosts)) requireUndone(await terminals.type(other, othersFirst[1]!));
    screen = await terminals.type(host, line);
  }
  if (screen.code === ERRORS.refused.exit) return screen;
  await followSteps(world, requireUndone(screen));
  return typesTwice ? requireUndone(await terminals.type(host, line)) : screen;
}

/** The old member of a joined host stays stopped until the recovery itself is undone. */
function requireUndone(screen: Screen): Screen {
  return screen.code === ERRORS.partial.exit ? screen : requireSuccess(screen);
}

async function followSteps(world: World, { host, text }: Screen): Promise<void> {
  for (const block of numberedBlocksIn(text)) await typeBlock(world, host, block);
}
