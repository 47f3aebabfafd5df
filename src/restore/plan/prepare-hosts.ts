/** Builds the steps that prove that each host can do its part, before etcd is stopped. */
import { type Note, noteWith } from '../../step.ts';
import { PREFER_CONFIG } from '../../config/load/default-file.ts';
import { PLATFORM_TABLE } from '../../platform/platform-table.ts';
import { and, pipe, thenReady } from '../../util/script.ts';
import { KEYS_DIR, readArgs, sourceCommand, sourceCommandOn, sourceOn } from './commands.ts';
import { command, EACH_MEMBER_HOST, ssh, step, whereOf } from './step.ts';
import type { MemberPlan, PeerSource, PlanInput, PlanStep } from './types.ts';

/** For a plan that was printed in a pod. */
export function prepareHosts(input: PlanInput): PlanStep[] {
  const { fromPod, platform, source, sourceFlags, targets } = input;
  if (fromPod === undefined) return [];
  const { keys, volumes, certificates } = fromPod;
  const isRancher = PLATFORM_TABLE[platform].rancher !== undefined;
  const dataDirs = [...new Set(targets.map(({ dataDir }) => dataDir))].join(', ');
  return [
    step({
      name: 'prepare-hosts',
      title: 'check that the hosts can read the backup',
      why: "this plan was printed in a pod, but its commands run on the hosts, as root. They need the etcd-warden executable, and none of the pod's files. Do not stop anything until this step succeeds",
      where: isRancher ? 'the first server' : EACH_MEMBER_HOST,
      commands: [
        thenReady(
          ...(isRancher || certificates.length === 0 ? [] : [command('ls', ...certificates)]),
          `${sourceCommand(input, ...readArgs(input))} > /dev/null`,
        ),
      ],
      answer: '"ready"',
      notes: [
        ...(keys.length === 0
          ? []
          : [
              `first put these files into ${KEYS_DIR}, from the copies that you keep outside the cluster: ${keys.join(', ')}\n${command('mkdir', '-p', '-m', '700', KEYS_DIR)}`,
            ]),
        ...volumes.map((path) => `the store ${path} is a volume of the pod: mount or copy it to the same path on the host`),
        ...(isRancher
          ? []
          : [
              `a pod cannot see the data directories of the hosts. The plan uses ${dataDirs}: if that is wrong, plan again with --data-dir`,
            ]),
        `retention removes ${source.name} in time. If you keep this plan for later, get a current one on a host. This finds the newest data; with --latest, it uses the newest backup:\n${sourceCommand(input, 'recover', '--plan', ...sourceFlags)}`,
      ],
    }),
  ];
}

/** For a plan that was printed on a host. */
export function proveReading(input: PlanInput, members: readonly MemberPlan[]): PlanStep[] {
  if (input.fromPod !== undefined) return [];
  const firstHere = members.find(({ here }) => here === true);
  const readers = members.filter((member) => member === firstHere || member.here !== true);
  const hosts = [...new Set(readers.filter((member) => member !== firstHere).map(({ host }) => host))];
  return readers.map((member) =>
    step({
      name: 'prepare-hosts',
      title: 'check that the backup can be read',
      why: 'do not stop anything until this step has succeeded everywhere',
      where: whereOf(member),
      member: member.name,
      commands: [thenReady(`${readCommand(input, member === firstHere)} > /dev/null`)],
      answer: '"ready"',
      notes: member === firstHere || input.peers === undefined ? [] : peerNotes(input.peers, hosts),
    }),
  );
}

function readCommand(input: PlanInput, here: boolean): string {
  if (input.skipHashCheck !== true) return sourceCommandOn(input, here, readArgs(input, here));
  // `export` refuses a file without a checksum.
  const { name, flags } = sourceOn(input, here);
  return sourceCommandOn(input, here, ['keys', name, '--limit', '1', ...flags]);
}

/**
 * The copy is only a note, because a host that has its own keys needs no SSH. It replaces no file. All hosts get the same
 * notes, so that their step is printed once.
 */
function peerNotes({ files, variables, needsOwnLogin, config }: PeerSource, hosts: readonly string[]): Note[] {
  const pack = command('tar', '-C', '/', '-chf', '-', ...files.map((path) => path.slice(1)));
  const unpack = and('umask 077', 'tar -C / -xf - --skip-old-files --no-same-owner --no-same-permissions');
  const copies = hosts.map((host) => pipe(pack, ssh(host, unpack)));
  return [
    files.length > 0 && noteWith('if a host lacks the key files, first run its command on the host that printed the plan', ...copies),
    variables.length > 0 &&
      `${config === undefined ? '' : 'unless its configuration provides them, '}first export ${variables.join(', ')} there, and use the same shell for the restore`,
    needsOwnLogin && 'that host needs its own login to the store, such as a profile or an instance role',
    config !== undefined &&
      `if its ${config.file} has the same store and keys, that file replaces the flags. To prevent that, omit ${PREFER_CONFIG}, also in the restore`,
  ].filter((note) => note !== false);
}

export function copiedKeysNotes(peers: PeerSource | undefined): string[] {
  if (peers === undefined || peers.files.length === 0) return [];
  return ['if you copied key files to other hosts only for this restore, remove those copies'];
}
