import type { Member } from '../etcd/member.ts';
import type { Random } from '../random.ts';
import type { World } from './world.ts';

export interface Disaster {
  readonly name: string;
  /** How many members the disaster harms. A pair leaves at least one of the three unharmed. */
  readonly harms: 0 | 1 | 2;
  /** The tasks that etcd-warden may leave to an operator. Printed commands must do everything else. */
  readonly duties?: readonly Duty[];
  /** The members require client certificates. */
  readonly tls?: true;
  readonly alone?: true;
  /** A new, empty cluster responds at the endpoints. */
  readonly startsEmpty?: true;
  make(world: World, random: Random): Promise<void>;
}

/** A task that only an operator can do. */
export type Duty = 'delete-keys' | 'move-data' | 'correct-endpoints' | 'renew-certificate' | 'restore';

/** Picks a healthy voter and marks it as harmed. */
export function victim({ cluster, harmed }: World, random: Random): Member {
  const healthy = cluster.members.slice(0, 3).filter((member) => !harmed.has(member));
  const member = healthy[random.below(healthy.length)]!;
  harmed.add(member);
  return member;
}
