/** A directory that stands in for the root of a host with etcd. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach } from 'vitest';
import { CRC, METADATA } from '../../src/data-dir/wal.ts';
import { numberField } from '../../src/restore/build/directory/encoding.ts';
import { recordEncoder } from '../../src/restore/build/directory/raft-files.ts';
import { fakeNetwork } from './fake-proc.ts';
import { removeDirectory, temporaryDirectory } from './watchdog.ts';

export interface FakeHost {
  readonly root: string;
  write(files: Readonly<Record<string, string | Buffer>>): void;
  /** Writes the head of a WAL. */
  writeData(dataDir: string, clusterId: bigint, memberId?: bigint): void;
}

/** Each test gets an empty host with the address 10.0.0.1. */
export function useFakeHost(): FakeHost {
  const host = {
    root: '',
    write(files: Readonly<Record<string, string | Buffer>>): void {
      for (const [path, content] of Object.entries(files)) {
        mkdirSync(dirname(join(host.root, path)), { recursive: true });
        writeFileSync(join(host.root, path), content);
      }
    },
    writeData(dataDir: string, clusterId: bigint, memberId = 7n): void {
      const record = recordEncoder();
      const head = Buffer.concat([record(CRC), record(METADATA, Buffer.concat([numberField(1, memberId), numberField(2, clusterId)]))]);
      host.write({ [`${dataDir}/member/wal/0-0.wal`]: head });
    },
  };
  beforeEach(() => {
    host.root = temporaryDirectory('host');
    fakeNetwork(host.root, ['10.0.0.1']);
  });
  afterEach(() => removeDirectory(host.root));
  return host;
}

export function unitOf(...lines: readonly string[]): string {
  return `[Service]\n${lines.join('\n')}\n`;
}

/** A static pod whose container sees `hostPath` at /var/lib/etcd. */
export function podOf(command: readonly string[], hostPath = '/var/lib/etcd', more: object = {}): string {
  const container = { name: 'etcd', command, volumeMounts: [{ name: 'data', mountPath: '/var/lib/etcd' }], ...more };
  return JSON.stringify({ kind: 'Pod', spec: { containers: [container], volumes: [{ name: 'data', hostPath: { path: hostPath } }] } });
}
