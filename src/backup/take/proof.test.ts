import { expect, test } from 'vitest';
import { silentLogger } from '../../telemetry/logger.ts';
import type { Head } from '../../mvcc/head.ts';
import type { IntegrityScanResult } from '../../mvcc/integrity-scan/types.ts';
import { BackupProof, type BackupVerdict, type ProofContext } from './proof.ts';

const head: Head = {
  revision: 41n,
  compactRevision: 12n,
  compactionFinished: 12n,
  consistentIndex: 90n,
  term: 2n,
  storageVersion: '3.7.0',
  etcdSchema: '3.6+',
  alarms: [],
};

/** There is no cluster, so any request to a member fails. */
async function verdictOn(storageVersion: string, enabled = true): Promise<BackupVerdict> {
  const context = { signal: new AbortController().signal, logger: silentLogger, progress: () => {} };
  const proof = new BackupProof({ cluster: { proof: { enabled } }, context } as unknown as ProofContext);
  const found = { ...head, storageVersion };
  try {
    proof.begin(found, { since: () => 1, bytes: 4096 }, { name: 'm1', memberId: 1n });
    const scanResult: IntegrityScanResult = {
      head: found,
      keyCount: 1,
      recordCount: 1,
      kubernetes: false,
      encryptedAtRest: false,
      mayHavePatroni: false,
      knowsLiveRecords: true,
      hashKv: () => Promise.reject(new Error('not expected')),
    };
    return await proof.finish({
      head: found,
      scanResult,
      file: { size: 0, read: () => Promise.reject(new Error('not expected')) },
    });
  } finally {
    proof.close();
  }
}

test('a backup with a newer schema is published without a proof, and no member is queried', async () => {
  const reason = 'its proof would not be reliable: it was written by etcd 3.9, and this version supports etcd up to 3.8';
  expect(await verdictOn('3.9.0')).toEqual({
    unproved: { code: 'newer-schema', reason },
    warnings: [{ code: 'unproved', message: `not compared with the cluster: ${reason}` }],
  });
});

test('a backup with an invalid storage version is published without a proof', async () => {
  expect(await verdictOn('latest')).toMatchObject({ unproved: { code: 'not-etcd' } });
});

test('a backup waits for a member that is hashing for an earlier snapshot, and reports its failure later', async () => {
  const context = { signal: new AbortController().signal, logger: silentLogger, progress: () => {} };
  let isQueried = false;
  const view = {
    get members(): never {
      isQueried = true;
      throw new Error('no view');
    },
  };
  const proof = new BackupProof({ cluster: { proof: { enabled: true } }, context, view } as unknown as ProofContext);
  await proof.settled();
  proof.begin(head, { since: () => 1, bytes: 4096 }, { name: 'm1', memberId: 1n });
  expect(isQueried).toBe(false);
  await proof.settled();
  expect(isQueried).toBe(true);
  const attempt = { head, scanResult: { failure: new Error('damaged') } } as Parameters<BackupProof['finish']>[0];
  await expect(proof.finish(attempt)).rejects.toThrow('no view');
  proof.close();
});

test('no member is queried if proofs are disabled', async () => {
  for (const version of ['3.8.0', '3.9.0'])
    expect(await verdictOn(version, false)).toMatchObject({ unproved: { code: 'disabled' }, warnings: [] });
});
