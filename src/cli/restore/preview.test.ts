import { describe, expect, test } from 'vitest';
import { noDifferences } from '../../inspect/diff.ts';
import { RESOURCES } from '../../kubernetes/resources.ts';
import type { Preview } from '../../restore/preview/preview.ts';
import { type RestoreEffect, Tally } from '../../restore/preview/tally.ts';
import { render } from '../output/text.ts';
import { previewText } from './preview.ts';

const command = (args: readonly string[]): string => `restore ${args.join(' ')}`;
const CLUSTER = { kind: 'cluster', name: 'main', revision: 20n, quorum: true, sameHistory: true } as const;

function previewed(
  keys: readonly (readonly [key: string, effect: RestoreEffect])[],
  changes: Partial<NonNullable<Preview['compared']>> = {},
): Preview {
  const tally = new Tally(RESOURCES, 2);
  for (const [key, effect] of keys) tally.add(Buffer.from(key), effect, false);
  return {
    time: '2026-11-22T10:00:00.000Z',
    ageMs: 3_600_000,
    revision: 10n,
    newer: [],
    compared: { ...tally.result(), with: CLUSTER, counts: noDifferences(), part: undefined, ...changes },
    error: undefined,
  };
}

function textOf(preview: Preview, detail: 'names' | 'summary' = 'summary'): string {
  return render(previewText(preview, detail, command), 2_000);
}

describe('the preview text', () => {
  test('starts with the age of the data and the number of changes', () => {
    expect(textOf(previewed([['/app/a', 'gone']]))).toMatch(
      /^The data is 1h old \(2026-11-22T10:00:00.000Z\)\. The restore would remove 1 key, compared with the running cluster at revision 20\.$/m,
    );
    const emptied = previewed([
      ['/app/a', 'back'],
      ['/app/b', 'back'],
      ['/app/c', 'gone'],
    ]);
    expect(textOf(emptied)).toContain('would bring back 2 keys and remove 1 key,');
    expect(textOf(previewed([]))).toMatch(/would undo nothing, compared with/);
  });

  test('reports what makes the comparison less reliable', () => {
    expect(textOf(previewed([], { with: { ...CLUSTER, quorum: false, sameHistory: false } }))).toContain(
      'at revision 20 (it has no quorum, so its newest changes may be missing; values were compared, because its history may differ from that of the backup).',
    );
    expect(textOf(previewed([], { with: { ...CLUSTER, kind: 'database', name: '/srv/db', quorum: false } }))).toContain(
      'compared with /srv/db on this host at revision 20.',
    );
    const refused = { ...CLUSTER, kind: 'database', name: '/srv/db', quorum: false, refusal: 'etcd rejects user root' } as const;
    expect(textOf(previewed([], { with: refused }))).toContain('/srv/db on this host at revision 20 (etcd rejects user root).');
  });

  test('reports which part was compared before the timeout', () => {
    const late = (part: NonNullable<Preview['compared']>['part']): string =>
      textOf({ ...previewed([], { part }), error: { code: 'timeout', message: 'the comparison did not finish within 20s' } });
    expect(late({ volumesAndNodes: true, before: Buffer.from('/registry/pods/a') })).toContain(
      'warning: only volumes and nodes, and the keys before /registry/pods/a were compared, because the comparison did not finish within 20s.',
    );
    expect(late({ volumesAndNodes: false, before: undefined })).toContain('warning: only some volumes and nodes were compared');
  });

  test('never presents an unfinished comparison as the whole effect', () => {
    const part = { volumesAndNodes: true, before: undefined };
    const error = { code: 'unreachable', message: 'the connection was lost' } as const;
    const withoutDifferences = textOf({ ...previewed([], { part }), error });
    expect(withoutDifferences).toContain('at revision 20 did not finish, so the effect of the restore is unknown.');
    expect(withoutDifferences).not.toMatch(/nothing|--timeout/);
    expect(textOf({ ...previewed([['/app/a', 'gone']], { part }), error })).toContain('The restore would at least remove 1 key.');
  });

  test('shows names only on request, and otherwise the largest rows', () => {
    const many = Array.from({ length: 20 }, (_, index) => [`/registry/pods/n${index}/p`, 'gone'] as const);
    const preview = previewed([
      ...many,
      ['/registry/pods/n0/q', 'gone'],
      ['/registry/pods/n0/r', 'gone'],
      ['/registry/minions/n1', 'back'],
    ]);
    const short = textOf(preview);
    expect(short.split('\n').filter((line) => line.endsWith('Pod'))).toHaveLength(14);
    expect(short).toContain('(6 smaller rows: see `restore --preview`)');
    const long = textOf(preview, 'names');
    expect(long).toMatch(/^Node\n {2}back {5}n1$/m);
    expect(long).toMatch(/^Pod in n0\n {2}gone {5}p\n {2}gone {5}q\n {2}gone {5}\(1 more: use --limit or --full\)$/m);
  });

  test('explains why nothing was compared, and how to compare', () => {
    const failed: Preview = { ...previewed([]), compared: undefined, error: { code: 'unreachable', message: 'no member responds' } };
    expect(textOf(failed)).toMatch(
      /Nothing could be compared, because no member responds\. Use --data-dir to specify the data directory .*\. If the cluster runs at a different address, .* --endpoints\.$/,
    );
  });

  test('prints the hint of the error on one line', () => {
    const hint = `etcdctl role grant-permission ROLE read --prefix=true PREFIX ${'x'.repeat(80)}`;
    const error = { code: 'permission-denied', message: 'user ops may not read all of these keys', hint } as const;
    const text = textOf({ ...previewed([]), compared: undefined, error });
    expect(text.split('\n')).toContain(`hint: ${hint}`);
    expect(text).not.toContain('--endpoints');
  });

  test('does not send control characters in keys to the terminal', () => {
    expect(textOf(previewed([['/app/\u001b[2J/x', 'gone']]), 'names')).not.toContain('\u001b');
  });
});
