import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { readSharedSettings } from './client.ts';

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'profile-'));
  vi.stubEnv('AWS_CONFIG_FILE', join(directory, 'config'));
  vi.stubEnv('AWS_SHARED_CREDENTIALS_FILE', join(directory, 'credentials'));
  vi.stubEnv('AWS_PROFILE', undefined);
});
afterEach(() => {
  vi.unstubAllEnvs();
  rmSync(directory, { recursive: true });
});

test('the region and the endpoint come from environment variables, then from the profile', async () => {
  expect(await readSharedSettings(undefined, {})).toEqual({ region: undefined, endpoint: undefined });
  writeFileSync(
    join(directory, 'config'),
    '[default]\nregion = eu-west-1\n[profile backups]\nregion = eu-central-1\nservices = ceph\n[services ceph]\ns3 =\n  endpoint_url = https://ceph.example.org\n',
  );
  expect(await readSharedSettings(undefined, {})).toEqual({ region: 'eu-west-1', endpoint: undefined });
  expect(await readSharedSettings('backups', {})).toEqual({ region: 'eu-central-1', endpoint: 'https://ceph.example.org' });
  const env = { AWS_REGION: 'us-east-2', AWS_ENDPOINT_URL: 'https://all.example.org', AWS_ENDPOINT_URL_S3: 'https://s3.example.org' };
  expect(await readSharedSettings('backups', env)).toEqual({ region: 'us-east-2', endpoint: 'https://s3.example.org' });
  expect(await readSharedSettings('backups', { ...env, AWS_IGNORE_CONFIGURED_ENDPOINT_URLS: 'true' })).toMatchObject({
    endpoint: undefined,
  });
});
