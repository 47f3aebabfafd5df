// @programs chromium
import type { Browser, BrowserContextOptions, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { timelineStartOf } from '../../../src/backup/inventory/timeline.ts';
import { readCatalog } from '../../../src/catalog/load.ts';
import type { Config } from '../../../src/config/types.ts';
import { pageModel } from '../../../src/daemon/status/page-model.ts';
import { favicon } from '../../../src/http/page/html.ts';
import { listen, type Listener } from '../../../src/http/listener.ts';
import type { PageModel } from '../../../src/http/page/model.ts';
import { acceptedHosts, probeRoutes } from '../../../src/http/routes.ts';
import { readTimeline } from '../../../src/runs/read-timeline.ts';
import { silentLogger } from '../../../src/telemetry/logger.ts';
import { HOUR_MS } from '../../../src/util/units.ts';
import { batchOf, idAt, sampleRun } from '../../support/backups/runs.ts';
import { clusterStatus, inventoryResult } from '../../support/daemon-fakes.ts';
import { memoryStore } from '../../support/stores/memory-store.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';
import { accessibilityProblems, horizontalOverflow, startBrowser } from '../../support/browser.ts';
import { calm, clusterOf, large, modelOf, NOW, troubled } from '../../support/page-models.ts';
import { freePorts } from '../../support/network/ports.ts';

const REFRESH_MS = 10_000;
const HIDDEN_REFRESH_MS = 30_000;
/** A browser is slow on a busy host. */
const LONG_WAIT = { timeout: 60_000 };

let browser: Browser;
let listener: Listener | undefined;
let model: PageModel;
beforeAll(async () => {
  browser = await startBrowser();
});
afterEach(async () => {
  await Promise.all(browser.contexts().map((context) => context.close()));
  await listener?.close();
  listener = undefined;
});
afterAll(() => browser.close());

async function serve(shown: PageModel, { port = 0, details = true } = {}): Promise<string> {
  model = shown;
  const source = {
    ready: () => ({ ready: true, reasons: [], clusters: {} }),
    metrics: () => Promise.resolve({ contentType: 'text/plain', body: '' }),
    page: () => model,
  };
  const handler = probeRoutes(source, { hosts: acceptedHosts('127.0.0.1', []), details });
  listener = await listen({ address: { host: '127.0.0.1', port }, option: 'http.listen', handler, logger: silentLogger });
  return `http://127.0.0.1:${listener.address.port}/`;
}

/** Opens the page. `complaints` collects its errors, policy violations and requests for anything but the page itself. */
async function open(url: string, options: BrowserContextOptions = {}): Promise<{ page: Page; complaints: string[] }> {
  const context = await browser.newContext({ viewport: { width: 1280, height: 800 }, reducedMotion: 'reduce', ...options });
  const page = await context.newPage();
  const complaints: string[] = [];
  page.on('pageerror', (error) => complaints.push(error.message));
  page.on('console', (message) => complaints.push(message.text()));
  page.on('request', (request) => {
    if (request.url() !== url && !request.url().startsWith('data:')) complaints.push(request.url());
  });
  // With a different clock, the page would consider itself stale and refresh immediately.
  await page.clock.install({ time: NOW });
  await page.goto(url);
  return { page, complaints };
}

describe.each([
  ['a phone', 360],
  ['a desktop', 1600],
])('on %s', (_, width) => {
  test('the page violates no axe-core rule and needs no horizontal scrolling, in light and dark mode', async () => {
    const { page, complaints } = await open(await serve(troubled()), { viewport: { width, height: 800 } });
    await page.evaluate('for (const details of document.querySelectorAll("details")) details.open = true');
    const backgrounds = new Set();
    for (const colorScheme of ['light', 'dark'] as const) {
      await page.emulateMedia({ colorScheme });
      backgrounds.add(await page.evaluate('getComputedStyle(document.body).backgroundColor'));
      expect(await accessibilityProblems(page)).toEqual([]);
      expect(await horizontalOverflow(page)).toBe(0);
    }
    expect(backgrounds.size).toBe(2);
    expect(complaints).toEqual([]);
  });

  test('long and hostile names are rendered as text and do not overflow the page', async () => {
    const nasty = `<img src=x onerror=alert(1)>"'&\u202e\u0007${'x'.repeat(300)}`;
    const cluster = clusterOf(nasty);
    const { page, complaints } = await open(
      await serve(
        modelOf([
          {
            ...cluster,
            stores: [{ ...cluster.stores[0]!, error: nasty }],
            running: [{ title: 'backup', sinceMs: NOW, message: nasty, progress: 0.1 }],
          },
        ]),
      ),
      { viewport: { width, height: 800 } },
    );
    expect(await page.locator('img, main script').count()).toBe(0);
    expect(await page.locator('summary bdi').textContent()).toBe(nasty.replace('\u202e', '\\u202e').replace('\u0007', '\\x07'));
    expect(await horizontalOverflow(page)).toBe(0);
    expect(complaints).toEqual([]);
  });
});

test('without JavaScript everything is readable, and details open', async () => {
  const { page } = await open(await serve(troubled()), { javaScriptEnabled: false });
  expect(await page.locator('h1').innerText()).toBe('payments is not protected');
  expect(await page.locator('#lead pre').innerText()).toContain('etcd-warden backup --cluster payments');
  const prod = page.locator('#cluster-prod');
  expect(await prod.locator('table').first().isVisible()).toBe(false);
  await prod.locator('summary').first().click();
  expect(await prod.locator('table').first().isVisible()).toBe(true);
});

test('the overview links to a collapsed cluster and expands it', async () => {
  const { page } = await open(await serve(large()));
  await page.locator('nav a', { hasText: 'region-12-prod' }).click();
  await expect.poll(() => page.locator('#cluster-region-12-prod table').first().isVisible(), LONG_WAIT).toBe(true);
});

describe('an open page', () => {
  test('refreshes itself, and keeps scroll position, focus and open details', async () => {
    const { page, complaints } = await open(await serve(large()));
    const summary = page.locator('#cluster-region-9-prod summary');
    await summary.click();
    await summary.focus();
    await page.evaluate('document.activeElement.scrollIntoView()');
    const top = async () => Math.round((await summary.boundingBox())!.y);
    const before = await top();
    // A cluster further up becomes critical, so it expands and moves to the top.
    const clusters = large().clusters.map((cluster, index) =>
      index === 4
        ? {
            ...cluster,
            verdict: 'bad' as const,
            protection: 'exposed' as const,
            findings: [{ code: 'no-backup' as const, measured: 'there is none' }],
          }
        : cluster,
    );
    model = { ...large(), clusters, nowMs: NOW + 20_000 };
    await page.clock.fastForward(REFRESH_MS);
    await expect.poll(() => page.locator('h1').innerText(), LONG_WAIT).toBe('region-4-staging is not protected');
    expect(await page.locator('.cluster').first().getAttribute('id')).toBe('cluster-region-4-staging');
    expect(await page.locator('#cluster-region-4-staging').getAttribute('open')).not.toBeNull();
    expect(await page.locator('#cluster-region-9-prod').getAttribute('open')).not.toBeNull();
    expect(await page.evaluate('document.activeElement.closest("details").id')).toBe('cluster-region-9-prod');
    expect(Math.abs((await top()) - before)).toBeLessThanOrEqual(1);
    expect(complaints).toEqual([]);
  });

  /** What someone sees at a glance, also in the tab. */
  const GLANCE = `({
    title: document.title,
    tabIcon: document.querySelector('link').href,
    headline: document.querySelector('h1').innerText,
    icons: [...new Set([...document.querySelectorAll('.icon use')].map((use) => use.getAttribute('href')))],
    labels: [...new Set([...document.querySelectorAll('.verdict')].map((label) => label.textContent))],
  })`;
  const CURRENT = { tabIcon: favicon('ok'), headline: 'Both clusters are protected', icons: ['#ok'], labels: ['healthy'] };
  const STALE = { tabIcon: favicon('unknown'), icons: ['#unknown'], labels: ['was healthy'] };
  const SILENT = 'etcd-warden does not respond';

  test.each([
    ['visible', REFRESH_MS],
    ['hidden', HIDDEN_REFRESH_MS],
  ])('in a %s tab has nothing that looks current while the daemon is stopped, and recovers', async (tab, refreshMs) => {
    // No other test may take the port while nothing listens there.
    const [port = 0] = await freePorts(1);
    const { page } = await open(await serve(calm(), { port }));
    // Playwright keeps its pages visible.
    await page.evaluate(`Object.defineProperty(document, 'hidden', { value: ${tab === 'hidden'} })`);
    const glanceAfterRefresh = async (): Promise<unknown> => {
      await page.clock.fastForward(refreshMs);
      return page.evaluate(GLANCE);
    };
    expect(await page.evaluate(GLANCE)).toMatchObject(CURRENT);

    await listener!.close();
    await expect.poll(glanceAfterRefresh, LONG_WAIT).toEqual({ ...STALE, title: SILENT, headline: SILENT });
    const text = await page.locator('main').innerText();
    expect(text).toContain('Below is the state of 2026-05-19 14:32:08 UTC.');
    expect(text).not.toMatch(/ago|protected|reading the snapshot/i);
    await page.evaluate('scrollTo(0, document.body.scrollHeight)');
    expect(await page.evaluate('scrollY > 300 && document.querySelector(".glance").getBoundingClientRect().top')).toBe(0);
    await page.evaluate('scrollTo(0, 0)');
    expect(await accessibilityProblems(page)).toEqual([]);

    await serve(calm(), { port });
    await page.clock.fastForward(refreshMs);
    await expect.poll(() => page.evaluate(GLANCE), LONG_WAIT).toMatchObject(CURRENT);
    expect(await page.locator('main').innerText()).toContain('ago');
  });

  test('that the browser freezes does not keep its green icon', async () => {
    const { page } = await open(await serve(calm()));
    const frozen = await page.evaluate(`document.dispatchEvent(new Event('freeze')), ${GLANCE}`);
    expect(frozen).toMatchObject({ ...STALE, headline: 'This page is out of date' });
    await page.evaluate(`document.dispatchEvent(new Event('resume'))`);
    await expect.poll(() => page.evaluate(GLANCE), LONG_WAIT).toMatchObject(CURRENT);
  });
});

test('a gap across midnight marks both days, and is listed with its times and its cause', async () => {
  const midnightMs = Date.parse('2026-05-18T00:00Z');
  const store = memoryStore('disk');
  const stop = { kind: 'stop', id: idAt('2026-05-17T22:10Z'), time: '2026-05-17T22:10:00.000Z', host: 'cp1' } as const;
  const hoursMs = Array.from({ length: 60 }, (_, index) => midnightMs + (index - 21) * HOUR_MS);
  const servedMs = hoursMs.filter((ms) => ms < midnightMs - HOUR_MS || ms > midnightMs + HOUR_MS);
  for (const run of [stop, ...servedMs.map((ms) => sampleRun(new Date(ms).toISOString()))]) {
    const { key, body } = batchOf('prod', run);
    store.objects.set(key, { body, modified: new Date(run.time) });
  }
  const config = {
    stateDir: temporaryDirectory('gaps'),
    clusters: {},
    stores: { disk: { type: 'local', path: '/disk' } },
  } as unknown as Config;
  const context = { config, logger: silentLogger, signal: new AbortController().signal, now: () => new Date(NOW) };
  const { days, gaps } = await readTimeline([store], await readCatalog([store], 'prod', context), timelineStartOf(NOW), context);
  const clusters = [clusterStatus(NOW, { inventory: inventoryResult(NOW, { days, gaps }) })];

  // The days are those of UTC, wherever the browser is.
  const { page } = await open(await serve(pageModel({ version: '1', nowMs: NOW, findings: [], clusters, jobs: [] })), {
    timezoneId: 'Asia/Tokyo',
  });
  expect(await page.locator('.timeline > svg g:has(.gap) title').allTextContents()).toEqual([
    '17 May to 18 May: gap in the backups, 42 backups',
  ]);
  expect(await page.locator('.gaps li').allInnerTexts()).toEqual([
    '2026-05-17 22:00 UTC to 2026-05-18 02:00 UTC, 4 h: 3 slots without a run; the daemon was stopped',
  ]);
});
