import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { removeDirectory, temporaryDirectory } from '../../../test/support/watchdog.ts';
import { credentialsFailure } from './faults.ts';
import type { SharedSettings } from './shared-settings.ts';

test('a line break at the end of the token file for container credentials is named', () => {
  const directory = temporaryDirectory('token');
  onTestFinished(() => removeDirectory(directory));
  const file = join(directory, 'token');
  const env = { AWS_CONTAINER_CREDENTIALS_FULL_URI: 'http://127.0.0.1:1', AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: file };
  const hintFor = (token: string): string | undefined => {
    writeFileSync(file, token);
    return credentialsFailure(new Error('failed'), {} as SharedSettings, env).toError('s3', 1).hint;
  };
  expect(hintFor('token\n')).toBe(`remove the line break at the end of ${file}`);
  expect(hintFor('token')).toContain('EKS Pod Identity');
});

test('missing credentials point to the metadata hop limit only in a container', () => {
  const hintIn = (env: NodeJS.ProcessEnv): string | undefined =>
    credentialsFailure(new Error('failed'), {} as SharedSettings, env).toError('s3', 1).hint;
  expect(hintIn({ ETCD_WARDEN_IN_IMAGE: '1' })).toContain('hop limit of 1');
  expect(hintIn({})).not.toContain('hop limit');
});
