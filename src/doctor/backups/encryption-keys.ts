/** Evaluates whether a restored API server could decrypt the newest backup. The keys were tested when the backup was taken. */
import type { InventoryBackup } from '../../backup/inventory/inventory.ts';
import { describeFaults } from '../../kubernetes/encryption/needed-keys.ts';
import { command, optionalFlag } from '../../util/quote.ts';
import type { Step } from '../../step.ts';
import type { Finding } from '../types.ts';

type WithNeeds = Pick<InventoryBackup, 'id' | 'kubernetes'>;

/**
 * @param readable the ID of the last backup whose stored files have all the encryption keys that its data needed
 * @param cluster the cluster name for suggested commands
 */
export function evaluateEncryptionKeys(
  { id, kubernetes }: WithNeeds,
  readable: string | undefined,
  cluster: string | undefined,
): Finding[] {
  if (kubernetes === undefined) return [];
  const { configuration, untried, files = [] } = kubernetes;
  const clusterFlags = optionalFlag('--cluster', cluster);
  const [first, ...others] = describeFaults(kubernetes);
  const retest: Step = { title: 'test the encryption keys again', commands: [command('etcd-warden', 'backup', ...clusterFlags)] };
  const older: Step[] =
    readable === undefined || readable === id
      ? []
      : [
          {
            title: `get the files of ${readable}, whose encryption configuration could decrypt everything`,
            commands: [command('etcd-warden', 'export', readable, '--files', './host-files', ...clusterFlags)],
          },
        ];
  const restore: Step = {
    title: `put the missing keys back into ${configuration?.path ?? 'the encryption configuration'}`,
    where: 'every API server host',
    commands: [],
    notes: ['the first key in the list encrypts new objects, so add the old keys below it. Then restart the API server'],
    decision: true,
  };
  return [
    ...(first === undefined
      ? []
      : [
          {
            code: 'encryption-key-missing' as const,
            measured: `${first} (backup ${id})`,
            evidence: others,
            steps: [...older, restore, retest],
          },
        ]),
    ...(untried === undefined
      ? []
      : [{ code: 'encryption-keys-untried' as const, measured: `the encryption keys were not tested on backup ${id}: ${untried}` }]),
    ...files
      .filter(({ outcome }) => outcome === 'other')
      .map(({ path, what }) => ({
        code: 'files-of-other-cluster' as const,
        subject: path,
        measured:
          what === 'ca'
            ? `${path} is stored with backup ${id}, but the cluster has a different CA`
            : `${path} is stored with backup ${id}, but a different key signed the tokens in the cluster`,
      })),
  ];
}
