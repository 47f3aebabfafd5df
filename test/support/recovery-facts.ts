/** Builds the facts for tests of the decision of `recover`: n1 is this host, and c1 its cluster. */
import { expect } from 'vitest';
import type { Succession } from '../../src/format/succession.ts';
import { decide } from '../../src/recover/decide/decide.ts';
import type {
  Command,
  CommandMode,
  Facts,
  Observation,
  OldCluster,
  OldMember,
  PastJoin,
  PastRebuild,
  Read,
  SituationFacts,
} from '../../src/recover/decide/types.ts';

export type State = OldMember['state'];

export function clusterOf(states: readonly State[], clusterId = 'c1'): OldCluster {
  const members = states.map((state, index) => {
    const host = `10.0.0.${index + 1}`;
    return {
      id: `a${index + 1}`,
      name: `n${index + 1}`,
      peerUrls: [`https://${host}:2380`],
      clientUrls: [`https://${host}:2379`],
      learner: false,
      state,
    };
  });
  return { clusterId, members };
}

export function observed(states: readonly State[], more: Partial<Observation> = {}): Observation {
  return { clusters: [clusterOf(states)], reads: [], running: [], successions: [], claims: [], ...more };
}

export const OWN = { revision: 10n, isIntact: true, differsFromBackup: undefined };

export function situation(states: readonly State[], more: Partial<SituationFacts> = {}): SituationFacts {
  return { ...observed(states), stored: undefined, own: OWN, reported: 10n, runsOnDeletedFiles: false, hasAlarm: false, ...more };
}

export function succession(more: Partial<Succession> = {}): Succession {
  const source = { kind: 'disk', revision: '10' };
  return {
    schema: 1,
    id: '1',
    cluster: 'main',
    predecessor: 'c1',
    successor: 'b2',
    time: 'noon',
    host: 'n2',
    source,
    revision: '10',
    members: [],
    lost: [],
    voters: 3,
    ...more,
  };
}

export const claimOf = (successor: string, isLive = false) => ({
  schema: 1,
  successor,
  predecessors: ['c1'],
  serial: 1,
  time: 'noon',
  clientUrl: 'https://10.0.0.2:2379',
  isLive,
});

export function rebuildRun(more: Partial<PastRebuild> = {}, rebuild: Partial<PastRebuild['rebuild']> = {}): PastRebuild {
  const confirmed = { named: '', hadQuorum: false, clusters: [clusterOf(LOST_TWO)], lost: ['n2', 'n3'], running: [], ...rebuild };
  return {
    mode: 'rebuild',
    state: 'running',
    done: ['stop-others', 'stop-etcd'],
    wasStopped: true,
    successor: 'a1',
    rebuild: confirmed,
    ...more,
  };
}

export function joinRun(more: Partial<PastJoin> = {}): PastJoin {
  const joining = { host: 'n2', endpoint: 'https://10.0.0.2:2379' };
  return { mode: 'join', state: 'finished', done: ['stop-etcd', 'wait', 'join'], wasStopped: true, successor: 'b2', joining, ...more };
}

export const LOST_TWO: State[] = ['self', 'unknown', 'unknown'];
export const ALL_UP: State[] = ['self', 'responds', 'responds'];
export const QUORUM: Read[] = [{ member: 'n2', outcome: 'ok' }];
export const UNCHANGED = { done: [], wasStopped: false };

export interface Given extends Partial<Omit<Facts, 'command' | 'host'>> {
  readonly command?: Partial<Omit<Command, 'mode'>> & (CommandMode | { readonly mode?: never });
  readonly host?: Partial<Facts['host']>;
}

export function decideOn({ command, host, ...more }: Given) {
  return decide({
    command: { mode: 'recover', named: '', lost: [], survivors: [], ...command },
    host: {
      name: 'n1',
      dataDir: '/data',
      hasData: true,
      clusterId: 'c1',
      isStarted: true,
      forcesNewCluster: false,
      controlPlane: undefined,
      hasLostOldData: false,
      hasStores: true,
      backedUp: [],
      ...host,
    },
    journal: undefined,
    history: { differs: undefined },
    writes: { writing: undefined },
    diagnosis: { fault: undefined },
    source: { clusterId: 'c1', members: [] },
    ...more,
  });
}

export function outcomeOf(given: Given): string {
  const decision = decideOn(given);
  return decision.action === 'refuse' ? decision.rule : decision.action;
}

/** A cluster that responds at the address of n2. */
export const runningOnN2 = (clusterId: string, isIdentified = true) => [{ clusterId, endpoint: 'https://10.0.0.2:2379', isIdentified }];

export function withLearner(cluster: OldCluster, name: string): OldCluster {
  return { ...cluster, members: cluster.members.map((member) => ({ ...member, learner: member.name === name })) };
}

export function without<Run extends object>(run: Run, field: keyof Run): Run {
  return { ...run, [field]: undefined };
}

export const saying = (text: string | RegExp): object => ({ message: expect.stringMatching(text) });
export const advising = (text: string | RegExp): object => ({ hint: expect.stringMatching(text) });
