/** Restores as docs/guides/restore.md says, or by a plan, and rolls back as the restore has printed. */
import { credentialStorePath } from '../../../src/config/load/secret.ts';
import { IDENTITY } from '../../../src/init/encryption.ts';
import type { Host } from '../nodes/host.ts';
import { commandsIn } from '../screen.ts';
import type { Attempt } from './journey.ts';
import { type Block, hostsAt, numberedBlocksIn } from './screen.ts';
import type { Screen } from './terminals.ts';
import { requireSuccess, typeBlock, typeLine, wasInterrupted } from './typing.ts';
import type { World } from './world.ts';

const DATA_DIR = '/var/lib/etcd/default';
const RESTORE_LINE = /^(?:env \S+ )?etcd-warden restore .*--data-dir /;
/** No host of a journey is reinstalled. */
const NEW_HOST_NOTE = /^ +note: an existing host keeps.*\n(?:.+\n)*\n(?:.+\n)+/gm;

/**
 * @param flags what a refusal has asked for
 * @returns the screen of each host's restore, or none if the attempt was abandoned
 */
export async function restoreByManual(world: World, attempt: Attempt, flags: readonly string[]): Promise<Screen[]> {
  const { hosts, etcd, backups, store } = world;
  const [first, ...peers] = hosts;
  for (const peer of peers) await peer.write('/srv/identity.txt', await first.read(credentialStorePath(IDENTITY)), '600');
  for (const host of hosts) await typeLine(world, host, 'systemctl stop etcd');

  const initialCluster = hosts.map((host) => `${host.name}=${etcd.peerUrl(host)}`).join(',');
  const screens: Screen[] = [];
  for (const host of hosts) {
    const target = `--member ${host.name} --initial-cluster ${initialCluster} --data-dir ${DATA_DIR} --replace`;
    const access = host === first ? [] : [`--from ${store} --identity-file /srv/identity.txt`];
    const line = ['etcd-warden restore', backups[attempt.backup], target, ...access, ...flags].join(' ');
    const screen = await typeRestore(world, host, line, attempt);
    if (screen === undefined) return [];
    screens.push(screen);
  }

  // The check needs all members, and runs on one host.
  for (const { host, text } of screens)
    for (const block of numberedBlocksIn(text).filter((each) => !isCheck(each))) await typeBlock(world, host, block);
  for (const block of numberedBlocksIn(screens[0]!.text).filter(isCheck)) await typeBlock(world, first, block);
  return screens;
}

function isCheck({ lines }: Block): boolean {
  return lines.some((line) => line.includes(' --check '));
}

/** @returns the screen of each host's restore, or none if the attempt was abandoned */
export async function restoreByPlan(world: World, attempt: Attempt): Promise<Screen[]> {
  const { hosts, terminals, backups } = world;
  const [first] = hosts;
  const plan = requireSuccess(await terminals.type(first, `etcd-warden restore ${backups[attempt.backup]} --plan`));
  const tonight = numberedBlocksIn(plan.stdout.replaceAll(NEW_HOST_NOTE, '')).filter(({ title }) => !title.includes('after a few days'));
  const screens: Screen[] = [];
  for (const block of tonight)
    for (const line of block.lines) {
      if (!RESTORE_LINE.test(line)) {
        // A step for a peer has a note with the command that copies files to it.
        await typeBlock(world, first, { ...block, where: /\|\s+ssh /.test(line) ? 'this host' : block.where, lines: [line] });
        continue;
      }
      const screen = await typeRestore(world, hostsAt(block.where, first, hosts)[0]!, line, attempt);
      if (screen === undefined) return [];
      screens.push(screen);
    }
  return screens;
}

/** Of three hosts, the second is interrupted, so that each is in another state. */
async function typeRestore(world: World, host: Host, line: string, { interruption, isAbandoned }: Attempt): Promise<Screen | undefined> {
  const { hosts, terminals } = world;
  if (interruption !== undefined && host === (hosts[1] ?? hosts[0])) {
    const screen = await terminals.type(host, line, { interruption });
    if (!wasInterrupted(screen)) return requireSuccess(screen);
    if (isAbandoned) return undefined;
  }
  return typeLine(world, host, line);
}

/** Takes the way that goes furthest back. */
export async function rollBack(world: World, screens: readonly Screen[]): Promise<void> {
  const ways = screens.map(({ host, text }) => {
    const [stop, swap, start, ...earlierSwaps] = commandsIn(/^to roll back.*\n(?: .*\n)*/m.exec(text)?.[0] ?? '');
    if (start === undefined) throw new Error(`the restore on ${host.name} has printed no way back:\n${text}`);
    return { host, stop: stop!, swap: earlierSwaps.at(-1) ?? swap!, start };
  });
  for (const phase of ['stop', 'swap', 'start'] as const) for (const way of ways) await typeLine(world, way.host, way[phase]);
}
