import { expect, test } from 'vitest';
import { loadConfig } from '../config/load/load.ts';
import { listCommandOf } from './store-flags.ts';

function listCommandWith(credentials: string): string {
  const texts = new Map([
    ['/w.yaml', `{stores: {s3: {type: s3, bucket: bucket, ${credentials}}}, clusters: {prod: {endpoints: [a:2379]}}}`],
    ['/etc/credstore/etcd-warden.key', 'hunter2'],
  ]);
  const files = {
    read: (path: string) => texts.get(path)!,
    stat: (path: string) => (texts.has(path) ? { kind: 'file' as const, mode: 0o600 } : undefined),
  };
  const { config } = loadConfig({ flags: { config: '/w.yaml' }, env: {}, files, uses: [] });
  return listCommandOf(config, 's3', 'old');
}

test.each([
  ['secretAccessKeyFile: /keys/secret', ' --s3-secret-access-key-file /keys/secret'],
  ['secretAccessKey: "credential:key"', ' --s3-secret-access-key-file /etc/credstore/etcd-warden.key'],
  ['secretAccessKey: "env:AWS_SECRET_ACCESS_KEY"', ''],
  ['secretAccessKey: "env:MY_KEY"', ' --s3-secret-access-key-file FILE'],
  ['secretAccessKey: hunter2', ' --s3-secret-access-key-file FILE'],
  ['secretAccessKeyFile: hunter2', ' --s3-secret-access-key-file FILE'],
])('the command that lists another cluster names the credentials of the file, but shows no secret: %s', (secret, flags) => {
  expect(listCommandWith(`accessKeyId: "file:/keys/id", ${secret}`)).toBe(
    `etcd-warden list --from s3://bucket --cluster old --s3-access-key-id-file /keys/id${flags}`,
  );
});
