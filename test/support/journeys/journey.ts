/** Derives from a seed what an operator does on a bad night: up to three attempts at a restore, and perhaps the way back. */
import { type Random, seeded } from '../random.ts';

const MAX_ATTEMPTS = 3;

/** The cluster has had each state in turn. The first two have a backup. */
export type DataState = 'older' | 'newer' | 'original';

export type Interruption =
  | { readonly kind: 'kill'; readonly crashPoint: string }
  /** `condition` is a shell command that succeeds when the key is due. */
  | { readonly kind: 'ctrl-c'; readonly moment: string; readonly condition: string };

export interface Attempt {
  readonly way: 'restore' | 'plan' | 'recover';
  readonly backup: Exclude<DataState, 'original'>;
  readonly interruption: Interruption | undefined;
  /** After the interruption, the operator does not run the command again, but goes on with the journey. */
  readonly isAbandoned: boolean;
}

export interface Journey {
  readonly members: 1 | 3;
  readonly store: 'bucket' | 'directory';
  readonly attempts: readonly Attempt[];
  /** The connection drops so often that the operator repeats the commands. */
  readonly typesTwice: boolean;
  readonly goesBack: boolean;
}

const RESTORE_INTERRUPTIONS: readonly Interruption[] = [
  ...['database', 'recorded', 'old-data-aside', 'published'].map((point) => ({ kind: 'kill', crashPoint: `restore-${point}` }) as const),
  { kind: 'ctrl-c', moment: 'during the build', condition: "compgen -G '/var/lib/etcd/.[!.]*'" },
];

const RECOVER_INTERRUPTIONS: readonly Interruption[] = [
  { kind: 'kill', crashPoint: 'restore-old-data-aside' },
  ...['stop-etcd', 'restore', 'check', 'start-etcd'].map((step) => ({ kind: 'kill', crashPoint: `recover-${step}` }) as const),
  ...['stop-etcd', 'configure', 'check'].map(ctrlCAfter),
];

function ctrlCAfter(step: string): Interruption {
  const openJournals = `grep -ls '^  "state": "running"' /var/lib/etcd-warden-recover/*.json`;
  return { kind: 'ctrl-c', moment: `after ${step}`, condition: `grep -qs '^    "${step}",\\?$' /dev/null $(${openJournals})` };
}

export function journeyOf(seed: number): Journey {
  const random = seeded(seed);
  // Any four seeds in a row cover both sizes with both endings.
  const members = seed % 2 === 0 ? 3 : 1;
  const goesBack = seed % 4 < 2;
  const count = pick(random, [1, 2, 2, MAX_ATTEMPTS, MAX_ATTEMPTS]);
  const attempts = Array.from({ length: count }, (_, index) => attemptOf(random, index === count - 1));
  // Without a plan, the manual requires a store that every host can read.
  const needsBucket = members > 1 && attempts.some(({ way }) => way === 'restore');
  const store = needsBucket ? 'bucket' : pick(random, ['bucket', 'directory'] as const);
  return { members, store, attempts, typesTwice: pick(random, [false, false, true]), goesBack };
}

function attemptOf(random: Random, isLast: boolean): Attempt {
  const way = pick(random, ['restore', 'plan', 'recover', 'recover'] as const);
  const backup = pick(random, ['older', 'newer'] as const);
  const isInterrupted = pick(random, [false, true]);
  if (!isInterrupted) return { way, backup, interruption: undefined, isAbandoned: false };
  const interruption = pick(random, way === 'recover' ? RECOVER_INTERRUPTIONS : RESTORE_INTERRUPTIONS);
  return { way, backup, interruption, isAbandoned: !isLast && pick(random, [false, true, true]) };
}

/** The low bits of neighboring seeds are alike, so this uses higher ones. */
function pick<T>(random: Random, choices: readonly T[]): T {
  return choices[(random.below(2 ** 30) >> 14) % choices.length]!;
}

export function expectedStateOf({ attempts, goesBack }: Journey): DataState {
  return goesBack ? 'original' : attempts.at(-1)!.backup;
}

export function journeyText({ members, store, attempts, typesTwice, goesBack }: Journey): string {
  const events = [...attempts.map(attemptText), ...(goesBack ? ['back to the original data'] : [])];
  return `${members === 1 ? 'one member' : 'three members'}, a ${store}${typesTwice ? ', typed twice' : ''}: ${events.join('; ')}`;
}

export function attemptText({ way, backup, interruption, isAbandoned }: Attempt): string {
  if (interruption === undefined) return `${way} ${backup}`;
  const how = interruption.kind === 'kill' ? `killed at ${interruption.crashPoint}` : `Ctrl-C ${interruption.moment}`;
  return `${way} ${backup} (${how}, ${isAbandoned ? 'abandoned' : 'repeated'})`;
}
