import { expect, test } from 'vitest';
import { recordedOutput } from '../../test/support/recorded-output.ts';
import { runCli } from '../../test/support/run-cli.ts';
import { stateDirectory } from '../../test/support/watchdog.ts';

test('a command and its SDKs see the environment variables without the line breaks of a Secret', async () => {
  const env = { ETCD_WARDEN_CLUSTER: 'main\n', AWS_ACCESS_KEY_ID: 'key\n', STATE_DIRECTORY: stateDirectory() };
  const output = recordedOutput();
  expect(await runCli(['config', 'check', '--to', 's3://bucket', '--json'], { env, output })).toBe(0);
  expect(JSON.parse(output.printed.join('\n'))).toMatchObject({ clusters: ['main'] });
  expect(env.AWS_ACCESS_KEY_ID).toBe('key');
});
