/** Lists the voters of a runbook, and chooses the one on which the recovery starts. Pure. */
import type { MemberAddresses } from '../../etcd/cluster/address-probes.ts';
import type { MemberSetup } from '../../platform/platform.ts';
import type { DataSource } from '../../restore/candidates/types.ts';
import { responds } from '../../restore/flows/absent-members.ts';
import type { RunningMembers } from '../../restore/running-members.ts';
import { memberLocation } from '../../step.ts';
import { hostOf } from '../../util/net/host.ts';
import { compareNames } from '../../util/values.ts';

export interface RunbookMember extends Pick<MemberAddresses, 'name' | 'peerUrls' | 'clientUrls'> {
  readonly host: string;
  /** Its commands run on the host that prints the runbook. */
  readonly isLocal: boolean;
  readonly isRunning: boolean;
  /** Set if this host shows its unit, static pod, container or process. */
  readonly setup: MemberSetup | undefined;
}

export interface RunbookMembers {
  /** `recover` runs on its host. */
  readonly first: RunbookMember;
  /** They join it. */
  readonly others: readonly RunbookMember[];
}

export interface ObservedVoters {
  readonly voters: readonly Pick<MemberAddresses, 'name' | 'peerUrls' | 'clientUrls'>[];
  readonly found: Pick<RunningMembers, 'peers' | 'endpoints'>;
  /** The members that are installed on this host. */
  readonly local: readonly MemberSetup[];
  /** The names of those that have an address of this host. */
  readonly here: readonly string[];
  /** The member that has the newest data. */
  readonly survivor: DataSource | undefined;
  /** From `--member`. */
  readonly chosen: string | undefined;
}

export function runbookMembersOf({ voters, found, local, here, survivor, chosen }: ObservedVoters): RunbookMembers {
  const listed = voters.map((voter): RunbookMember => {
    const setup = local.find(({ member }) => member === voter.name);
    const isRunning = setup?.isRunning === true || responds(voter, found);
    return { ...voter, host: hostOf(voter.peerUrls[0] ?? ''), isLocal: setup !== undefined || here.includes(voter.name), isRunning, setup };
  });
  const members = listed.toSorted((a, b) => compareNames(a.name, b.name));
  const first = survivor === undefined ? firstOf(members, chosen) : withData(members, survivor);
  return { first, others: members.filter(({ name }) => name !== first.name) };
}

/** Stands for a member if neither the data nor a response lists any. */
const UNKNOWN: RunbookMember = {
  name: 'one member',
  host: '',
  peerUrls: [],
  clientUrls: [],
  isLocal: false,
  isRunning: false,
  setup: undefined,
};

function firstOf(members: readonly RunbookMember[], chosen: string | undefined): RunbookMember {
  const local = members.filter(({ isLocal }) => isLocal);
  const candidates = local.length > 0 ? local : members;
  return members.find(({ name }) => name === chosen) ?? candidates.find(({ isRunning }) => isRunning) ?? candidates[0] ?? UNKNOWN;
}

/** Only the host of a disk can read it, whichever address its member had. */
function withData(members: readonly RunbookMember[], { kind, name, place, host, disk }: DataSource): RunbookMember {
  const isRunning = kind === 'member';
  const unlisted = { ...UNKNOWN, name, host: host ?? (isRunning ? hostOf(place) : name), clientUrls: isRunning ? [place] : [] };
  const member = members.find((each) => each.name === name) ?? unlisted;
  return { ...member, isLocal: disk !== undefined, isRunning: isRunning || member.isRunning };
}

export function locationOf({ name, host }: RunbookMember): string {
  return memberLocation(name, host);
}
