/** Simulates a disk that lies, and counts what etcd-warden, etcd and `bbolt surgery` make of the files. See README.md. */
import { renameSync } from 'node:fs';
import { join } from 'node:path';
import {
  type Crash,
  cutPower,
  differences,
  exportCrash,
  FAULTS,
  listLeaves,
  recordEtcd,
  type Recording,
  type Verdict,
  writeDataDir,
  zeroPages,
} from '../test/support/database/lying-disk.ts';
import { encode, integer, messages, text } from '../test/support/etcd/protobuf.ts';
import { connect } from '../test/support/etcd/rpc.ts';
import { freePorts, run, startProcess, until } from '../test/support/processes.ts';
import { seeded } from '../test/support/random.ts';
import { removeDirectory, temporaryDirectory } from '../test/support/watchdog.ts';
import { ETCD_MINORS, program } from '../tools/programs.ts';

const VERDICTS: readonly Verdict[] = ['exact', 'earlier', 'partial', 'warned', 'refused', 'wrong'];

export interface DamageOptions {
  /** For each etcd release, each fault is tried this often with the whole log, and this often without its end. */
  readonly rounds: number;
  readonly seed: number;
  /** `power` or `leaves`. */
  readonly only: string | undefined;
  /** `etcd` adds the other tools. */
  readonly variants: readonly string[];
}

export async function benchDamage({ rounds, seed, only, variants }: DamageOptions): Promise<boolean> {
  const directory = temporaryDirectory('damage');
  const rows = new Map<string, Verdict[]>();
  const note = (row: string, verdict: Verdict): void => void rows.set(row, [...(rows.get(row) ?? []), verdict]);

  async function compare(scenario: string, recording: Recording, crash: Crash, label: string): Promise<void> {
    const plain = await exportCrash(recording, crash, directory);
    const salvaged = plain.verdict === 'refused' ? await exportCrash(recording, crash, directory, '--salvage') : plain;
    console.error(`etcd ${recording.minor}, ${scenario}, ${label}: ${salvaged.verdict} (${salvaged.base})`);
    note(`${scenario} | etcd-warden`, plain.verdict);
    note(`${scenario} | with \`--salvage\``, salvaged.verdict);
    if (!variants.includes('etcd')) return;
    note(`${scenario} | etcd's own start`, await startEtcd(recording, crash, directory, false));
    note(`${scenario} | \`revert-meta-page\``, await startEtcd(recording, crash, directory, true));
  }

  for (const [index, minor] of ETCD_MINORS.entries()) {
    const recording = await recordEtcd({ minor, seed: seed + index, unlogged: 300, logged: 300, recorded: 160 });
    const random = seeded(seed + index);
    for (let round = 0; round < (only === 'leaves' ? 0 : rounds); round += 1)
      for (const fault of FAULTS)
        for (const losesLogEnd of [false, true]) {
          const scenario = losesLogEnd ? 'power cut, end of the log lost' : 'power cut';
          await compare(scenario, recording, cutPower(recording, random, fault, losesLogEnd), `${fault} ${round}`);
        }
    const last = recording.moments.at(-1)!;
    // The releases share the leaves of one workload each.
    const leaves = only === 'power' ? [] : (await listLeaves(last.database)).filter((_, i) => i % ETCD_MINORS.length === index);
    for (const leaf of leaves) await compare('one leaf zeroed', recording, zeroPages(last, leaf), `page ${leaf}`);
  }
  removeDirectory(directory);
  console.log(`| fault | tool | trials | ${VERDICTS.join(' | ')} |`);
  for (const [row, verdicts] of rows)
    console.log(
      `| ${row} | ${verdicts.length} | ${VERDICTS.map((wanted) => verdicts.filter((each) => each === wanted).length).join(' | ')} |`,
    );
  return [...rows].every(([row, verdicts]) => !/warden|salvage/.test(row) || !verdicts.includes('wrong'));
}

/** An etcd that exits, or that never serves a read, has refused. */
async function startEtcd(recording: Recording, crash: Crash, directory: string, reverts: boolean): Promise<Verdict> {
  const dataDir = writeDataDir(recording, crash, join(directory, 'started'));
  const database = join(dataDir, 'member/snap/db');
  if (reverts) {
    const reverting = run(program('bbolt'), ['surgery', 'revert-meta-page', database, '--output', `${database}.new`]);
    if ((await reverting.catch(() => undefined)) === undefined) return 'refused';
    renameSync(`${database}.new`, database);
  }
  const [client, peer] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
  const urls = [`--listen-client-urls=${client}`, `--advertise-client-urls=${client}`, `--listen-peer-urls=${peer}`];
  const timing = ['--heartbeat-interval=20', '--election-timeout=100'];
  const etcd = startProcess(program('etcd', recording.minor), ['--name=m1', `--data-dir=${dataDir}`, ...urls, ...timing]);
  const rpc = connect(client!);
  try {
    let reply: Awaited<ReturnType<typeof rpc.call>> | undefined;
    const read = async (): Promise<boolean> => {
      reply = await rpc.call('etcdserverpb.KV/Range', encode([1, '/'], [2, '0']), { timeoutMs: 3_000 }).catch(() => undefined);
      return reply !== undefined || etcd.result() !== undefined;
    };
    await until(read, 'etcd neither responds nor exits').catch(() => undefined);
    if (reply === undefined) return 'refused';
    const revision = Number(integer(messages(reply, 1)[0]!, 3));
    const state = new Map(messages(reply, 2).map((record) => [text(record, 1), { value: text(record, 5), lease: integer(record, 6) }]));
    if (revision < crash.loggedRevision || differences(recording, state, revision).length > 0) return 'wrong';
    return revision >= crash.revision ? 'exact' : 'earlier';
  } finally {
    rpc.close();
    etcd.kill('SIGKILL');
    await etcd.exited.catch(() => undefined);
  }
}
