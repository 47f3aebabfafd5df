// @programs etcd-3.6
/** Types the commands of docs/reference/reconfigure.md beside a running daemon. The test stands in for systemctl and ssh. */
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { parse } from 'yaml';
import { program } from '../../../tools/programs.ts';
import { type PlainEtcd, startPlainEtcd } from '../../support/etcd/plain-etcd.ts';
import { until } from '../../support/processes.ts';
import { type Daemon, runWarden, startDaemon, WARDEN } from '../../support/run-warden.ts';
import { missingLines } from '../../support/shown-output.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const PAGE = readFileSync(join(import.meta.dirname, '../../../docs/reference/reconfigure.md'), 'utf8');
const BACKUP_ID = /\d{8}T\d{9}Z-\w{6}/;
const root = temporaryDirectory('reconfigure');
const configFile = join(root, 'config.yaml');
const blocks = Array.from(PAGE.matchAll(/^```text\n([^]*?)^```$/gm), ([, block]) => block!);
/** Oldest first. */
const daemons: Daemon[] = [];
let etcd: PlainEtcd;
let config: { clusters: Record<string, object>; stores: Record<string, object>; stateDir?: string };
let lastShownId = '';

beforeAll(async () => void (etcd = await startPlainEtcd('3.6', join(root, 'etcd'))));
afterAll(async () => {
  for (const daemon of daemons) await daemon.stop();
  await etcd?.stop();
  removeDirectory(root);
});

const onThisHost = (text: string) =>
  text.replaceAll('/srv/', `${root}/`).replace('/etc/etcd-warden/config.yaml', configFile).replace('http://127.0.0.1:2379', etcd.endpoint);
const directory = (name: string) => ({ type: 'local', path: join(root, name) });

async function shell(line: string): Promise<string> {
  const script = `etcd-warden() { '${process.execPath}' '${WARDEN}' "$@"; }; set -o pipefail; ${onThisHost(line)}`;
  const env = /--(?:from|endpoints) /.test(line) ? {} : { ETCD_WARDEN_CONFIG: configFile };
  const { code, stdout, stderr } = await runWarden(['-c', script], { program: 'bash', env });
  expect(code, `${line}\n${stdout}${stderr}`).toBe(0);
  lastShownId = BACKUP_ID.exec(stdout)?.[0] ?? lastShownId;
  return stdout.replaceAll(`${root}/`, '/srv/');
}

async function systemctl(verb: string): Promise<void> {
  if (verb === 'start' || verb === 'enable') daemons.push(await startDaemon(config));
  if (verb === 'stop' || verb === 'disable') await daemons.shift()!.stop();
  const [daemon] = daemons;
  if (daemon === undefined) return;
  if (verb === 'reload') {
    const reloads = () => daemon.log().filter(({ message }) => message === 'the configuration was reloaded').length;
    const before = reloads();
    daemon.reload(config);
    await until(
      async () => reloads() > before,
      () => daemon.output(),
    );
  }
  const isWorking = async () => (await daemon.get('/readyz')).status === 200 && (await daemon.metric('etcd_warden_leader')) === 1;
  await until(isWorking, () => daemon.output(), { timeoutMs: 90_000 });
}

/** Edits the file, and types the next block of the page. @returns the output of its last etcd-warden command */
async function follow(edit: Partial<typeof config> = {}): Promise<string> {
  config = { ...config, ...edit };
  writeFileSync(configFile, JSON.stringify(config));
  let output = '';
  for (const example of blocks.shift()!.split(/^\$ /m).slice(1)) {
    const [typed, ...shown] = example.trimEnd().split('\n');
    const line = typed!.replace('ssh new-host ', '').replace(BACKUP_ID, lastShownId);
    if (line.startsWith('systemctl ')) await systemctl(line.split(' ')[1]!);
    else output = await shell(line);
    const transcripts = process.env['ETCD_WARDEN_TRANSCRIPTS'];
    if (transcripts !== undefined && !line.startsWith('systemctl '))
      appendFileSync(join(transcripts, 'reconfigure.txt'), `$ ${line}\n${output}`);
    const expected = shown.filter((each) => each !== '...');
    expect(missingLines(expected, output), output).toEqual([]);
  }
  return output;
}

test('each change of the guide works as typed, keeps the held backup, and leaves the daemon ready', { timeout: 600_000 }, async () => {
  await etcd.fill(5);
  await shell('etcd-warden backup --endpoints http://127.0.0.1:2379 --to /srv/backups');
  await shell('etcd-warden hold latest --reason audit --from /srv/backups');
  const held = new RegExp(`${lastShownId} .* complete .* held: audit`);
  const file = parse(onThisHost(/^```yaml\n([^]*?)^```$/m.exec(PAGE)![1]!)) as typeof config;
  const drill = { sharedDisk: true, etcd: program('etcd', '3.6') };
  // A backup at the full hour would change the output.
  const cluster = { ...file.clusters['default'], drill, backup: { schedule: '0 0 1 6 *' } };
  const offsite = directory('offsite');

  await follow({ ...file, clusters: { default: cluster }, stateDir: join(root, 'state') });
  await follow({ stores: { ...file.stores, offsite } });
  expect(await shell('etcd-warden list')).toMatch(/complete +disk offsite/);
  expect(await follow({ stores: { nas: directory('backups'), offsite } })).toMatch(held);
  await follow();
  await follow({ stores: { nas: directory('moved'), offsite } });
  await follow();
  expect(await follow({ stores: { offsite } })).toMatch(held);
  await follow({ stateDir: join(root, 'state-of-new-host') });
  const note = await follow({ clusters: { shop: cluster } });
  expect(await shell(/run: (.*)/.exec(note)![1]!)).toMatch(held);
  await follow({ clusters: { shop: { ...cluster, maintenance: { enabled: false } } } });
  await follow({ clusters: { shop: cluster } });
  expect(await shell('etcd-warden list')).not.toContain('held');
  expect(blocks).toEqual([]);
});
