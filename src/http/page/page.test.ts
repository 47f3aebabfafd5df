import { gzipSync } from 'node:zlib';
import { describe, expect, test } from 'vitest';
import { calm, clusterOf, DAY, large, modelOf, NOW, troubled } from '../../../test/support/page-models.ts';
import type { Finding } from '../../doctor/types.ts';
import type { PageModel } from './model.ts';
import { renderPage } from './page.ts';
import { withoutDetails } from './without-details.ts';

function headlineOf(model: PageModel): string | undefined {
  return /<h1[^>]*>([^<]*)</.exec(renderPage(model))?.[1];
}

describe('the headline', () => {
  const healthy = clusterOf('prod');
  const old = { ...clusterOf('old', {}, 2 * DAY), verdict: 'bad' as const, protection: 'exposed' as const };
  const noQuorum = clusterOf('edge', { verdict: 'bad', findings: [{ code: 'no-quorum', measured: '1 of 3 members responds' }] });
  const fresh = clusterOf('new', { verdict: 'unknown', protection: 'unknown' });
  const off = { ...fresh, name: 'edge', verdict: 'ok' as const, backupsOff: true, backups: { ...fresh.backups, newestMs: undefined } };
  test.each([
    ['a cluster without backups', [off], 'edge is available'],
    ['clusters with and without backups', [healthy, off], 'prod is protected'],
    [
      'a cluster without backups before its first probe',
      [{ ...off, verdict: 'unknown' as const, etcd: undefined }],
      'The state of edge is not known yet',
    ],
    ['an unhealthy cluster without backups', [{ ...noQuorum, backupsOff: true }], 'edge: the cluster has no quorum'],
    ['one healthy cluster', [healthy], 'prod is protected'],
    ['two healthy clusters', [healthy, clusterOf('staging')], 'Both clusters are protected'],
    ['a backup that is too old', [healthy, old], 'old is not protected'],
    ['several unprotected clusters', [healthy, old, { ...old, name: 'older' }], '2 of 3 clusters are not protected'],
    ['unhealthy members with good backups', [healthy, noQuorum], 'edge: the cluster has no quorum'],
    ['stores that are not listed yet', [{ ...fresh, backups: { ...fresh.backups, newestMs: undefined } }], 'Listing backups'],
    ['no cluster', [], 'No cluster is configured'],
  ])('describes %s', (_, clusters, headline) => {
    expect(headlineOf(modelOf(clusters))).toBe(headline);
  });

  test('reports a broken daemon first', () => {
    expect(headlineOf(modelOf([healthy], { findings: [{ code: 'scheduler-stuck', measured: 'no tick for 9m' }] }))).toBe(
      'The scheduler has stopped',
    );
  });
});

describe('the summary agrees with the details', () => {
  const textOf = (...clusters: PageModel['clusters']): string =>
    renderPage(modelOf(clusters))
      .replaceAll(/<[^>]*>/g, ' ')
      .replaceAll(/\s+/g, ' ');
  const healthy = clusterOf('prod');
  const failed = { code: 'backup-failed', measured: 'the last 9 backup attempts failed' } as const;
  const noQuorum = { code: 'no-quorum', measured: '1 of 3 members responds' } as const;

  test('backups are healthy only if no cluster shows a problem with them', () => {
    const down = clusterOf('edge', { verdict: 'bad', findings: [noQuorum] });
    expect(textOf(healthy, down)).toContain('All backups are healthy.');
    expect(textOf(healthy, { ...down, findings: [noQuorum, failed] })).toContain('has no quorum An earlier backup is still recent enough.');
    expect(textOf({ ...healthy, verdict: 'warn', findings: [failed] }, down)).toContain('has no quorum prod: the last backup failed.');
  });

  test('a failed backup, a shortfall or a limit is in the summary, also without details', () => {
    const failing = clusterOf('prod', { verdict: 'warn', findings: [failed] });
    const short = clusterOf('prod', { verdict: 'warn', protection: 'limited', findings: [{ ...failed, isShortfall: true }] });
    const limited = clusterOf('prod', { verdict: 'warn', protection: 'limited', findings: [{ code: 'store-ephemeral', measured: '' }] });
    const publicText = (cluster: typeof healthy): string => textOf(...withoutDetails(modelOf([cluster])).clusters);
    expect(headlineOf(modelOf([failing]))).toBe('prod: the last backup failed');
    expect(publicText(short)).toContain('prod is only partly protected The newest backup falls short of its configuration.');
    expect(publicText(limited)).toContain('prod is only partly protected Backups are on no persistent volume.');
    expect(textOf(short) + textOf(limited)).not.toContain('Protected for');
  });

  test('the backups on the disk count while the bucket is down', () => {
    const disk = { name: 'disk', backups: 7, bytes: 1, newestMs: NOW, missing: 0, error: undefined };
    const stores = [disk, { ...disk, name: 'bucket', backups: 0, newestMs: undefined, error: 'connection refused' }];
    const text = textOf({ ...healthy, stores, backups: { ...healthy.backups, complete: 0, partial: 7, damaged: 0 } });
    expect(text).toContain('Kept 7 backups unknown on bucket');
    expect(text).toContain('Newest complete backup');
  });
});

describe('a problem', () => {
  /** What is visible before any disclosure of a problem is opened. */
  const firstScreenOf = (...clusters: PageModel['clusters']): string =>
    /<main>.*<\/main>/s
      .exec(renderPage(modelOf(clusters)))![0]
      .replaceAll(/(<details class="more".*?<\/summary>).*?<\/details>/gs, '$1')
      .replaceAll(/<[^>]*>/g, '')
      .replaceAll(/\s+/g, ' ');
  const outage: Finding = {
    code: 'no-quorum',
    isUnreached: true,
    measured: 'cannot reach etcd from here: connection refused',
    cause: 'nothing listens at m1',
    steps: [
      { title: 'start etcd', why: 'cannot reach etcd from here', isRoutine: true, commands: ['systemctl start etcd'] },
      { title: 'recover', commands: ['etcd-warden recover'], furtherWay: 'if it cannot be started' },
    ],
  };
  const failed: Finding = { code: 'backup-failed', measured: 'the last attempt failed: connection refused' };
  const stopped = clusterOf('prod', { verdict: 'bad', etcd: undefined, findings: [outage, failed] });

  test('has its title and its cause once, then the safest step, and the last resort only in a disclosure', () => {
    const text = firstScreenOf(stopped, clusterOf('staging'));
    expect(text.match(/cannot reach etcd|nothing listens|refused|systemctl start etcd|etcd-warden recover/gi)).toEqual([
      'cannot reach etcd',
      'Nothing listens',
      'systemctl start etcd',
    ]);
    expect(text).toContain('Also, the last backup failed.');
    expect(text).toContain('Details, and the steps if it cannot be started');
    expect(renderPage(modelOf([stopped])).replaceAll(/<[^>]*>/g, '')).toMatch(/connection refused.*etcd-warden recover/s);
  });

  test('keeps a loss on the first screen', () => {
    const old: Finding = { code: 'too-old', measured: 'the newest backup is 9h old' };
    const text = firstScreenOf({ ...stopped, protection: 'exposed', findings: [outage, old] });
    expect(text).toMatch(/prod is not protected Cannot reach etcd from here\..*Also, the newest backup is 9h old\./);
  });

  test('of a store that three clusters share appears once, and advises no backup', () => {
    const findings: Finding[] = [
      { code: 'store-missing', subject: 's3-frankfurt', measured: '/mnt is empty' },
      { code: 'too-old', hasRecentCopy: true, measured: 'old', steps: [{ title: 'take a backup', commands: ['etcd-warden backup'] }] },
    ];
    const stores = stopped.stores.map((store, index) => (index === 0 ? store : { ...store, error: '/mnt is empty' }));
    const text = firstScreenOf(
      ...['a', 'b', 'c'].map((name) => clusterOf(name, { verdict: 'bad', protection: 'exposed', findings, stores })),
    );
    expect(text.match(/\/mnt is empty|mount the disk|take a backup|not protected/gi)).toEqual(['/mnt is empty', 'Mount the disk']);
  });
});

test('critical clusters come first and are expanded, and healthy clusters are collapsed', () => {
  const opened = [...renderPage(troubled()).matchAll(/<details[^>]* id="cluster-([^"]*)"[^>]*?( open)?>/g)].map(([, id, open]) => [
    id,
    open !== undefined,
  ]);
  expect(opened).toEqual([
    ['payments', true],
    ['prod', false],
    ['staging', false],
    ['legacy-2024', false],
  ]);
});

test('twenty clusters stay below 60 KiB after gzip', () => {
  expect(gzipSync(renderPage(large())).length).toBeLessThan(60 * 1024);
});

describe('on a non-loopback address', () => {
  /** Returns every string in the model, with its path. */
  function textsOf(value: unknown, path = ''): [path: string, text: string][] {
    if (typeof value === 'string') return [[path, value]];
    if (typeof value !== 'object' || value === null) return [];
    return Object.entries(value).flatMap(([key, inner]) => textsOf(inner, `${path}.${key}`));
  }

  /** Replaces every string with a searchable marker. Codes and other enum values are kept. */
  function marked(value: unknown, path = ''): unknown {
    if (typeof value === 'string')
      return /\.(code|verdict|protection|role|drill)$/.test(path) ? value : `SECRET${path.replaceAll(/\W/g, '-')}`;
    if (Array.isArray(value)) return value.map((inner, index) => marked(inner, `${path}.${index}`));
    if (typeof value !== 'object' || value === null) return value;
    return Object.fromEntries(Object.entries(value).map(([key, inner]) => [key, marked(inner, `${path}.${key}`)]));
  }

  test('no text of the model reaches the page, except the version and the names of clusters and stores', () => {
    const model = marked(troubled()) as PageModel;
    const all = textsOf(model).filter(([, text]) => text.startsWith('SECRET'));
    expect(all.length).toBeGreaterThan(30);
    const full = renderPage(model);
    expect(all.filter(([, text]) => !full.includes(text))).toEqual([]);
    const reduced = renderPage(withoutDetails(model));
    const shown = all.filter(([, text]) => reduced.includes(text)).map(([path]) => path.replaceAll(/\.\d+/g, ''));
    expect(new Set(shown)).toEqual(new Set(['.version', '.clusters.name', '.clusters.stores.name']));
  });

  test('the page has neither the timeline nor clusters that were only found in the stores', () => {
    const page = renderPage(withoutDetails(troubled()));
    expect(page).not.toContain('legacy-2024');
    expect(page).not.toContain('<figure');
    expect(renderPage(troubled())).toContain('<figure');
  });

  test('the page still names the problem, with its reason and advice', () => {
    const page = renderPage(withoutDetails(troubled()));
    expect(page).toContain('The newest backup is too old');
    expect(page).toContain('A restore would lose everything written since');
    expect(page).toContain('2 of 3 members respond');
  });
});

test('times are relative, with the exact time next to them', () => {
  const page = renderPage(calm());
  expect(page).toContain('<time datetime="2026-05-19T12:20:08Z" title="2026-05-19 12:20 UTC">2 h 12 min ago</time>');
  expect(page).toContain('2026-05-19 14:32:08 UTC');
});

test('each collapsed cluster shows its next backup', () => {
  const rows = renderPage(large()).match(/<li class="next">next <time[^>]*>in 3 h 28 min</g);
  expect(rows).toHaveLength(20);
});

test('an age below a minute has one bound', () => {
  expect(renderPage(modelOf([clusterOf('a', {}, 5_000), clusterOf('b', {}, 9_000)]))).toContain('<dd>&lt; 1 min old');
});

test('commands in backticks are code wherever they appear, and paths of the manual are links if its address is known', () => {
  const text = 'run `etcd-warden doctor`: docs/guides/restore.md, not /srv/docs/guides/a.md';
  const healthy = clusterOf('prod');
  const cluster = clusterOf('prod', {
    findings: [{ code: 'too-old', measured: text, evidence: [text], remedy: text }],
    stores: [{ ...healthy.stores[0]!, error: text }],
    running: [{ title: 'backup', sinceMs: NOW, message: text, progress: undefined }],
    backups: { ...healthy.backups, needs: [text] },
  });
  const mainOf = (part: Partial<PageModel>): string => /<main>.*<\/main>/s.exec(renderPage(modelOf([cluster], part)))![0];
  expect(mainOf({})).not.toMatch(/`|href="http/);
  const linked = mainOf({ runbookUrl: 'https://wiki.example/"docs' });
  expect(linked).toContain('<a href="https://wiki.example/&quot;docs/guides/restore.md">docs/guides/restore.md</a>');
  expect(linked).not.toContain('a.md</a>');
});

test('out-of-range times do not break the page', () => {
  const { backups } = clusterOf('prod');
  expect(
    renderPage(modelOf([clusterOf('prod', { backups: { ...backups, newestMs: 9e15, oldestMs: NaN, provedMs: -9e15 } })], { nowMs: NOW })),
  ).toContain('unknown');
});

test('a store with its own retention shows its rules, its oldest backup and what waits for another store', () => {
  const disk = { name: 'disk', backups: 5, bytes: 9, newestMs: NOW, oldestMs: NOW - 3 * DAY, missing: 0, error: undefined };
  const model = modelOf([clusterOf('prod', { stores: [{ ...disk, rules: 'keepLast 3', waiting: 2 }] })]);
  for (const shown of [model, withoutDetails(model)])
    expect(renderPage(shown).replaceAll(/<[^>]*>/g, '')).toMatch(/keepLast 3, oldest 3\D+ago; 2 waiting for another store/);
});
