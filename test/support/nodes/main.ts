/** `npm run nodes`: keeps a cluster running for development. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { Cluster } from './cluster.ts';
import { Host } from './host.ts';
import { startNetwork } from './network.ts';
import { KEPT_FILE, keptNetwork } from './shared.ts';

const USAGE = `usage: npm run nodes -- COMMAND

  start                 start a cluster, which \`npm run test:nodes\` then uses
  on HOST [COMMAND...]  run a command or a shell on n1 to n9, workstation or gateway
  boot N, off N         power a node on or off; from 4 on, it is a new host
  refresh               install the current source as the image, the chart and the command
  reset                 return to the new cluster
  pause                 power off all nodes, until the next test or reset
  stop                  remove the cluster`;

const [verb = '', ...args] = process.argv.slice(2);
const kept = keptNetwork();

function cluster(): Cluster {
  if (kept === undefined) throw new Error('no cluster is running; run: npm run nodes -- start');
  return new Cluster(kept);
}

const VERBS: Readonly<Record<string, () => Promise<void>>> = {
  async start() {
    if (kept !== undefined) throw new Error('a cluster is already running; to remove it, run: npm run nodes -- stop');
    const setup = spawnSync(process.execPath, [join(import.meta.dirname, '../../../tools/setup.cjs'), 'nodes'], { stdio: 'inherit' });
    if (setup.status !== 0) throw new Error('setup failed');
    const network = await startNetwork({ keep: true });
    mkdirSync(dirname(KEPT_FILE), { recursive: true });
    writeFileSync(KEPT_FILE, String(network.pid));
    await new Cluster(network).prepare();
  },
  async on() {
    const { network } = cluster();
    const [name, ...command] = args;
    const shell = name === 'gateway' ? network : (await Host.poweredOn(network)).find((host) => host.name === name);
    if (shell === undefined) throw new Error(`no host named ${name} is on`);
    const [file, ...rest] = shell.commandLine(command.length === 0 ? ['bash'] : command, { TERM: process.env['TERM'] ?? 'dumb' });
    process.exitCode = spawnSync(file!, rest, { stdio: 'inherit' }).status ?? 1;
  },
  async boot() {
    await cluster().markChanged();
    await cluster().node(Number(args[0])).boot();
  },
  async off() {
    await cluster().markChanged();
    await cluster().node(Number(args[0])).powerOff();
  },
  refresh: () => cluster().refresh(),
  reset: () => cluster().reset(),
  pause: () => cluster().powerOff(),
  async stop() {
    await kept?.stop();
    rmSync(KEPT_FILE, { force: true });
  },
};

try {
  if (!Object.hasOwn(VERBS, verb)) throw new Error(USAGE);
  await VERBS[verb]!();
} catch (error) {
  process.stderr.write(`${(error as Error).message}\n`);
  process.exitCode = 1;
}
