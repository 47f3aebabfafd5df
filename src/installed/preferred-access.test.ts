import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { temporaryDirectory } from '../../test/support/watchdog.ts';
import { PREFER_CONFIG } from '../config/load/default-file.ts';
import type { Environment, Flags } from '../config/load/given-values.ts';
import { choosePreference } from './preferred-access.ts';

const FILE = '/etc/warden.yaml';
const SERVER = 'https://storage.example.org';
const KEYS = { '/good': 'good\n', '/revoked': 'revoked\n' };
const PRINTED = { s3Endpoint: SERVER };
const EXPORTED = { AWS_ACCESS_KEY_ID: 'good', AWS_SECRET_ACCESS_KEY: 'good' };
const OWN_VARIABLES = { ETCD_WARDEN_S3_ACCESS_KEY_ID: 'good', ETCD_WARDEN_S3_SECRET_ACCESS_KEY: 'good' };
const S3 = 'type: s3, bucket: backups';
const AZURE = 'type: azure, container: backups';
const TO_AZURE = { from: ['azure://backups'], azureAccount: 'first' };

const withKeys = (path: string): string => `${S3}, endpoint: '${SERVER}', accessKeyIdFile: ${path}, secretAccessKeyFile: ${path}`;
const keyFlags = (path: string): Flags => ({ ...PRINTED, s3AccessKeyIdFile: path, s3SecretAccessKeyFile: path });
const withProfile = (name: string): string => `${S3}, endpoint: '${SERVER}', profile: ${name}`;
const profileOf = (key: string): string => `[${key}]\naws_access_key_id = ${key}\naws_secret_access_key = ${key}\n`;

beforeEach(() => {
  const path = join(temporaryDirectory('profiles'), 'credentials');
  writeFileSync(path, `${profileOf('good')}${profileOf('revoked')}[role]\nrole_arn = backups\ncredential_source = Environment\n`);
  vi.stubEnv('AWS_SHARED_CREDENTIALS_FILE', path);
  vi.stubEnv('AWS_CONFIG_FILE', `${path}.absent`);
});
afterEach(() => void vi.unstubAllEnvs());

test.each<[string, string | undefined, string, Flags, Environment]>([
  ['has no endpoint', 'another endpoint', S3, PRINTED, {}],
  ['gets another endpoint from the environment', 'another endpoint', S3, PRINTED, { AWS_ENDPOINT_URL: 'https://other.example.org' }],
  ['gets the same endpoint from the environment', undefined, S3, PRINTED, { AWS_ENDPOINT_URL: `${SERVER}/` }],
  ['has no endpoint, like the flags', undefined, S3, {}, {}],
  ['has no endpoint for Google', 'another endpoint', 'type: gs, bucket: backups', { from: ['gs://backups'], gsEndpoint: SERVER }, {}],
  ['has another Azure account', 'another endpoint', `${AZURE}, account: second`, TO_AZURE, {}],
  ['has the same Azure account', undefined, `${AZURE}, account: first`, TO_AZURE, {}],
  ['names other keys than the exported ones', '`unset AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY`', withKeys('/revoked'), PRINTED, EXPORTED],
  ['names other keys than the files in the flags', undefined, withKeys('/good'), keyFlags('/revoked'), {}],
  ['names other keys than the profile in the flags', undefined, withKeys('/good'), { ...PRINTED, s3Profile: 'revoked' }, {}],
  ['names other keys than our own variables', '`unset ETCD_WARDEN_S3_ACCESS_KEY_ID ', withKeys('/revoked'), PRINTED, OWN_VARIABLES],
  ['names the exported keys', undefined, withKeys('/good'), PRINTED, EXPORTED],
  ['names a profile with other keys than the exported ones', 'other keys', withProfile('revoked'), PRINTED, EXPORTED],
  ['names a profile that this host lacks', 'other keys', withProfile('absent'), PRINTED, EXPORTED],
  ['names a profile with the exported keys', undefined, withProfile('good'), PRINTED, EXPORTED],
  ['names a profile with a role', undefined, withProfile('role'), PRINTED, EXPORTED],
  ['names a profile with the only keys', undefined, withProfile('revoked'), PRINTED, {}],
  ['names the profile of the flags', undefined, withProfile('revoked'), { ...PRINTED, s3Profile: 'revoked' }, EXPORTED],
  ['has the only keys', undefined, withKeys('/revoked'), PRINTED, {}],
  ['has keys, while those of the flags are missing', undefined, withKeys('/revoked'), keyFlags('/missing'), EXPORTED],
])('a peer whose file %s uses the flags because of: %s', async (_, reason, store, flags, env) => {
  const host: Readonly<Record<string, string | undefined>> = {
    ...KEYS,
    [FILE]: `clusters: {main: {endpoints: [a:1]}}\nstores: {bucket: {${store}}}`,
  };
  const { overrides, warnings } = await choosePreference({
    flags: { from: ['s3://backups'], cluster: 'main', ...flags },
    env: { [PREFER_CONFIG]: FILE, ...env },
    uses: ['stores'],
    files: { read: (path) => host[path]!, stat: (path) => (host[path] === undefined ? undefined : { kind: 'file', mode: 0o600 }) },
  });
  expect(warnings).toEqual(reason === undefined ? [] : [expect.stringContaining(reason)]);
  expect(overrides['config']).toBe(reason === undefined ? FILE : undefined);
});
