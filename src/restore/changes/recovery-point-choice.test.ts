import { beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { seedBackup, seedCheck } from '../../../test/support/backups/backups.ts';
import { GENERATION_TWO, type ManifestFields } from '../../../test/support/backups/manifests.ts';
import { memoryStore, type MemoryStore } from '../../../test/support/stores/memory-store.ts';
import { writeSegment } from '../../../test/support/backups/change-log.ts';
import { readCatalog } from '../../catalog/load.ts';
import { encodeAbsence, encodeRecord, encodeRecordStart, encodeTime } from '../../changes/segments/frames.ts';
import { damageMarkKey } from '../../changes/segments/segments.ts';
import { IMPORTED_GENERATION } from '../../format/ids.ts';
import type { Manifest } from '../../format/types.ts';
import { WardenError } from '../../errors.ts';
import { encodeKeyValue } from '../../mvcc/key-value.ts';
import { encodeRevision } from '../../mvcc/revision.ts';
import { withFailedListing } from '../../store/failed-listing.ts';
import type { BackupSelector } from '../choose-backup.ts';
import { withFallbackHint } from '../fallback-hint.ts';
import type { Recording } from './gap.ts';
import { chooseRecoveryPoint, type ChosenRecoveryPoint } from './recovery-point-choice.ts';

const { signal } = new AbortController();
const NOW = new Date('2026-11-22T20:30:00.000Z');
const ms = (text: string): number => Date.parse(`2026-11-22T${text}Z`);

let stores: MemoryStore[];
let [eight, ten]: Manifest[] = [];
beforeEach(() => {
  stores = [memoryStore('local'), memoryStore('other')];
  eight = backup('08:00:00.000', 100);
  ten = backup('10:00:00.000', 300);
});

function backup(time: string, revision: number): Manifest {
  const at = `2026-11-22T${time}Z`;
  const fields: ManifestFields = {
    time: at,
    compactRevision: String(revision),
    revision: String(revision),
    marks: [{ time: at, revision: String(revision) }],
  };
  return seedBackup(stores, fields);
}

/**
 * Records one change per minute, starting at `begin`.
 * @param closed when the recorder closed the segment
 */
function record(first: number, last: number, begin: string, on: readonly MemoryStore[] = stores, closed?: string): string {
  const { lineage } = eight!;
  const entries: Buffer[] = [];
  for (let main = first; main <= last; main += 1)
    entries.push(
      encodeRecordStart(encodeRevision({ main: BigInt(main), sub: 0n, tombstone: false }), 0),
      encodeTime(ms(begin) + (main - first) * 60_000, BigInt(main)),
    );
  if (closed !== undefined) entries.push(encodeTime(ms(closed), BigInt(last)));
  const { key, body } = writeSegment({
    cluster: 'prod',
    lineage,
    first: BigInt(first),
    last: BigInt(last),
    entries,
    records: last - first + 1,
  });
  for (const store of on) store.objects.set(key, { body, modified: new Date(ms(begin) + (last - first) * 60_000 + 5_000) });
  return key;
}

const isOwnKey = (key: Buffer): boolean => key.toString() === 'own';

/**
 * Records one write for each key, and one time mark for all of them.
 * @param awaySinceMs undefined: without the entry of an absence
 */
function catchUp(first: number, keys: readonly string[], time: string, awaySinceMs?: number): void {
  const last = BigInt(first + keys.length - 1);
  const records = keys.map((key, index) => {
    const main = BigInt(first + index);
    const fields = { createRevision: main, modRevision: main, version: 1n, value: Buffer.alloc(0), lease: 0n, unknown: [] };
    return encodeRecord(encodeRevision({ main, sub: 0n, tombstone: false }), encodeKeyValue({ ...fields, key: Buffer.from(key) }));
  });
  const entries = [...(awaySinceMs === undefined ? [] : [encodeAbsence(awaySinceMs)]), ...records, encodeTime(ms(time), last)];
  const { key, body } = writeSegment({
    cluster: 'prod',
    lineage: eight!.lineage,
    first: BigInt(first),
    last,
    entries,
    records: keys.length,
  });
  for (const store of stores) store.objects.set(key, { body, modified: new Date(ms(time) + 5_000) });
}

async function choose(selector: BackupSelector, notes: string[] = [], recording: Partial<Recording> = {}): Promise<ChosenRecoveryPoint> {
  const catalog = await readCatalog(stores, 'prod', { signal });
  const command = (...args: readonly string[]): string => `restore ${args.join(' ')}`;
  return chooseRecoveryPoint(catalog, selector, {
    stores,
    identities: undefined,
    signal,
    now: NOW,
    command,
    recording: { covers: () => false, mayUse: () => true, isOwnKey, findLaterWrites: async () => undefined, ...recording },
    note: (each) => void notes.push(each),
  });
}

describe('a time without a zone', () => {
  /** Node re-reads the host's time zone when TZ changes. */
  function inZone(zone: string): void {
    vi.stubEnv('TZ', zone);
    onTestFinished(() => void vi.unstubAllEnvs());
  }

  test('the point in time is shown in UTC and in local time', async () => {
    inZone('Asia/Shanghai');
    expect((await choose({ at: '2026-11-22T09:30Z' })).notes[0]).toBe(
      'the point in time is 2026-11-22T09:30:00.000Z, which is 2026-11-22 17:30:00+08:00 in local time',
    );
    inZone('UTC');
    expect((await choose({ at: '2026-11-22T09:30' })).notes[0]).toBe(
      'the point in time is 2026-11-22T09:30:00.000Z, which is also local time',
    );
  });

  test.each([
    ['Asia/Shanghai', '2026-11-22 17:30', /UTC it selects revision 300 .* local time revision 100/],
    ['America/New_York', '2026-11-22 09:30', /UTC it selects revision 100 .* local time revision 300/],
    ['Asia/Kolkata', '2026-11-22 14:00', /UTC it selects revision 300 .* local time revision 100/],
    ['Asia/Shanghai', '2026-11-22 15:00', /UTC it selects revision 300 .* local time no usable data/],
    ['Asia/Shanghai', '2026-11-23 04:10', /UTC it selects a time in the future, and in local time revision 300/],
  ])('in %s, %s is refused, because local time means different data', async (zone, time, message) => {
    inZone(zone);
    for (const selector of [{ at: time }, { reference: time }])
      await expect(choose(selector)).rejects.toMatchObject({ code: 'time-zone-missing', message: expect.stringMatching(message) });
  });

  test('it is accepted if both mean the same data, or if that local time is in the future', async () => {
    inZone('Asia/Shanghai');
    expect((await choose({ at: '2026-11-22 19:00' })).backup.id).toBe(ten!.id);
    inZone('America/New_York');
    expect((await choose({ at: '2026-11-22 20:00' })).backup.id).toBe(ten!.id);
  });

  test('a time more than five minutes in the future is refused', async () => {
    await expect(choose({ at: '2026-11-22T20:36Z' })).rejects.toMatchObject({ hint: expect.stringContaining('latest') });
    expect((await choose({ at: '2026-11-22T20:34Z' })).backup.id).toBe(ten!.id);
  });
});

describe('a time while the recorder was away', () => {
  beforeEach(() => void record(301, 310, '10:01:00.000'));
  const revisionAt = async (time: string) => (await choose({ at: `2026-11-22T${time}Z` })).recoveryPoint?.revision;
  const refusal = (before: string, after: string) => ({
    code: 'refused',
    message: expect.stringContaining('the recorder was away until 2026-11-22T12:00:0'),
    hint: expect.stringContaining(`run \`restore ${before}\`. For the first point after it, run \`restore ${after}\``),
  });
  const upTo = (revision: number): string => `${ten!.id} --revision ${revision}`;

  test('is refused with the commands for both ends, also during the catch-up', async () => {
    catchUp(311, ['own'], '12:00:00.000', 0);
    catchUp(312, ['order'], '12:00:02.000', 0);
    catchUp(313, ['order', 'own'], '12:00:04.000', 0);
    record(315, 320, '12:01:00.000');
    await expect(revisionAt('11:00')).rejects.toMatchObject(refusal(upTo(310), upTo(314)));
    await expect(revisionAt('12:00:03')).rejects.toMatchObject(refusal(upTo(312), upTo(314)));
    expect([await revisionAt('10:10'), await revisionAt('12:00:30')]).toEqual([310n, 314n]);
  });

  test('is refused if only a mark for several revisions shows the absence, but a short lag is none', async () => {
    catchUp(311, ['order', 'order'], '12:00:00.000');
    catchUp(313, ['order', 'order'], '12:00:00.500');
    await expect(revisionAt('11:00')).rejects.toMatchObject(refusal(upTo(310), upTo(314)));
    expect(await revisionAt('12:00:00.200')).toBe(312n);
  });

  test('is accepted if no client has written meanwhile', async () => {
    catchUp(311, ['own', 'own'], '12:00:00.000', 0);
    catchUp(313, ['order'], '12:30:00.000');
    expect(await revisionAt('11:00')).toBe(310n);
  });

  test('begins when the recorder was last caught up', async () => {
    catchUp(311, ['order'], '12:00:00.000', ms('11:30:00.000'));
    expect(await revisionAt('11:30')).toBe(310n);
    await expect(revisionAt('11:31')).rejects.toMatchObject(refusal(upTo(310), upTo(311)));
  });

  test('lies between the backups of that period', async () => {
    catchUp(311, ['own', 'order', 'order'], '12:00:00.000', 0);
    const [first, second] = [backup('10:30:00.000', 311), backup('11:00:00.000', 312)];
    expect(await revisionAt('10:20')).toBe(310n);
    await expect(revisionAt('10:40')).rejects.toMatchObject(refusal(first.id, second.id));
    await expect(revisionAt('11:10')).rejects.toMatchObject(refusal(second.id, `${second.id} --revision 313`));
  });
});

describe('choosing the point in time', () => {
  test('without a change log, --at chooses the newest backup before the time', async () => {
    const chosen = await choose({ at: '2026-11-22T09:30' });
    expect(chosen).toMatchObject({ backup: { id: eight!.id }, recoveryPoint: undefined, requested: { gapMs: 5_400_000 } });
  });

  test('after the last change of a segment, the next change is found in the next segment', async () => {
    record(101, 110, '08:01:00.000', stores, '08:15:00.000');
    record(111, 120, '08:20:00.000');
    const { timeBracket, notes } = await choose({ at: '2026-11-22T08:12' });
    expect(timeBracket!.after).toMatchObject({ revision: 111n, timeMs: ms('08:20:00.000') });
    expect(notes[1]).toContain('and revision 111 at 2026-11-22T08:20:00.000Z');
  });

  test('a time between two writes means the earlier revision, and the surrounding marks are reported', async () => {
    record(101, 130, '08:01:00.000');
    record(131, 160, '08:31:00.000');
    const { recoveryPoint, timeBracket, notes, requested } = await choose({ at: '2026-11-22T08:45:30' });
    expect(recoveryPoint).toMatchObject({ backup: { id: eight!.id }, revision: 145n, segments: [{ first: 101n }, { first: 131n }] });
    expect(timeBracket).toEqual({
      before: expect.objectContaining({ timeMs: ms('08:45:00.000'), revision: 145n }),
      after: expect.objectContaining({ timeMs: ms('08:46:00.000'), revision: 146n }),
    });
    expect(notes[1]).toContain('revision 145 is the last one known to exist at 2026-11-22T08:45:30.000Z');
    expect(requested).toBeUndefined();
  });

  test('a time that the stored change log has not reached yet is a shortfall, and one within it is none', async () => {
    record(Number(ten!.revision) + 1, Number(ten!.revision) + 3, '10:01:00.000');
    const { shortfall, notes } = await choose({ at: '2026-11-22T10:03:13' });
    expect(shortfall).toContain('ENDS EARLY, at 2026-11-22T10:03:00.000Z, 13s before');
    expect(notes).toContain(shortfall);
    expect((await choose({ at: '2026-11-22T10:02:13' })).shortfall).toBeUndefined();
  });

  test('a time in a gap is refused with the command for each side, up to the last time at which the log had all writes', async () => {
    record(101, 130, '08:01:00.000', stores, '08:30:20.000');
    for (const selector of [{ at: '2026-11-22T09:30Z' }, { at: '2026-11-22T08:30:21Z' }, { reference: '2026-11-22T09:59Z' }])
      await expect(choose(selector)).rejects.toMatchObject({
        code: 'refused',
        message: expect.stringContaining('it lacks the writes after revision 130, last seen at 2026-11-22T08:30:20.000Z'),
        hint: `for the last point before the gap, run \`restore ${eight!.id} --revision 130\`. For the first point after it, run \`restore ${ten!.id}\``,
      });
    expect((await choose({ at: '2026-11-22T08:30:20Z' })).recoveryPoint?.revision).toBe(130n);
    expect((await choose({ at: '2026-11-22T10:00Z' })).backup.id).toBe(ten!.id);
  });

  test('a gap is refused although the next backup has its revisions, because their times are unknown', async () => {
    record(301, 310, '10:01:00.000');
    const time = '2026-11-22T12:00:00.000Z';
    seedBackup(stores, { time, compactRevision: '0', revision: '400', marks: [{ time, revision: '400' }] });
    await expect(choose({ at: '2026-11-22T11:00Z' })).rejects.toMatchObject({ hint: expect.stringContaining(`${ten!.id} --revision 310`) });
  });

  test('a lost segment is a gap, in the middle of the log and at its end', async () => {
    record(301, 310, '10:01:00.000');
    const key = record(311, 320, '10:11:00.000');
    for (const { objects } of stores) objects.set(damageMarkKey({ key }), objects.get(key)!);
    const refusal = { code: 'refused', hint: expect.stringContaining(`${ten!.id} --revision 310`) };
    for (const at of ['2026-11-22T10:15Z', 'now']) await expect(choose({ at })).rejects.toMatchObject(refusal);
    for (const { objects } of stores) for (const each of [key, damageMarkKey({ key })]) objects.delete(each);
    record(321, 330, '10:21:00.000');
    for (const at of ['2026-11-22T10:15Z', '2026-11-22T10:25Z', 'now']) await expect(choose({ at })).rejects.toMatchObject(refusal);
  });

  test('the end of an idle log is no gap, with or without a later backup', async () => {
    record(301, 310, '10:01:00.000');
    expect((await choose({ at: '2026-11-22T11:00Z' })).recoveryPoint?.revision).toBe(310n);
    backup('12:00:00.000', 310);
    backup('14:00:00.000', 500);
    const { backup: base, recoveryPoint } = await choose({ at: '2026-11-22T11:00Z' });
    expect(String(recoveryPoint?.revision ?? base.manifest.revision)).toBe('310');
  });

  test('before the window, and after recording was turned off, a time selects the earlier backup', async () => {
    record(290, 310, '09:50:00.000');
    const noon = backup('12:00:00.000', 400);
    backup('14:00:00.000', 500);
    for (const at of ['2026-11-22T09:00Z', '2026-11-22T09:55Z']) expect((await choose({ at })).backup.id).toBe(eight!.id);
    expect((await choose({ at: '2026-11-22T13:00Z' })).backup.id).toBe(noon.id);
  });

  test('a time without a zone that is in a gap only in UTC needs its zone', async () => {
    vi.stubEnv('TZ', 'Europe/Berlin');
    onTestFinished(() => void vi.unstubAllEnvs());
    record(101, 130, '08:01:00.000');
    const message = expect.stringMatching(/UTC it selects a gap .* local time revision 115/);
    await expect(choose({ at: '2026-11-22 09:15' })).rejects.toMatchObject({ code: 'time-zone-missing', message });
  });

  test('after the end of the log, later writes in the cluster are a gap, but `now` is still that end', async () => {
    record(301, 310, '10:01:00.000');
    const recording = { findLaterWrites: async (_: string, revision: bigint) => (revision === 310n ? '/var/lib/etcd' : undefined) };
    await expect(choose({ at: '2026-11-22T11:00Z' }, [], recording)).rejects.toMatchObject({
      code: 'refused',
      message: expect.stringContaining('it lacks the writes that /var/lib/etcd has after revision 310'),
      hint: expect.stringContaining(`${ten!.id} --revision 310`),
    });
    for (const at of ['2026-11-22T10:10Z', 'now']) expect((await choose({ at }, [], recording)).recoveryPoint?.revision).toBe(310n);
  });

  test('with recording turned on, a log that has ended before later backups, or has never begun, has a gap', async () => {
    const recording = { covers: () => true, findLaterWrites: async () => '/var/lib/etcd' };
    await expect(choose({ at: '2026-11-22T11:00Z' }, [], recording)).rejects.toMatchObject({ code: 'refused' });
    expect((await choose({ at: '2026-11-22T09:00Z' }, [], recording)).backup.id).toBe(eight!.id);
    record(101, 130, '08:01:00.000');
    const noon = backup('12:00:00.000', 400);
    await expect(choose({ at: '2026-11-22T11:00Z' }, [], recording)).rejects.toMatchObject({ hint: expect.stringContaining(noon.id) });
  });

  test('a store of the log that cannot be read is a gap only if the others do not reach the time', async () => {
    stores[1] = withFailedListing(stores[1]!, new Error('no route')) as MemoryStore;
    const gap = { code: 'refused', message: expect.stringContaining('store other may contain more changes') };
    expect((await choose({ at: '2026-11-22T09:00Z' })).backup.id).toBe(eight!.id);
    await expect(choose({ at: '2026-11-22T09:00Z' }, [], { covers: () => true })).rejects.toMatchObject(gap);
    record(301, 310, '10:01:00.000');
    await expect(choose({ at: '2026-11-22T11:00Z' })).rejects.toMatchObject(gap);
    expect((await choose({ at: '2026-11-22T10:05Z' }, [], { covers: () => true })).recoveryPoint?.revision).toBe(305n);
    expect((await choose({ at: 'now' })).recoveryPoint?.revision).toBe(310n);
    expect((await choose({ at: '2026-11-22T11:00Z' }, [], { mayUse: (store) => store === 'local' })).recoveryPoint?.revision).toBe(310n);
  });

  test('`now` is refused, with the command for the newest backup, if the only store of the log cannot be read', async () => {
    record(301, 310, '10:01:00.000', [stores[1]!]);
    stores[1] = withFailedListing(stores[1]!, new Error('no route')) as MemoryStore;
    await expect(choose({ at: 'now' })).rejects.toMatchObject({
      code: 'refused',
      message: expect.stringContaining('store other may contain more changes'),
      hint: `for the newest backup alone, as with --latest, run \`restore ${ten!.id}\``,
    });
    expect((await choose({ at: 'now' }, [], { mayUse: (store) => store === 'local' })).backup.id).toBe(ten!.id);
  });

  test('`now` is refused if the stores lack the configured log altogether, and the cluster has later writes', async () => {
    const findLaterWrites = async () => '/var/lib/etcd';
    await expect(choose({ at: 'now' }, [], { covers: () => true, findLaterWrites })).rejects.toMatchObject({ code: 'refused' });
    for (const recording of [{ covers: () => true }, { findLaterWrites }])
      expect((await choose({ at: 'now' }, [], recording)).backup.id).toBe(ten!.id);
  });

  test('`now` is the end of the change log, or the newest backup without one', async () => {
    expect(await choose({ at: 'now' })).toMatchObject({ backup: { id: ten!.id }, recoveryPoint: undefined });
    // The recorder's clock is ahead of this host's.
    record(301, 310, '21:01:00.000');
    const chosen = await choose({ at: ' NOW' });
    expect(chosen).toMatchObject({ backup: { id: ten!.id }, recoveryPoint: { revision: 310n }, reachedMs: ms('21:10:00.000') });
    expect(chosen.shortfall).toBeUndefined();
  });

  test('a revision in the change log has the time of its write, not that of its backup or its upload', async () => {
    record(101, 130, '08:01:00.000');
    for (const selector of [{ revision: 120n }, { reference: eight!.id, revision: 120n }])
      expect((await choose(selector)).reachedMs).toBe(ms('08:20:00.000'));
  });

  test('a revision that only an imported backup has is refused with its ID', async () => {
    record(101, 130, '08:01:00.000');
    const { id } = seedBackup(stores, {
      time: '2026-11-22T09:00:00.000Z',
      lineage: IMPORTED_GENERATION,
      compactRevision: '200',
      revision: '200',
    });
    await expect(choose({ revision: 200n })).rejects.toMatchObject({ message: `revision 200 is only in ${id}, but it was imported` });
  });

  test('a revision in a gap is refused with the nearest recovery points, but a backup after the gap is accepted', async () => {
    record(101, 130, '08:01:00.000');
    await expect(choose({ revision: 200n })).rejects.toMatchObject({
      code: 'revision-compacted',
      hint: `nearest recovery points: earlier \`restore ${eight!.id} --revision 130\`, later \`restore ${ten!.id}\``,
    });
    expect((await choose({ reference: ten!.id })).recoveryPoint).toBeUndefined();
    expect((await choose({ revision: 300n })).backup.id).toBe(ten!.id);
  });

  test('a note reports that a newer history has the same revision', async () => {
    record(101, 130, '08:01:00.000');
    const fields = { time: '2026-11-22T12:00:00.000Z', lineage: GENERATION_TWO, compactRevision: '0', revision: '140', marks: [] };
    const { id } = seedBackup(stores, fields);
    const { recoveryPoint, notes } = await choose({ revision: 120n });
    expect(recoveryPoint).toMatchObject({ backup: { id: eight!.id }, revision: 120n });
    expect(notes).toContain(`a newer history of the cluster also has a revision 120: \`restore ${id} --revision 120\``);
    expect((await choose({ revision: 135n })).backup.id).toBe(id);
  });

  test('a backup ID and a revision, as in the command for another host, select the recovery point', async () => {
    record(101, 130, '08:01:00.000');
    expect((await choose({ reference: eight!.id, revision: 120n })).recoveryPoint).toMatchObject({
      backup: { id: eight!.id },
      revision: 120n,
    });
  });

  test('--latest reports that later changes are stored', async () => {
    record(301, 310, '10:01:00.000');
    const { recoveryPoint, notes } = await choose({ latest: true });
    expect(recoveryPoint).toBeUndefined();
    expect(notes[0]).toMatch(/^NEWER DATA EXISTS: .* revision 310.* `--at now` instead of --latest/);
  });

  test('--latest names the time that includes the later changes, or the revision if that time cannot be read', async () => {
    expect((await choose({ latest: true })).leftOut).toBeUndefined();
    const key = record(301, 310, '10:01:00.000', stores, '10:30:00.000');
    const at = '2026-11-22T10:10:00.000Z';
    expect((await choose({ latest: true })).leftOut).toEqual({ from: '301', to: '310', args: ['--at', at] });
    expect((await choose({ at })).recoveryPoint?.revision).toBe(310n);
    for (const { objects } of stores) objects.set(key, { ...objects.get(key)!, body: Buffer.alloc(100) });
    expect((await choose({ latest: true })).leftOut?.args).toEqual([ten!.id, '--revision', '310']);
  });

  test('the fallback for a damaged backup is an older backup with the change log', async () => {
    expect((await choose({ latest: true })).substitute).toBeUndefined();
    record(101, 310, '08:01:00.000');
    const newest = { id: eight!.id, revision: 310n };
    const same = { id: eight!.id, revision: 300n };
    expect((await choose({ latest: true })).substitute).toEqual(newest);
    expect((await choose({ reference: ten!.id })).substitute).toEqual(same);
    expect((await choose({ revision: 310n })).substitute).toEqual(newest);
    expect((await choose({ reference: eight!.id })).substitute).toBeUndefined();
    const damage = new WardenError('verification-failed', 'frame 0 is damaged');
    expect(withFallbackHint(damage, [], newest)).toMatchObject({ hint: expect.stringContaining(`\`${eight!.id} --revision 310\``) });
  });

  test('a note reports a later backup that is known to be damaged', async () => {
    record(101, 310, '08:01:00.000');
    for (const store of stores)
      seedCheck([store], { id: ten!.id, kind: 'verify', outcome: 'failed', reason: 'page 7 is torn', store: store.name });
    const { recoveryPoint, notes } = await choose({ revision: 310n });
    expect(recoveryPoint?.backup.id).toBe(eight!.id);
    expect(notes).toContain(`${ten!.id} is newer, but its verification failed: page 7 is torn`);
    expect((await choose({ revision: 250n })).notes.join()).not.toContain(ten!.id);
  });

  test('a damaged segment is read from another store; if no copy is intact, the error names the segment and the previous recovery point', async () => {
    const key = record(101, 130, '08:01:00.000');
    const { body, modified } = stores[0]!.objects.get(key)!;
    stores[0]!.objects.set(key, { body: body.subarray(0, body.length - 9), modified });
    const notes: string[] = [];
    expect((await choose({ at: '2026-11-22T08:10:30' }, notes)).recoveryPoint?.revision).toBe(110n);
    expect(notes.join()).toContain('reading the copy on other instead');
    stores[1]!.objects.set(key, { body: body.subarray(0, body.length - 9), modified });
    await expect(choose({ at: '2026-11-22T08:10:30' })).rejects.toMatchObject({
      code: 'changes-damaged',
      message: expect.stringContaining(key),
      hint: expect.stringContaining('revision 100'),
    });
  });
});
