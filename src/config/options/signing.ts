import { validateSigningKey } from '../formats/secret-validators.ts';
import type { ClusterOption } from './option.ts';

export const SIGNING_OPTIONS = [
  {
    path: 'signing.key',
    format: 'secret',
    protects: 'data',
    validate: validateSigningKey,
    use: 'daemon',
    doc: 'Private ed25519 key that signs each backup, generated with `ssh-keygen -t ed25519 -N ""` or in PEM format (docs/guides/encryption.md). Only hosts that take backups need it.',
    flag: 'signing-key',
  },
  {
    path: 'signing.trusted',
    format: 'public-keys',
    protects: 'data',
    default: [],
    doc: 'Trusted ed25519 public keys, or files that contain them. If set, only backups signed by one of these keys count for restores, drills and retention. If empty, signatures are not verified.',
    example: "['ssh-ed25519 AAAA…', /etc/etcd-warden/trusted.pub]",
    flag: 'signing-trusted',
  },
] as const satisfies readonly ClusterOption[];
