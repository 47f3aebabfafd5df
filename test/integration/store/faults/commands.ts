/** Each command that opens a store, and what it must achieve with the healthy one. */
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { program } from '../../../../tools/programs.ts';
import type { Fault, FaultName } from './faults.ts';
import type { Site } from './site.ts';

export interface Command {
  args(site: Site): readonly string[];
  /** The exit code for each effect of a fault, or for one fault. */
  readonly codes: Readonly<Record<Fault['effect'], number> & Partial<Record<FaultName, number>>>;
  /** The exit code with `--from disk`. Absent if the flag does not apply. */
  readonly codeWithFrom?: number;
  /** It must change nothing while a store is away, because that may have a hold or a different manifest. */
  readonly needsEveryListing?: true;
  /** The name of the cluster in the configuration, if it is not that of the backups. */
  readonly clusterName?: string;
  /** The effects with which the output must name the store. */
  readonly names: readonly Fault['effect'][];
  hasSucceeded(site: Site, output: string): boolean;
  readonly streamsSnapshot?: true;
  /** It runs until it has succeeded and named the store, and then gets SIGTERM. */
  readonly isDaemon?: true;
  clusterOptions?(directory: string): Readonly<Record<string, unknown>>;
}

const ALWAYS = ['away', 'unwritable'] as const;
/** A reader needs nothing from a store that another one has too. */
const READS = { codes: { away: 0, unwritable: 0 }, names: ['away'], codeWithFrom: 0 } as const;
const WRITES = { codes: { away: 3, unwritable: 3 }, names: ALWAYS, codeWithFrom: 0 } as const;
const IGNORES = { codes: { away: 0, unwritable: 0 }, names: [] } as const;

const prints = (pattern: RegExp) => (_: Site, output: string) => pattern.test(output);
const printsNewest = ({ ids }: Site, output: string): boolean => output.includes(ids[1]!);
const creates = (name: string) => (site: Site) => existsSync(site.pathOf(name));
const addsBackup = (site: Site): boolean => site.listBackups().some((id) => !site.ids.includes(id));
const removesOldest = (site: Site): boolean => site.listBackups().join() === site.ids[1];

function storesCheck(kind: string): Command['hasSucceeded'] {
  return (site) => readdirSync(site.pathOf('disk/main'), { recursive: true, encoding: 'utf8' }).some((key) => key.includes(`-${kind}-`));
}

function restoreArgs({ directory, peerUrl }: Site, ...more: readonly string[]): string[] {
  const member = ['--member', 'm1', '--initial-cluster', `m1=${peerUrl}`];
  return ['restore', '--latest', ...more, ...member, '--data-dir', join(directory, 'restored')];
}

const withChangeLog = (directory: string) => ({ changes: { keep: '1d', folder: join(directory, 'changes') } });

export const COMMANDS = {
  'the daemon': {
    args: () => ['run'],
    codes: { away: 0, unwritable: 0 },
    names: ALWAYS,
    hasSucceeded: addsBackup,
    streamsSnapshot: true,
    isDaemon: true,
    clusterOptions: () => ({ backup: { schedule: '*/20 * * * * *' }, doctor: { schedule: 'off' } }),
  },
  'run --once': { ...WRITES, args: () => ['run', '--once'], hasSucceeded: addsBackup, streamsSnapshot: true },
  backup: { ...WRITES, args: () => ['backup'], hasSucceeded: addsBackup, streamsSnapshot: true },
  import: { ...WRITES, args: ({ directory }) => ['import', join(directory, 'snapshot.db')], hasSucceeded: addsBackup },

  restore: { ...READS, args: (site) => restoreArgs(site), hasSucceeded: creates('restored/member/snap/db') },
  'restore --plan': { ...READS, args: (site) => restoreArgs(site, '--plan'), hasSucceeded: printsNewest },
  'restore --preview': { ...READS, args: () => ['restore', '--latest', '--preview'], hasSucceeded: printsNewest },
  export: { ...READS, args: ({ directory }) => ['export', 'latest', join(directory, 'out.db')], hasSucceeded: creates('out.db') },
  drill: {
    ...READS,
    args: () => ['drill', '--etcd', program('etcd', '3.6'), '--drill-shared-disk'],
    codes: { away: 3, unwritable: 0 },
    hasSucceeded: storesCheck('drill'),
  },
  // Without an operator, it ends with the plan.
  recover: {
    ...READS,
    args: () => ['recover', '--latest', '--platform', 'plain'],
    codes: { away: 14, unwritable: 14 },
    codeWithFrom: 14,
    hasSucceeded: printsNewest,
  },
  'member replace': {
    ...IGNORES,
    args: ({ cluster }) => ['member', 'replace', 'm3', '--dry-run', '--healthy', '--data-dir', cluster.members[2]!.dataDir],
    hasSucceeded: prints(/^passed +wrong-data/m),
  },

  list: { ...READS, args: () => ['list'], hasSucceeded: printsNewest },
  report: { ...READS, args: () => ['report'], hasSucceeded: prints(/^backups +2 stored/m) },
  show: { ...READS, args: () => ['show', 'latest'], hasSucceeded: printsNewest },
  get: { ...READS, args: () => ['get', 'latest', '/app/key'], hasSucceeded: prints(/^new$/m) },
  // It waits only briefly for the stores, because etcd has the value.
  undelete: { ...IGNORES, codeWithFrom: 0, args: () => ['undelete', '/app/gone', '--dry-run'], hasSucceeded: prints(/1 key was deleted/) },
  keys: { ...READS, args: () => ['keys', 'latest', '/app/'], hasSucceeded: prints(/\/app\/key/) },
  history: { ...READS, args: () => ['history', 'latest', '/app/key', '--values'], hasSucceeded: prints(/\bold\b/) },
  diff: { ...READS, args: ({ ids }) => ['diff', ...ids], hasSucceeded: prints(/\/app\/key/) },
  changes: { ...READS, args: () => ['changes', '--since', '1d'], hasSucceeded: prints(/\/app\/later/), clusterOptions: withChangeLog },

  verify: { ...READS, args: () => ['verify', '--latest'], codes: { away: 1, unwritable: 0 }, hasSucceeded: prints(/ disk +proved +ok /) },
  status: { ...READS, args: () => ['status'], hasSucceeded: printsNewest },
  doctor: {
    ...WRITES,
    args: () => ['doctor'],
    codes: { away: 0, unwritable: 15, unmounted: 15 },
    hasSucceeded: prints(/backups: newest \w+ backup/),
  },
  'config check --connect': {
    ...WRITES,
    args: () => ['config', 'check', '--connect'],
    codes: { away: 1, unwritable: 1 },
    hasSucceeded: prints(/\bdisk\b/),
  },

  prune: {
    ...WRITES,
    args: () => ['prune'],
    codes: { away: 3, unwritable: 0, 'read-only': 1 },
    hasSucceeded: removesOldest,
    needsEveryListing: true,
    clusterOptions: () => ({ retention: { keepLast: 1 } }),
  },
  delete: {
    ...WRITES,
    args: ({ ids }) => ['delete', ids[0]!],
    codes: { away: 14, unwritable: 0, 'read-only': 3 },
    hasSucceeded: removesOldest,
    needsEveryListing: true,
  },
  sign: {
    ...WRITES,
    args: () => ['sign', '--yes'],
    codes: { away: 1, unwritable: 3 },
    hasSucceeded: prints(/^signed 2 backups/m),
    needsEveryListing: true,
    clusterOptions: (directory) => ({ signing: { keyFile: join(directory, 'signing-key') } }),
  },
  hold: { ...WRITES, args: () => ['hold', 'latest'], hasSucceeded: storesCheck('hold') },
  release: { ...WRITES, args: ({ ids }) => ['release', ids[1]!], hasSucceeded: storesCheck('release') },
  dismiss: {
    ...WRITES,
    args: () => ['dismiss', 'main'],
    codes: { away: 0, unwritable: 3 },
    hasSucceeded: prints(/is dismissed/),
    clusterName: 'renamed',
  },
  copy: {
    codes: READS.codes,
    names: READS.names,
    args: ({ directory }) => ['copy', 'latest', '--from', 'disk', '--from', 'other', '--to', join(directory, 'copy')],
    hasSucceeded: creates('copy/main'),
  },
  'copy --missing': {
    // The other store has every backup, but lacks a part of the record of runs.
    codes: WRITES.codes,
    names: WRITES.names,
    args: ({ directory }) => ['copy', '--missing', '--from', 'disk', '--to', 'other', '--to', join(directory, 'copy')],
    hasSucceeded: creates('copy/main'),
  },
  'accept-cluster': { ...READS, args: () => ['accept-cluster'], hasSucceeded: prints(/accepted/) },
  'accept-store': { ...IGNORES, args: () => ['accept-store', 'disk'], hasSucceeded: prints(/allowed to be empty/) },
} as const satisfies Record<string, Command>;
