/** Asks for a backup once the cluster is complete. The backup that `recover` takes lists only its own member. */
import { readSuccession } from '../backup/succession/in-etcd.ts';
import { probeEndpoints } from '../etcd/cluster/address-probes.ts';
import { isListed } from '../restore/membership.ts';
import type { Step } from '../step.ts';
import { withTimeout } from '../util/timeouts.ts';
import { accessAt, type RecoverContext } from './context.ts';

const READ_TIMEOUT_MS = 3_000;

/** If the cluster does not respond, any join may be the last. */
export async function findStepsAfterJoin(endpoint: string, context: RecoverContext): Promise<Step[]> {
  const { signal, cluster } = context;
  const access = accessAt(context, endpoint);
  const read = (limited: AbortSignal) => readSuccession(access, endpoint, { keyPrefix: cluster.keyPrefix, signal: limited });
  const [served, [observed]] = await Promise.all([
    withTimeout(READ_TIMEOUT_MS, signal, read).catch(() => undefined),
    probeEndpoints(access, { signal, timeoutMs: READ_TIMEOUT_MS }),
  ]);
  const succession = served?.own;
  const expected = succession?.members.filter(({ name, voter }) => voter && !succession.lost.includes(name)) ?? [];
  const voters = observed?.voters ?? expected;
  const isLast = expected.every((member) => isListed(member, voters) || voters.some(({ name }) => name === member.name));
  if (!isLast) return [];
  return [
    {
      title: 'take a backup that lists all members',
      where: succession?.host ?? 'the host that ran `recover`',
      commands: ['etcd-warden backup'],
      notes: [
        'if that host has no configuration, use one that has, or add --to with the store, and the flags that encrypt and sign its backups',
      ],
    },
  ];
}
