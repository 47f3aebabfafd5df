// @programs debian-root ip
/**
 * Types the first screen of the README on a Debian host, and then two cases of the guides. Each test
 * continues the one before. The lines for Kubernetes have their own tests: cronjob and sidecar-patch.
 */
import { readFileSync, realpathSync } from 'node:fs';
import { basename, join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { variants } from '../../tools/programs.ts';
import { SHARED } from '../support/nodes/network.ts';
import { HOME } from '../support/nodes/shell.ts';
import { startEtcd, type SystemdEtcd } from '../support/nodes/systemd/etcd.ts';
import type { SystemdHost } from '../support/nodes/systemd/host.ts';
import { listBackups, untilReady } from '../support/nodes/systemd/service.ts';
import { startSite, type Site } from '../support/nodes/systemd/site.ts';
import { typeInTerminal } from '../support/nodes/tutorial.ts';
import { buildPackages } from '../support/packages.ts';
import { run } from '../support/processes.ts';
import { commandsIn, rowsOf, SCREEN_ROWS } from '../support/screen.ts';
import { removeDirectory, temporaryDirectory } from '../support/watchdog.ts';

function readCommands(page: string, after: string): string[] {
  const [, rest = ''] = readFileSync(join(import.meta.dirname, '../..', page), 'utf8').split(after);
  const [block = ''] = /(?:^ {4}.*\n)+/m.exec(rest) ?? [];
  return commandsIn(block);
}

const untyped = ['**Install**', '**[Back up]', '**Run it as a service**', '**[Restore]'].flatMap((task) => readCommands('README.md', task));

function nextLine(start: string): string {
  const line = untyped.shift() ?? '';
  if (!line.startsWith(start)) throw new Error(`the README continues with "${line}" instead of "${start}"`);
  return line;
}

let site: Site;
let host: SystemdHost;
let etcd: SystemdEtcd;
const type = (line: string): Promise<string> => typeInTerminal(host, line, {}, () => undefined);
const deleteKeys = (): Promise<string> => etcd.etcdctl(host, 'del', '--prefix', '/app/');
const readKeys = (): Promise<string> => etcd.etcdctl(host, 'get', '--prefix', '/app/');
const KEYS = '/app/settings\nblue\n';

/** Copies the printed settings into the printed file, and types the printed commands. */
async function followSteps(screen: string): Promise<string> {
  const [steps = ''] = screen.slice(screen.search(/^1\. /m)).split('Or skip these steps');
  const [, file] = /Set these in\s+(\S+),/.exec(steps) ?? [];
  const { settings = [], commands = [] } = Object.groupBy(commandsIn(steps), (line) =>
    line.startsWith('ETCD_') ? 'settings' : 'commands',
  );
  if (file !== undefined) await host.sh(['tee', '--append', file], { input: `${settings.join('\n')}\n` });
  return type(commands.join('\n'));
}

beforeAll(async () => {
  site = await startSite();
  host = await site.addHost('m1');
  etcd = await startEtcd([host]);
  await etcd.etcdctl(host, 'put', '/app/settings', 'blue');
  const npm = process.env['npm_execpath'] ?? (await run('sh', ['-c', 'command -v npm'], { env: process.env })).trim();
  await site.network.copyIn(join(realpathSync(npm), '../..'), `${SHARED}/npm`);
  await site.network.copyIn(process.execPath, `${SHARED}/node`);
  await host.sh(`install ${SHARED}/node /usr/local/bin/; ln -s ${SHARED}/npm/bin/npm-cli.js /usr/local/bin/npm`);
});
afterAll(() => site.stop());

test('npm installs the package', async () => {
  // The host reaches no registry, so the package is built outside.
  const checkout = temporaryDirectory('readme');
  onTestFinished(() => removeDirectory(checkout));
  const file = (await buildPackages(checkout, 'npm')).file('.tgz');
  await host.write(`${HOME}/packages/${basename(file)}`, readFileSync(file));
  await host.write(`${HOME}/.npmrc`, 'offline=true\nupdate-notifier=false\n');
  expect(await type(nextLine('umask').replace('npm run package -- npm && ', ''))).toContain('added 1 package');
});

test('one backup is proved, and verifies', async () => {
  expect(await type(nextLine('etcd-warden backup'))).toContain('proved');
  await type(nextLine('etcd-warden verify'));
});

test('the daemon in the foreground takes a backup, and stops at an interrupt', async () => {
  const daemon = type(`echo $$ >daemon.pid; exec ${nextLine('etcd-warden run')}`);
  await Promise.race([untilReady(host), daemon]);
  await host.sh('cd; kill -INT "$(cat daemon.pid)"');
  await daemon;
  expect(await host.sh('ls /srv/backups/*')).toContain('.db.zst');
});

test('init continues those backups with encryption, and announces compaction', async () => {
  const screen = await type(nextLine('etcd-warden init'));
  expect(screen).toMatch(/history to the last 1h[^]*Set up this host[^]*age-identity/);
  expect(await host.read('/etc/etcd-warden/config.yaml')).toContain('history to the last 1h');
  expect(await host.sh('LC_ALL=C ls /srv/backups')).toBe('_runs\ndefault\n');
});

test('the service starts without a migration of its state, and the list has all backups', async () => {
  await type(nextLine('systemctl daemon-reload'));
  await untilReady(host);
  expect(await host.journal('etcd-warden')).not.toContain('migrating');
  expect(await type(nextLine('curl'))).toMatch(/ready|ok/);
  expect(await type(nextLine('etcd-warden backup'))).toContain('complete');
  const ids = await listBackups(host);
  expect(ids.length).toBeGreaterThanOrEqual(3);
  const screen = await type(nextLine('etcd-warden list'));
  for (const id of ids) expect(screen).toContain(id);
});

test("recover brings deleted keys back, and keeps the member's name and addresses", async () => {
  // A scheduled backup must not come between a deletion and its restore.
  await host.sh('systemctl stop etcd-warden');
  const describeMember = async (): Promise<string[]> => (await etcd.etcdctl(host, 'member', 'list')).split(', ').slice(1);
  const member = await describeMember();
  await deleteKeys();
  expect(await type(nextLine('etcd-warden recover'))).toContain('RECOVERED');
  expect(untyped).toEqual([]);
  expect(await readKeys()).toBe(KEYS);
  expect(await describeMember()).toEqual(member);
});

test('a restore into a new directory and its printed steps bring deleted keys back, at the same addresses', async () => {
  await deleteKeys();
  await host.sh('systemctl stop etcd');
  const screen = await type('etcd-warden restore --latest --from /srv/backups --data-dir /srv/restored');
  expect(screen).not.toMatch(/cannot start|ProtectSystem|NOT REPLACED/);
  expect(rowsOf(screen), screen).toBeLessThanOrEqual(SCREEN_ROWS);
  expect(await followSteps(screen)).toContain('restored: the member');
  expect(await readKeys()).toBe(KEYS);
  await host.sh('systemctl start etcd-warden-once');
});

test("the parent of Debian's data directory is refused, and the hint names the right one", async () => {
  await deleteKeys();
  await host.sh('systemctl stop etcd');
  const refusal = await host.attempt('etcd-warden restore --latest --data-dir /var/lib/etcd --replace');
  expect(refusal).toMatchObject({ code: 14, stderr: expect.stringContaining('--data-dir /var/lib/etcd/default?') });
});

test('a restore warns if etcd could not enter the new directory', async () => {
  await host.sh(['chmod', '700', HOME]);
  const screen = (await type('etcd-warden restore --latest --data-dir other --replace')).replaceAll(/\s+/g, ' ');
  expect(screen).toContain(`its user may not enter ${HOME}`);
  expect(screen).toContain("etcd's data in /srv/restored was NOT REPLACED");
});

test('--replace without --data-dir is refused before anything is written, and prints the command that replaces the data', async () => {
  const refusal = await host.attempt(`cd ${HOME}; etcd-warden restore --latest --replace`);
  expect(refusal).toMatchObject({ code: 14, stderr: expect.stringContaining("leave etcd's data in /srv/restored as it is") });
  expect(await host.sh(`ls /srv ${HOME}`)).not.toMatch(/before-restore|default\.etcd/);
  await followSteps(await type(/`(etcd-warden restore .*)`/.exec(refusal.stderr)![1]!));
  expect(await readKeys()).toBe(KEYS);
});

test("undelete brings deleted keys back from etcd's history", async () => {
  await deleteKeys();
  for (const line of readCommands('README.md', '**[Undelete]')) await type(line);
  expect(await readKeys()).toBe(KEYS);
});

const KEYS_CASE = { page: 'docs/guides/keys.md', heading: 'Revert an overwritten key' };
const RESTORE_CASE = { page: 'docs/guides/restore.md', heading: 'One member' };

test.each(variants([KEYS_CASE], [RESTORE_CASE]))('$heading in $page brings a deleted key back', async ({ page, heading }) => {
  await host.sh('etcd-warden backup');
  await deleteKeys();
  for (const line of readCommands(page, `## ${heading}\n`)) await type(line);
  expect(await readKeys()).toBe(KEYS);
});
