// @programs etcd-3.6 versitygw
import { expect, onTestFailed, test } from 'vitest';
import { saveDaemonLog } from '../../../tools/soak/daemon-log.ts';
import { damageObject, emptyStores, ROTATIONS } from '../../../tools/soak/damage/faults.ts';
import { Rounds } from '../../../tools/soak/damage/rounds.ts';
import { createSite, STORES } from '../../../tools/soak/damage/site.ts';
import { seeded } from '../../support/random.ts';

const SEED = 7;
const TIMEOUT_MS = 10 * 60_000;

test(
  'the daemon promises only what can be restored, and protects the cluster again, after rotated secrets, damaged objects and an emptied bucket',
  { timeout: TIMEOUT_MS },
  async () => {
    await using site = await createSite({ backupSeconds: 60, verifySeconds: 4, hasIdentity: false, timeoutMs: TIMEOUT_MS });
    onTestFailed(() => saveDaemonLog(site.daemon));
    const rounds = new Rounds(site, seeded(SEED));
    await rounds.start();
    const { s3Key, password, certificates, signingKey, token } = ROTATIONS;
    await rounds.run(s3Key, password, certificates, signingKey, token);
    await rounds.run(
      damageObject({ harm: 'cut', object: 'manifest', age: 'any', stores: ['disk'] }),
      damageObject({ harm: 'delete', object: 'segment', age: 'any', stores: ['disk'] }),
    );
    await rounds.run(emptyStores(['bucket']));
    await rounds.run(damageObject({ harm: 'cut', object: 'segment', age: 'newest', stores: STORES }));
    expect(await site.daemon.metric('etcd_warden_finding', { code: 'backups-lost' })).toBe(1);
  },
);
