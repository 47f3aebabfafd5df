// @programs chromium
import type { Browser, BrowserContextOptions, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { listen, type Listener } from '../../../src/http/listener.ts';
import type { PageModel } from '../../../src/http/page/model.ts';
import { acceptedHosts, probeRoutes } from '../../../src/http/routes.ts';
import { silentLogger } from '../../../src/telemetry/logger.ts';
import { accessibilityProblems, horizontalOverflow, startBrowser } from '../../support/browser.ts';
import { calm, clusterOf, large, modelOf, NOW, troubled } from '../../support/page-models.ts';
import { freePorts } from '../../support/network/ports.ts';

const REFRESH_MS = 10_000;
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
            running: [{ kind: 'backup', sinceMs: NOW, message: nasty, progress: 0.1 }],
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
  expect(await page.locator('#cluster-payments pre').innerText()).toContain('etcd-warden backup --cluster payments');
  const prod = page.locator('#cluster-prod');
  expect(await prod.locator('table').first().isVisible()).toBe(false);
  await prod.locator('summary').click();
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
    expect(await page.locator('details').first().getAttribute('id')).toBe('cluster-region-4-staging');
    expect(await page.locator('#cluster-region-4-staging').getAttribute('open')).not.toBeNull();
    expect(await page.locator('#cluster-region-9-prod').getAttribute('open')).not.toBeNull();
    expect(await page.evaluate('document.activeElement.closest("details").id')).toBe('cluster-region-9-prod');
    expect(Math.abs((await top()) - before)).toBeLessThanOrEqual(1);
    expect(complaints).toEqual([]);
  });

  test('shows that the daemon no longer responds, switches to absolute times, and recovers', async () => {
    // No other test may take the port while nothing listens there.
    const [port = 0] = await freePorts(1);
    const { page } = await open(await serve(calm(), { port }));
    const lost = page.locator('#lost');
    expect(await lost.isVisible()).toBe(false);
    await listener!.close();
    await page.clock.fastForward(REFRESH_MS);
    await expect.poll(() => lost.isVisible(), LONG_WAIT).toBe(true);
    expect(await lost.innerText()).toBe('etcd-warden does not respond. This page shows the state as of 2026-05-19 14:32:08 UTC.');
    expect(await page.locator('main').innerText()).not.toContain('ago');
    expect(await accessibilityProblems(page)).toEqual([]);
    await serve(calm(), { port });
    await page.clock.fastForward(REFRESH_MS);
    await expect.poll(() => lost.isVisible(), LONG_WAIT).toBe(false);
    expect(await page.locator('main').innerText()).toContain('ago');
  });

  test('sends no requests while its tab is hidden', async () => {
    const { page } = await open(await serve(calm()));
    let requests = 0;
    page.on('request', () => (requests += 1));
    const setHidden = (hidden: boolean) =>
      page.evaluate(
        `Object.defineProperty(document, 'hidden', { value: ${hidden}, configurable: true }); document.dispatchEvent(new Event('visibilitychange'))`,
      );
    await setHidden(true);
    await page.clock.fastForward(10 * REFRESH_MS);
    expect(requests).toBe(0);
    await setHidden(false);
    await expect.poll(() => requests, LONG_WAIT).toBe(1);
  });
});
