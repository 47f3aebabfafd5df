import { describe, expect, test } from 'vitest';
import { sampleManifest } from '../../../test/support/backups/manifests.ts';
import { ASSUMED_OWNER } from '../../catalog/generations/owner.ts';
import type { Backup, Catalog, Copy } from '../../catalog/types.ts';
import { WardenError } from '../../errors.ts';
import { age, BACKUP_COLUMNS, catalogNotes, type BackupRow } from './backups.ts';

const good: Copy = { store: 'local', manifest: 'present', data: 'present', check: undefined, intactMs: {}, verified: true };

function backup(fields: Partial<Backup> = {}): Backup {
  const manifest = sampleManifest({ stores: ['local', 's3'] });
  return {
    id: manifest.id,
    cluster: 'prod',
    generationId: manifest.lineage,
    timeMs: Date.parse(manifest.time),
    asOfMs: Date.parse(manifest.time),
    manifest,
    copies: [good, { ...good, store: 's3' }],
    state: 'complete',
    unasked: [],
    drills: [],
    held: undefined,
    suspect: undefined,
    proof: undefined,
    ...fields,
  };
}

function cell(title: string, fields: Partial<Backup>, row: Partial<BackupRow> = {}): unknown {
  const fullRow = { backup: backup(fields), generation: undefined, retention: '', nowMs: 0, unreachable: [], ...row };
  const value = BACKUP_COLUMNS.find((column) => column.title === title)?.value;
  return typeof value === 'function' ? value(fullRow) : undefined;
}

const check = (outcome: 'ok' | 'failed', level: 'stored' | 'content'): Copy['check'] => ({
  schema: 1,
  kind: 'verify',
  id: 'x',
  time: '2026-11-22T11:00:00.000Z',
  tool: 'etcd-warden',
  outcome,
  level,
});

describe('a row of `list`', () => {
  test('shows the verdict once if it is the same for all stores', () => {
    expect(cell('VERIFIED', {})).toBe('content');
    expect(cell('VERIFIED', { copies: [good, { ...good, store: 's3', check: check('ok', 'stored') }] })).toBe('local content; s3 stored');
    const proof = { revision: '41', compactRevision: '-1', hash: 6, members: ['m2'] };
    expect(cell('VERIFIED', { proof })).toBe('proved');
    expect(cell('VERIFIED', { proof, copies: [{ ...good, check: check('ok', 'stored') }] })).toBe('proved');
    expect(cell('VERIFIED', { copies: [{ ...good, check: check('failed', 'stored'), verified: false }] })).toBe('FAILED');
    expect(cell('VERIFIED', { copies: [{ ...good, verified: false }] })).toBe('no');
    expect(cell('VERIFIED', { copies: [] })).toBe('no');
  });

  test('shows a store that got its copy later, once that is complete', () => {
    const intended = [good, { ...good, store: 's3' }];
    expect(cell('STORES', { copies: [...intended, { ...good, store: 'added' }] })).toBe('local s3 added');
    expect(cell('STORES', { copies: [...intended, { ...good, store: 'added', manifest: 'missing' }] })).toBe('local s3');
  });

  test('shows for each intended store whether it has the copy', () => {
    expect(cell('STORES', {})).toBe('local s3');
    expect(cell('STORES', { copies: [good] })).toBe('local s3(missing)');
    expect(cell('STORES', { copies: [good], unasked: ['s3'] })).toBe('local s3(not queried)');
    expect(cell('STORES', { copies: [good] }, { unreachable: ['s3'] })).toBe('local s3(unreachable)');
    expect(cell('STORES', { copies: [good, { ...good, store: 's3', data: 'wrong-size' }] })).toBe('local s3(missing)');
  });

  test('shows a hold with its reason', () => {
    expect(cell('LABEL', { held: 'audit' })).toBe('held: audit');
    expect(cell('LABEL', { held: '' })).toBe('held');
  });

  test('shows the age with at most two units, also for the future', () => {
    expect(age(3 * 86_400_000 + 5 * 3_600_000 + 7000)).toBe('3d5h');
    expect(age(-60_000)).toBe('in 1m');
  });
});

describe('catalog notes', () => {
  const empty: Catalog = {
    cluster: 'prod',
    backups: [],
    generations: [],
    discontinuities: [],
    owner: ASSUMED_OWNER,
    facts: [],
    anomalies: [],
    leftovers: [],
    drills: [],
    addresses: new Map(),
    unreachable: [],
  };

  test('a healthy catalog has none', () => {
    expect(catalogNotes(empty)).toEqual([]);
  });

  test('names unreadable stores, foreign objects and generations that are not accepted', () => {
    const generation = { id: 'abc', clusterId: 'c1', firstId: 'id1', state: 'active', isReleased: false, isOrderKnown: true } as const;
    const notes = catalogNotes({
      ...empty,
      generations: [generation, { ...generation, id: 'def', state: 'unaccepted' }],
      anomalies: [{ store: 's3', key: 'prod/x', kind: 'foreign', detail: 'not a name of ours', modified: new Date(0) }],
      unreachable: [{ store: 'nfs', error: new WardenError('store-unavailable', 'no route') }],
    });
    expect(notes).toEqual([
      'store nfs could not be listed: no route',
      's3: prod/x: foreign (not a name of ours)',
      'generation 2 (def, cluster c1, since id1) is not accepted, so no older backup is removed; if this is the right cluster: `etcd-warden accept-cluster --cluster prod`',
    ]);
  });

  test('advises the way back from an emptied generation, until a later one has a backup', () => {
    const generations = [
      { id: 'def', clusterId: 'c1', firstId: 'b2', state: 'unaccepted', isReleased: false, isOrderKnown: true },
    ] as const;
    const emptied = backup({ id: 'b2', emptiedAfter: 'b1', generationId: 'def', manifest: { ...sampleManifest(), empty: true } });
    const backups = [backup({ id: 'b1' }), emptied];
    expect(catalogNotes({ ...empty, generations, backups })[0]).toMatch(
      /`etcd-warden recover b1`.*Only after .*backup --accept-cluster.*on purpose, run `etcd-warden accept-cluster/,
    );
    expect(catalogNotes({ ...empty, generations, backups: [...backups, backup({ id: 'b3' })] })[0]).not.toContain('recover');
  });

  test('says where the superseded backups of a cluster end, if later ones count again', () => {
    const superseded = ['b1', 'b2'].map((id) => backup({ id, supersededBy: 'ab' }));
    expect(catalogNotes({ ...empty, backups: superseded })).toEqual([expect.stringMatching(/is superseded .* from b1 on are/)]);
    const notes = catalogNotes({ ...empty, backups: [...superseded, backup({ id: 'b3' })] });
    expect(notes).toEqual([expect.stringMatching(/was superseded .* from b1 to b2 are/)]);
  });

  test('names a modified manifest even if another store has the signed one', () => {
    const backup = { id: '20261122T100000123Z-k3f9qa' };
    const anomaly = { store: 's3', kind: 'not-signed', detail: 'its signature is not valid', modified: new Date(0) } as const;
    const anomalies = [{ ...anomaly, key: `prod/${backup.id}.r7.json` }];
    const notes = (backups: unknown[]): string[] => catalogNotes({ ...empty, anomalies, backups: backups as Catalog['backups'] });
    expect(notes([backup])).toEqual([`s3: prod/${backup.id}.r7.json: not-signed (its signature is not valid)`]);
    expect(notes([])).toEqual([expect.stringContaining(`1 backup without a trusted signature: ${backup.id}`)]);
  });

  test('names backups with an uncertain time, and the bounds that their content shows', () => {
    const backups = [{ id: 'b1', doubt: { afterMs: 0, beforeMs: undefined } }] as unknown as Catalog['backups'];
    expect(catalogNotes({ ...empty, backups })).toEqual([
      'the time of b1 is uncertain: its content shows that the data is newer than 1970-01-01T00:00:00.000Z. The clock was wrong, or the member was lagging',
    ]);
  });
});
