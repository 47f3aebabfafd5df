import { expect, test } from 'vitest';
import { seedBackup } from '../../../test/support/backups/backups.ts';
import { memoryStore } from '../../../test/support/stores/memory-store.ts';
import { clusterConfig } from '../../../test/support/daemon-fakes.ts';
import { inventoryOf } from '../../backup/inventory/inventory.ts';
import { readCatalog } from '../../catalog/load.ts';
import { HOUR_MS } from '../../util/units.ts';
import { evaluateDueCopies, withDueCopies, withoutRunningUploads } from './due-copies.ts';

interface Situation {
  /** For each backup, whether the store `nas` has it. */
  readonly onNas: readonly boolean[];
  /** The index of the backup whose upload has failed on this host. */
  readonly failed?: number;
  readonly intended?: readonly string[];
  readonly takenOn?: string;
  readonly isDirectory?: boolean;
  readonly ageMs?: number;
}

async function factsOf({ onNas, failed, intended = ['disk', 'nas'], takenOn = 'here', isDirectory = true, ageMs = 1000 }: Situation) {
  const [disk, nas] = [memoryStore('disk'), memoryStore('nas')];
  const ids: string[] = [];
  for (const [index, isOnNas] of onNas.entries()) {
    const fields = { time: `2026-11-22T1${index}:00:00.000Z`, stores: intended, host: takenOn, parent: ids.at(-1) };
    ids.push(seedBackup(isOnNas ? [disk, nas] : [disk], fields).id);
  }
  const catalog = await readCatalog([disk, nas], 'prod', { signal: new AbortController().signal });
  const nowMs = catalog.backups.at(-1)!.timeMs + ageMs;
  const policy = clusterConfig().retention;
  const inventory = { ...inventoryOf(catalog, ['disk', 'nas'], { policy, now: new Date(nowMs) }), directories: isDirectory ? ['nas'] : [] };
  const failedCopies = failed === undefined ? undefined : { id: ids[failed]!, stores: [{ store: 'nas', message: 'read-only' }] };
  const facts = { catalog, inventory, newest: inventory.newest, policy, timeoutMs: 6 * HOUR_MS, host: 'here', failedCopies };
  return { facts: { ...facts, areNamesConfigured: true }, nowMs };
}

async function measure(situation: Situation): Promise<string[]> {
  const { facts, nowMs } = await factsOf(situation);
  return evaluateDueCopies(facts, nowMs).map(({ measured }) => measured.replace(facts.newest!.id, 'ID'));
}

test.each<[string, Situation, string]>([
  ['its upload has failed', { onNas: [true, false], failed: 1 }, 'ID: read-only'],
  ['the previous one is missing too', { onNas: [false, false] }, 'ID, and the one before it'],
  ['another host fills the same bucket', { onNas: [false, false], takenOn: 'there', isDirectory: false }, 'ID, and the one before it'],
  ['no upload lasts that long', { onNas: [false], ageMs: 7 * HOUR_MS }, 'ID'],
])('doctor warns of a store without the newest backup if %s', async (_, situation, what) => {
  expect(await measure(situation)).toEqual([`store nas lacks the newest backup ${what}`]);
});

test.each<[string, Situation]>([
  ['the copy may still be written', { onNas: [true, false] }],
  ['only an earlier upload has failed, and was repaired', { onNas: [true, false], failed: 0 }],
  ['the failed copy was made later', { onNas: [true, true], failed: 1 }],
  ['only an older backup is missing', { onNas: [false, true] }],
  ['the store was added since', { onNas: [false, false], intended: ['disk'], ageMs: 7 * HOUR_MS }],
  ['another host took it, and may have its own directory', { onNas: [false, false], takenOn: 'there' }],
])('doctor does not warn if %s', async (_, situation) => {
  expect(await measure(situation)).toEqual([]);
});

test('without a configuration file, the name of a store does not show that a backup was meant for it', async () => {
  const { facts, nowMs } = await factsOf({ onNas: [false, false] });
  expect(evaluateDueCopies(facts, nowMs)).toHaveLength(1);
  expect(evaluateDueCopies({ ...facts, areNamesConfigured: false }, nowMs)).toEqual([]);
});

test('without a configuration file, a copy that has failed on this host is still reported', async () => {
  const { facts, nowMs } = await factsOf({ onNas: [false, false], failed: 1 });
  expect(evaluateDueCopies({ ...facts, areNamesConfigured: false }, nowMs)).toMatchObject([{ code: 'copies-missing', subject: 'nas' }]);
});

test('a store that is far behind has one finding, with the cause and its remedy', () => {
  const old = { code: 'copies-missing', subject: 'nas', measured: 'old' } as const;
  const due = { ...old, measured: 'read-only', remedy: 'Test it.' };
  const other = { ...due, subject: 's3' };
  expect(withDueCopies([old], [due, other])).toEqual([{ ...due, measured: 'old; read-only' }, other]);
});

test.each<[string, boolean, Situation]>([
  ['its first copy may still be written', false, { onNas: [false] }],
  ['its first upload has failed', true, { onNas: [false], failed: 0 }],
  ['no upload lasts that long', true, { onNas: [false], ageMs: 7 * HOUR_MS }],
  ['it lacks another copy too', true, { onNas: [false, false] }],
  ['only another host knows how the upload has ended', true, { onNas: [false], takenOn: 'there' }],
])('a store without a backup, if %s, is far behind: %s', async (_, isReported, situation) => {
  const { facts, nowMs } = await factsOf(situation);
  const assessed = [{ code: 'copies-missing', subject: 'nas', measured: 'it has no verified backup' }] as const;
  expect(withoutRunningUploads(assessed, facts, nowMs)).toEqual(isReported ? assessed : []);
});
