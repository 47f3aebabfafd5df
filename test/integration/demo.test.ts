// @programs etcd
/** The demo is the first thing that a new user runs. It is tested on the oldest etcd, which setup unpacks for it on Debian 12. */
import { homedir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { ETCD_MINORS, variants } from '../../tools/programs.ts';
import { runWarden } from '../support/run-warden.ts';

const DEMO = join(import.meta.dirname, '../../tools/demo/main.ts');

test.each(variants(ETCD_MINORS.slice(0, 1), ETCD_MINORS.slice(1)))('the demo runs to completion on etcd %s', async (minor) => {
  // These environment variables locate the binaries that setup found.
  const { HOME = homedir(), XDG_CACHE_HOME = join(HOME, '.cache'), ETCD_WARDEN_TOOLS = '' } = process.env;
  const env = { HOME, XDG_CACHE_HOME, ETCD_WARDEN_TOOLS };
  const { code, stdout, stderr } = await runWarden(['--etcd', minor], { executable: DEMO, env, timeoutMs: 280_000 });
  expect(code, `${stdout.slice(-6000)}\n${stderr}`).toBe(0);
  expect(stdout).toContain(`three members of etcd ${minor}.`);
  expect(stdout).toMatch(/cut the oldest history: \d+ % of the quota is in use/);
  expect(stdout).toMatch(/writes are accepted again, after [\d.]+ s/);
  expect(stdout).toMatch(/^restored: all 3 members/m);
});
