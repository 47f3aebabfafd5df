/** Writes what earlier attempts leave around the data directory `etcd`, in a directory that is removed after the test. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { onTestFinished } from 'vitest';
import { encodeRestoreRecord } from '../../../src/format/restore-record.ts';
import type { JournalHead } from '../../../src/platform/attempts/journals.ts';
import { type Attempts, readAttempts } from '../../../src/platform/attempts/read.ts';
import { encodeWal, WAL_FILE_NAME } from '../../../src/restore/build/directory/raft-files.ts';
import { sampleRestore } from '../backups/manifests.ts';
import { removeDirectory, temporaryDirectory } from '../watchdog.ts';

interface AttemptFiles {
  readonly journals: string;
  at(name: string): string;
  /** @returns the path */
  data(name: string, clusterId: string, options?: { readonly hasRun: boolean }): string;
  record(name: string, clusterId: string): void;
  journal(fields: Partial<JournalHead>, name?: string): void;
  read(): Promise<Attempts>;
}

const MEMBER = { id: 1n, name: 'm1', peerUrls: ['http://m1:2380'] };

export function attemptFiles(): AttemptFiles {
  const directory = temporaryDirectory('attempts');
  onTestFinished(() => removeDirectory(directory));
  const at = (name: string): string => join(directory, name);
  const write = (name: string, content: string | Buffer): void => {
    mkdirSync(dirname(at(name)), { recursive: true });
    writeFileSync(at(name), content);
  };
  return {
    at,
    journals: at('journals'),
    data(name, clusterId, { hasRun } = { hasRun: true }) {
      // The log of a member that has run ends with its hard state.
      const wal = encodeWal(MEMBER, { clusterId: BigInt(`0x${clusterId}`), members: [MEMBER] }, '3.6', { hasSnapshot: !hasRun });
      write(`${name}/member/wal/${WAL_FILE_NAME}`, Buffer.concat([wal, Buffer.alloc(512)]));
      write(`${name}/member/snap/db`, '');
      return at(name);
    },
    record: (name, clusterId) => write(`${name}.restore.json`, encodeRestoreRecord({ ...sampleRestore(), clusterId })),
    journal(fields, name = 'kubeadm-etcd.json') {
      const member = { platform: 'kubeadm', unit: 'etcd', name: 'm1', peerUrls: MEMBER.peerUrls, dataDir: at('etcd'), hasData: true };
      write(`journals/${name}`, JSON.stringify({ stamp: '20270101T010000Z', state: 'running', done: [], member, ...fields }));
    },
    read: () => readAttempts({ dataDir: at('etcd'), walDir: undefined }, at('journals')),
  };
}
