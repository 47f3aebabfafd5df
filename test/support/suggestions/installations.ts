/** Three ways to configure the same cluster and stores, on hosts whose files exist only in memory. */
import { generateKeyPairSync } from 'node:crypto';
import { DEFAULT_FILE } from '../../../src/config/load/default-file.ts';
import type { FileAccess } from '../../../src/config/load/file-access.ts';

export interface Installation {
  readonly name: string;
  /** The flags with which the operator calls `status` there. */
  readonly flags: readonly string[];
  readonly files: FileAccess;
}

export const CLUSTER = 'prod';
const RECIPIENT = 'age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p';
const KEYS = generateKeyPairSync('ed25519');
const SIGNING_KEY = KEYS.privateKey.export({ type: 'pkcs8', format: 'pem' }).toString();
const PUBLIC_KEY = KEYS.publicKey.export({ type: 'spki', format: 'pem' }).toString();
const TRUSTED = '/keys/trusted';

const CONFIG = `
stores:
  disk: {type: local, path: /my backups}
  offsite:
    {type: s3, bucket: bucket, prefix: etcd, endpoint: "https://s3.example", region: eu-1, accessKeyIdFile: /keys/id, secretAccessKey: "credential:s3"}
clusters:
  ${CLUSTER}:
    endpoints: ["https://10.0.0.1:2379"]
    tls: {caFile: /keys/ca.crt}
    user: ops
    passwordFile: /keys/password
    keyPrefix: /ops/
    backup: {files: [/etc/haproxy]}
    encryption: {identityFile: /keys/identity, recipients: [${RECIPIENT}]}
    signing: {trusted: ["${TRUSTED}"], keyFile: /keys/signing}
  test: {endpoints: ["http://10.0.1.1:2379"], backup: {stores: [disk]}}
`;

/** A suggestion that loses its flags falls back to this default file. */
const OTHER_CONFIG = `
stores: {other: {type: local, path: /other}}
clusters: {other: {endpoints: ["http://10.0.2.1:2379"]}}
`;

const S3_CREDENTIAL = '/etc/credstore/etcd-warden.s3';

const FLAGS = Object.entries({
  cluster: CLUSTER,
  endpoints: 'https://10.0.0.1:2379',
  cacert: '/keys/ca.crt',
  user: 'ops',
  'password-file': '/keys/password',
  'key-prefix': '/ops/',
  'identity-file': '/keys/identity',
  recipients: RECIPIENT,
  'backup-files': '/etc/haproxy',
  'signing-trusted': TRUSTED,
  'signing-key-file': '/keys/signing',
  's3-endpoint': 'https://s3.example',
  's3-region': 'eu-1',
  's3-access-key-id-file': '/keys/id',
  's3-secret-access-key-file': S3_CREDENTIAL,
}).flatMap(([flag, value]) => [`--${flag}`, value]);

export const INSTALLATIONS: readonly Installation[] = [
  {
    name: '--config',
    flags: ['--config', '/srv/warden.yaml', '--cluster', CLUSTER],
    files: filesWith({ '/srv/warden.yaml': CONFIG, [DEFAULT_FILE]: OTHER_CONFIG }),
  },
  { name: 'the default file', flags: ['--cluster', CLUSTER], files: filesWith({ [DEFAULT_FILE]: CONFIG }) },
  {
    name: 'flags only',
    flags: [...FLAGS, '--from', '/my backups', '--from', 's3://bucket/etcd'],
    files: filesWith({ [DEFAULT_FILE]: OTHER_CONFIG }),
  },
];

function filesWith(configs: Readonly<Record<string, string>>): FileAccess {
  const texts = new Map(
    Object.entries({
      ...configs,
      '/keys/ca.crt': '-----BEGIN CERTIFICATE-----',
      '/keys/password': 'password',
      '/keys/identity': 'AGE-SECRET-KEY-1EGTZVFFV20835NWYV6270LXYVK2VKNX2MMDKWYKLMGR48UAWX40Q2P2LM0',
      '/keys/signing': SIGNING_KEY,
      [TRUSTED]: PUBLIC_KEY,
      '/keys/id': 'id',
      [S3_CREDENTIAL]: 'secret',
    }),
  );
  return {
    read(path) {
      const text = texts.get(path);
      if (text === undefined) throw Object.assign(new Error(`there is no ${path}`), { code: 'ENOENT' });
      return text;
    },
    stat: (path) => (texts.has(path) ? { kind: 'file', mode: 0o600 } : undefined),
  };
}
